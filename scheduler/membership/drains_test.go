package membership_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func TestDrainedNodeAcceptsNoWorkUntilUndrained(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	w := r.Store.View().Session("S1").Workspace
	r.Refused(core.CodeNotFound, &membership.DrainNode{Node: "S9"})
	r.OK(&membership.DrainNode{Node: "S1"})
	r.OK(&membership.DrainNode{Node: "S1"})
	run := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	wantWaiting := func(stage string) {
		t.Helper()
		if got := r.PlacementOf(run); !strings.Contains(got, "are drained: run 'coflux nodes back S1'") {
			t.Fatalf("%s: %q", stage, got)
		}
	}
	wantWaiting("initially")
	targets := r.Store.View().Session("S1").Targets
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: targets})
	wantWaiting("after a code update")
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "2", Slots: 8, Schema: 2, Targets: targets})
	r.MarkReady("S2", w)
	wantWaiting("after a restart")
	r.OK(&membership.DrainNode{Node: "S1", Back: true})
	if got := r.PlacementOf(run); got != "S2" {
		t.Errorf("after the drain is lifted: %q", got)
	}
}

func TestUndrainDoesNotReopenStoppingNode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	r.OK(&membership.DrainNode{Node: "S1"})
	r.MarkDraining("S1")
	r.OK(&membership.DrainNode{Node: "S1", Back: true})
	if s := r.Store.View().Session("S1"); s.State != state.SessionDraining {
		t.Errorf("the session is in state %d", s.State)
	}
}

// The agent of a drained node does not move durable workflows, so their calls must still run. They
// do not count as busy while they wait.
func TestDrainedNodeFinishesItsRuns(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		r := rig.New(t)
		r.OpenTagged("S1", "", "")
		request := rig.SubmitRun(r.Store.View().Session("S1").Workspace, r.Now)
		request.Durable = durable
		root := r.OK(request).ExecutionID
		r.OK(&membership.DrainNode{Node: "S1"})
		first := r.OK(rig.Call("S1", root, 1)).ExecutionID
		r.OpenTagged("S2", "", "")
		other := rig.Call("S1", root, 2)
		other.Arguments = []state.Value{{Data: []byte("2")}}
		second := r.OK(other).ExecutionID
		if a, b := r.PlacementOf(first), r.PlacementOf(second); a != "S1" || b != "S2" {
			t.Errorf("durable %v: the call is on %q without another node, and on %q with one", durable, a, b)
		}
		r.OK(rig.ReportValue("S1", first, "1"))
		r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{second}})
		if got := len(why.NewExplainer(r.Store.View()).Busy("S1")); (got == 0) != durable {
			t.Errorf("durable %v: the node is busy with %d executions", durable, got)
		}
	}
}

// A drain has no time limit, so the node also accepts calls that its runs wait for indirectly.
func TestDrainedNodeAcceptsIndirectCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	root := r.OK(rig.SubmitRun(r.Store.View().Session("S1").Workspace, r.Now)).ExecutionID
	r.OpenTagged("S2", "", "")
	r.OK(&membership.DrainNode{Node: "S1"})
	indirect := rig.Call("S2", r.OK(rig.Call("S1", root, 1)).ExecutionID, 1)
	indirect.Requires = rig.TagSet("node:S1")
	if got := r.PlacementOf(r.OK(indirect).ExecutionID); got != "S1" {
		t.Error(got)
	}
}

func TestFullWorkerTakesNoWork(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	s := r.Store.View().Session("S1")
	report := func(disk *state.FullDisk) {
		r.OK(&sessions.UpdateSession{Session: "S1", Targets: s.Targets, FullDisk: disk})
	}
	expect := func(execution string, isPlaced bool) {
		t.Helper()
		if got := r.PlacementOf(execution); isPlaced && got != "S1" || !isPlaced && !strings.Contains(got, "until 5 MiB are free in /tmp") {
			t.Fatalf("%s: %q", execution, got)
		}
	}
	root := r.OK(rig.SubmitRun(s.Workspace, r.Now)).ExecutionID
	report(&state.FullDisk{Directory: "/tmp", Needed: 5 << 20})
	child, other := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.SubmitRun(s.Workspace, r.Now)).ExecutionID
	r.OK(&membership.DrainNode{Node: "S1"})
	r.OK(&membership.DrainNode{Node: "S1", Back: true})
	expect(child, false)
	report(&state.FullDisk{Directory: "/tmp", Needed: 5 << 20, InUse: true})
	expect(child, true)
	expect(other, false)
	report(nil)
	expect(other, true)
}
