package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestDrainedNodeAcceptsNoWorkUntilUndrained(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openTagged("S1", "", "")
	w := r.store.View().Session("S1").Workspace
	r.refused(CodeNotFound, &DrainNode{Node: "S9"})
	r.ok(&DrainNode{Node: "S1"})
	r.ok(&DrainNode{Node: "S1"})
	run := r.ok(submitRun(w, r.now)).ExecutionID
	wantWaiting := func(stage string) {
		t.Helper()
		if got := r.placementOf(run); !strings.Contains(got, "are drained: run 'coflux nodes back S1'") {
			t.Fatalf("%s: %q", stage, got)
		}
	}
	wantWaiting("initially")
	targets := r.store.View().Session("S1").Targets
	r.ok(&UpdateSession{Session: "S1", Targets: targets})
	wantWaiting("after a code update")
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "2", Slots: 8, Schema: 2, Targets: targets})
	r.markReady("S2", w)
	wantWaiting("after a restart")
	r.ok(&DrainNode{Node: "S1", Back: true})
	if got := r.placementOf(run); got != "S2" {
		t.Errorf("after the drain is lifted: %q", got)
	}
}

func TestUndrainDoesNotReopenStoppingNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openTagged("S1", "", "")
	r.ok(&DrainNode{Node: "S1"})
	r.markDraining("S1")
	r.ok(&DrainNode{Node: "S1", Back: true})
	if s := r.store.View().Session("S1"); s.State != state.SessionDraining {
		t.Errorf("the session is in state %d", s.State)
	}
}

// The agent of a drained node does not move durable workflows, so their calls must still run. They
// do not count as busy while they wait.
func TestDrainedNodeFinishesItsRuns(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		r := newRig(t)
		r.openTagged("S1", "", "")
		request := submitRun(r.store.View().Session("S1").Workspace, r.now)
		request.Durable = durable
		root := r.ok(request).ExecutionID
		r.ok(&DrainNode{Node: "S1"})
		first := r.ok(call("S1", root, 1)).ExecutionID
		r.openTagged("S2", "", "")
		other := call("S1", root, 2)
		other.Arguments = []state.Value{{Data: []byte("2")}}
		second := r.ok(other).ExecutionID
		if a, b := r.placementOf(first), r.placementOf(second); a != "S1" || b != "S2" {
			t.Errorf("durable %v: the call is on %q without another node, and on %q with one", durable, a, b)
		}
		r.ok(reportValue("S1", first, "1"))
		r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{second}})
		if got := len(NewExplainer(r.store.View()).Busy("S1")); (got == 0) != durable {
			t.Errorf("durable %v: the node is busy with %d executions", durable, got)
		}
	}
}

// A drain has no time limit, so the node also accepts calls that its runs wait for indirectly.
func TestDrainedNodeAcceptsIndirectCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openTagged("S1", "", "")
	root := r.ok(submitRun(r.store.View().Session("S1").Workspace, r.now)).ExecutionID
	r.openTagged("S2", "", "")
	r.ok(&DrainNode{Node: "S1"})
	indirect := call("S2", r.ok(call("S1", root, 1)).ExecutionID, 1)
	indirect.Requires = tagSet("node:S1")
	if got := r.placementOf(r.ok(indirect).ExecutionID); got != "S1" {
		t.Error(got)
	}
}

func TestFullWorkerTakesNoWork(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openTagged("S1", "", "")
	s := r.store.View().Session("S1")
	report := func(disk *state.FullDisk) { r.ok(&UpdateSession{Session: "S1", Targets: s.Targets, FullDisk: disk}) }
	expect := func(execution string, isPlaced bool) {
		t.Helper()
		if got := r.placementOf(execution); isPlaced && got != "S1" || !isPlaced && !strings.Contains(got, "until 5 MiB are free in /tmp") {
			t.Fatalf("%s: %q", execution, got)
		}
	}
	root := r.ok(submitRun(s.Workspace, r.now)).ExecutionID
	report(&state.FullDisk{Directory: "/tmp", Needed: 5 << 20})
	child, other := r.ok(call("S1", root, 1)).ExecutionID, r.ok(submitRun(s.Workspace, r.now)).ExecutionID
	r.ok(&DrainNode{Node: "S1"})
	r.ok(&DrainNode{Node: "S1", Back: true})
	expect(child, false)
	report(&state.FullDisk{Directory: "/tmp", Needed: 5 << 20, InUse: true})
	expect(child, true)
	expect(other, false)
	report(nil)
	expect(other, true)
}
