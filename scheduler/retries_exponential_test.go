package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func exponentialRetries(minDelay, maxDelay int64) *state.Retries {
	return &state.Retries{Limit: new(100), BackoffMin: minDelay, BackoffMax: maxDelay, Exponential: true}
}

func TestExponentialDelays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		maxDelay int64
		failures int
		want     [2]int64
	}{
		{3000, 0, [2]int64{10, 20}},
		{3000, 1, [2]int64{20, 40}},
		{3000, 7, [2]int64{1280, 2560}},
		{3000, 8, [2]int64{1500, 3000}},
		{15, 3, [2]int64{10, 15}},
		{maxBackoff, maxRetries, [2]int64{maxBackoff / 2, maxBackoff}},
	} {
		r := exponentialRetries(10, c.maxDelay)
		if got := [2]int64{retryDelay(r, c.failures, 0), retryDelay(r, c.failures, 1)}; got != c.want {
			t.Errorf("%+v: got the range %v", c, got)
		}
	}
}

func TestExponentialBackoffHasJitterAtItsMaximum(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.callWithRetries(r.startRoot(), 1, exponentialRetries(100, 400))
	delays := map[int64]bool{}
	for range 30 {
		r.ok(failed("S1", id, state.ResultError))
		id = next(id, 1)
		due := r.execution(id).ExecuteAfter
		delays[due-r.now], r.now = true, due
		r.drain()
	}
	if len(delays) < 15 {
		t.Errorf("too few distinct delays: %v", delays)
	}
}

func TestExponentialBackoffWaitsForOlderNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(&RecordMember{ID: "N1", Name: "a", Version: "0.2.0", Schema: 3})
	options := state.Options{Retries: exponentialRetries(1, 2)}
	modules := []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "w", Options: options}}}}
	for _, request := range []Request{
		&SubmitRun{Options: options},
		&SubmitStep{Options: options},
		&SubmitCalls{Calls: []SubmitStep{{}, {Options: options}}},
		&RegisterManifests{Modules: modules},
		&Deploy{Modules: modules},
	} {
		r.refused(CodeUpgradeNeeded, request)
	}
}
