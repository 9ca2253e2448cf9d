package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func (r *rig) rerun(step string) *RerunStep {
	return &RerunStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: step}
}

func TestRerunCreatesOneNewAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(reportValue("S1", child, "1"))
	id, _ := state.ParseExecutionID(child)
	request := r.rerun(id.StepID().String())
	first := r.ok(request).ExecutionID
	if second := r.ok(request).ExecutionID; second != first {
		t.Errorf("a duplicate request created %s in addition to %s", second, first)
	}
	if want := id.StepID().String() + ":2"; first != want {
		t.Errorf("attempt %s, want %s", first, want)
	}
	if r.result(child) != "value" || r.result(root) != "none" {
		t.Error("the earlier attempt or the parent was modified")
	}
	r.refused(CodeNotFound, r.rerun("Rnone:1"))
	r.refused(CodeBadRequest, r.rerun("nonsense"))
	other := r.rerun(id.StepID().String())
	other.Workspace = "W0"
	r.refused(CodeNotFound, other)
}

func TestRerunCancelsUnfinishedAttemptAndWaitsForExit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	alive := map[string]bool{root: true, child: true}
	r.soft.Holds = func(_, execution string) bool { return alive[execution] }
	id, _ := state.ParseExecutionID(root)
	rerunID := r.ok(r.rerun(id.StepID().String())).ExecutionID
	r.drain()
	if r.result(root) != "cancelled" || r.result(child) != "cancelled" {
		t.Errorf("root %s, child %s", r.result(root), r.result(child))
	}
	placed := func() bool { r.drain(); return r.execution(rerunID).Session != "" }
	if placed() {
		t.Fatal("placed while the earlier attempt may be alive")
	}
	soft := r.soft.Sessions
	r.soft.Sessions = map[string]SoftSession{}
	r.session("S2", 8) // S1 is unreachable, so its process may still be alive
	if placed() {
		t.Fatal("placed while the state of the earlier attempt is unknown")
	}
	r.soft.Sessions = soft
	alive = nil
	if !placed() {
		t.Error("not placed although the earlier attempt has exited")
	}
}

func TestRerunStartsOncePreviousSessionIsLost(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id, _ := state.ParseExecutionID(root)
	r.soft.Sessions = map[string]SoftSession{}
	rerunID := r.ok(r.rerun(id.StepID().String())).ExecutionID
	r.session("S2", 8)
	r.ok(&LoseSession{Session: "S1", Reason: "lost"})
	r.drain()
	if e := r.execution(rerunID); e.Session != "S2" {
		t.Errorf("session %q, want S2", e.Session)
	}
}
