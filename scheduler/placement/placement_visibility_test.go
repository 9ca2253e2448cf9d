package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The trigger's workflow may use File.origin, but does not have to.
func TestCopyPrefersNodesWithAccessToOriginal(t *testing.T) {
	t.Parallel()
	source := rig.DropSource
	source.Copy = true
	r := rig.NewTriggerRig(t, source)
	r.MarkReady("S1", r.W)
	r.MarkReady("S2", r.W)
	visibility := map[string]query.Visibility{"S1": query.DirectoryMissing, "S2": query.DirectoryVisible}
	r.Soft.Visibility = func(_ *state.Trigger, session string) query.Visibility { return visibility[session] }
	r.OK(r.PollRequest("L1", 0, true, "a", "b"))
	delete(r.Soft.Sessions, "S2")
	r.OK(r.PollRequest("L2", 0, true, "c"))
	for i, want := range []string{"S2", "S2", "S1"} {
		if got := r.Execution(r.Trigger().History[i].Run + ":1:1").Session; got != want {
			t.Errorf("run %d is on %q, want %q", i, got, want)
		}
	}
}

func TestRunsAvoidNodesWithoutFileAccess(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	r.MarkReady("S2", r.W)
	visibility := map[string]query.Visibility{"S1": query.DirectoryMissing}
	r.Soft.Visibility = func(_ *state.Trigger, session string) query.Visibility { return visibility[session] }
	wantPlacedOn := func(execution, session string) {
		t.Helper()
		if got := r.Execution(execution).Session; got != session {
			t.Errorf("%s is on %q, want %q", execution, got, session)
		}
	}
	r.OK(r.PollRequest("L1", 0, true, "a", "b", "c", "d"))
	root := r.Trigger().History[0].Run + ":1:1"
	wantPlacedOn(root, "")
	visibility["S2"] = query.DirectoryVisible
	r.Drain()
	for i, p := range r.Trigger().History {
		wantPlacedOn(p.Run+":1:1", "S2")
		wantPlacedOn(r.OK(rig.Call("S2", root, int64(i+1))).ExecutionID, "S2")
	}

	// A task that only the other node can run does not wait forever.
	pinned := rig.Call("S2", root, 9)
	pinned.Requires = state.Tags{"node": {"S1"}}
	wantPlacedOn(r.OK(pinned).ExecutionID, "S1")
}
