package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func (r *rig) reject(reader, handle string) Response {
	r.Helper()
	return r.ok(&RejectCached{Session: "S1", Execution: reader, Handle: handle, Reason: "it has changed", ListSimilar: true})
}

func TestRejectedHitRunsOnceAndReplacesTheEntry(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	source := r.cachedCall(root, 1, state.Cache{})
	first, second := r.cachedCall(root, 2, state.Cache{}), r.cachedCall(root, 3, state.Cache{})
	if got := r.reject(root, first).ExecutionID; got != "" {
		t.Errorf("a hit without a value was replaced by %s", got)
	}
	r.ok(reportValue("S1", source, "7"))
	r.now++
	response := r.reject(root, first)
	if diff := cmp.Diff([]string{second}, response.Executions.IDs); diff != "" {
		t.Error(diff)
	}
	fresh := response.ExecutionID
	if again := r.reject(root, first).ExecutionID; fresh != next(first, 1) || again != fresh || r.outcome(first) != "none" {
		t.Errorf("replaced by %s and then %s, with the outcome %s", fresh, again, r.outcome(first))
	}
	shared := r.reject(root, second).ExecutionID
	r.ok(reportValue("S1", fresh, "8"))
	later := r.cachedCall(root, 4, state.Cache{})
	if diff := cmp.Diff([]string{"cached " + fresh, "cached " + fresh}, r.links(shared, later)); diff != "" {
		t.Error(diff)
	}
	for _, handle := range []string{source, fresh, root, "R0:1:1", "invalid"} {
		if got := r.reject(root, handle).ExecutionID; got != "" {
			t.Errorf("%s is not a hit, but was replaced by %s", handle, got)
		}
	}
	if own := r.reject(root, shared).ExecutionID; r.result(own) != "none" {
		t.Errorf("a rejected entry was used again: %v", r.links(own))
	}
}

func TestRejectedHitIsCancelledWithItsCaller(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.ok(reportValue("S1", r.cachedCall(root, 1, state.Cache{}), "7"))
	hit := r.cachedCall(root, 2, state.Cache{})
	r.reject(root, hit)
	r.ok(r.cancel(root))
	r.drain()
	if got := r.outcome(hit); got != "cancelled" {
		t.Errorf("outcome %s", got)
	}
}
