package scheduler

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestTriggerRunsStartInEventOrder(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	var items []string
	for i := range 2 * triggerEventChunk {
		items = append(items, fmt.Sprint(i))
	}
	r.ok(r.pollRequest("L1", 0, true, items...))
	r.drain()
	r.markReady("S1", r.w)
	r.soft.Sessions["S1"] = SoftSession{Serves: r.soft.Sessions["S1"].Serves, Running: 7} // one free slot
	for _, want := range items {
		r.step()
		if e := r.execution(r.last.Events[0].Execution.String()); r.store.View().Run(e.Run).Labels["file"] != want {
			t.Fatalf("started the run for %v, want %s", r.store.View().Run(e.Run).Labels, want)
		}
	}
}

// The trigger's workflow may use File.origin, but does not have to.
func TestCopyPrefersNodesWithAccessToOriginal(t *testing.T) {
	t.Parallel()
	source := dropSource
	source.Copy = true
	r := newTriggerRig(t, source)
	r.markReady("S1", r.w)
	r.markReady("S2", r.w)
	visibility := map[string]Visibility{"S1": DirectoryMissing, "S2": DirectoryVisible}
	r.soft.Visibility = func(_ *state.Trigger, session string) Visibility { return visibility[session] }
	r.ok(r.pollRequest("L1", 0, true, "a", "b"))
	delete(r.soft.Sessions, "S2")
	r.ok(r.pollRequest("L2", 0, true, "c"))
	for i, want := range []string{"S2", "S2", "S1"} {
		if got := r.execution(r.trigger().History[i].Run + ":1:1").Session; got != want {
			t.Errorf("run %d is on %q, want %q", i, got, want)
		}
	}
}

func TestRunsAvoidNodesWithoutFileAccess(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	r.markReady("S2", r.w)
	visibility := map[string]Visibility{"S1": DirectoryMissing}
	r.soft.Visibility = func(_ *state.Trigger, session string) Visibility { return visibility[session] }
	wantPlacedOn := func(execution, session string) {
		t.Helper()
		if got := r.execution(execution).Session; got != session {
			t.Errorf("%s is on %q, want %q", execution, got, session)
		}
	}
	r.ok(r.pollRequest("L1", 0, true, "a", "b", "c", "d"))
	root := r.trigger().History[0].Run + ":1:1"
	wantPlacedOn(root, "")
	visibility["S2"] = DirectoryVisible
	r.drain()
	for i, p := range r.trigger().History {
		wantPlacedOn(p.Run+":1:1", "S2")
		wantPlacedOn(r.ok(call("S2", root, int64(i+1))).ExecutionID, "S2")
	}

	// A task that only the other node can run does not wait forever.
	pinned := call("S2", root, 9)
	pinned.Requires = state.Tags{"node": {"S1"}}
	wantPlacedOn(r.ok(pinned).ExecutionID, "S1")
}
