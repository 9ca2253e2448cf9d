package runs_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestRerunCreatesOneNewAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", child, "1"))
	id, _ := state.ParseExecutionID(child)
	request := r.Rerun(id.StepID().String())
	first := r.OK(request).ExecutionID
	if second := r.OK(request).ExecutionID; second != first {
		t.Errorf("a duplicate request created %s in addition to %s", second, first)
	}
	if want := id.StepID().String() + ":2"; first != want {
		t.Errorf("attempt %s, want %s", first, want)
	}
	if r.Result(child) != "value" || r.Result(root) != "none" {
		t.Error("the earlier attempt or the parent was modified")
	}
	r.Refused(core.CodeNotFound, r.Rerun("Rnone:1"))
	r.Refused(core.CodeBadRequest, r.Rerun("nonsense"))
	other := r.Rerun(id.StepID().String())
	other.Workspace = "W0"
	r.Refused(core.CodeNotFound, other)
}

func TestRerunCancelsUnfinishedAttemptAndWaitsForExit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	alive := map[string]bool{root: true, child: true}
	r.Soft.Holds = func(_, execution string) bool { return alive[execution] }
	id, _ := state.ParseExecutionID(root)
	rerunID := r.OK(r.Rerun(id.StepID().String())).ExecutionID
	r.Drain()
	if r.Result(root) != "cancelled" || r.Result(child) != "cancelled" {
		t.Errorf("root %s, child %s", r.Result(root), r.Result(child))
	}
	placed := func() bool { r.Drain(); return r.Execution(rerunID).Session != "" }
	if placed() {
		t.Fatal("placed while the earlier attempt may be alive")
	}
	soft := r.Soft.Sessions
	r.Soft.Sessions = map[string]query.SoftSession{}
	r.Session("S2", 8) // S1 is unreachable, so its process may still be alive
	if placed() {
		t.Fatal("placed while the state of the earlier attempt is unknown")
	}
	r.Soft.Sessions = soft
	alive = nil
	if !placed() {
		t.Error("not placed although the earlier attempt has exited")
	}
}

func TestRerunStartsOncePreviousSessionIsLost(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	id, _ := state.ParseExecutionID(root)
	r.Soft.Sessions = map[string]query.SoftSession{}
	rerunID := r.OK(r.Rerun(id.StepID().String())).ExecutionID
	r.Session("S2", 8)
	r.OK(&sessions.LoseSession{Session: "S1", Reason: "lost"})
	r.Drain()
	if e := r.Execution(rerunID); e.Session != "S2" {
		t.Errorf("session %q, want S2", e.Session)
	}
}
