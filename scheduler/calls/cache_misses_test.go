package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/google/go-cmp/cmp"
)

func reject(r *rig.Rig, reader, handle string) calls.RejectResponse {
	r.Helper()
	return r.OK(&calls.RejectCached{Session: "S1", Execution: reader, Handle: handle, Reason: "it has changed", ListSimilar: true})
}

func TestRejectedHitRunsOnceAndReplacesTheEntry(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	source := r.CachedCall(root, 1, state.Cache{})
	first, second := r.CachedCall(root, 2, state.Cache{}), r.CachedCall(root, 3, state.Cache{})
	if got := reject(r, root, first).ExecutionID; got != "" {
		t.Errorf("a hit without a value was replaced by %s", got)
	}
	r.OK(rig.ReportValue("S1", source, "7"))
	r.Now++
	response := reject(r, root, first)
	if diff := cmp.Diff([]string{second}, response.Executions.IDs); diff != "" {
		t.Error(diff)
	}
	fresh := response.ExecutionID
	if again := reject(r, root, first).ExecutionID; fresh != rig.Next(first, 1) || again != fresh || r.Outcome(first) != "none" {
		t.Errorf("replaced by %s and then %s, with the outcome %s", fresh, again, r.Outcome(first))
	}
	shared := reject(r, root, second).ExecutionID
	r.OK(rig.ReportValue("S1", fresh, "8"))
	later := r.CachedCall(root, 4, state.Cache{})
	if diff := cmp.Diff([]string{"cached " + fresh, "cached " + fresh}, r.Links(shared, later)); diff != "" {
		t.Error(diff)
	}
	for _, handle := range []string{source, fresh, root, "R0:1:1", "invalid"} {
		if got := reject(r, root, handle).ExecutionID; got != "" {
			t.Errorf("%s is not a hit, but was replaced by %s", handle, got)
		}
	}
	if own := reject(r, root, shared).ExecutionID; r.Result(own) != "none" {
		t.Errorf("a rejected entry was used again: %v", r.Links(own))
	}
}

func TestRejectedHitIsCancelledWithItsCaller(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(rig.ReportValue("S1", r.CachedCall(root, 1, state.Cache{}), "7"))
	hit := r.CachedCall(root, 2, state.Cache{})
	reject(r, root, hit)
	r.OK(r.Cancel(root))
	r.Drain()
	if got := r.Outcome(hit); got != "cancelled" {
		t.Errorf("outcome %s", got)
	}
}
