package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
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
		{core.MaxBackoff, core.MaxRetries, [2]int64{core.MaxBackoff / 2, core.MaxBackoff}},
	} {
		r := exponentialRetries(10, c.maxDelay)
		if got := [2]int64{core.RetryDelay(r, c.failures, 0), core.RetryDelay(r, c.failures, 1)}; got != c.want {
			t.Errorf("%+v: got the range %v", c, got)
		}
	}
}

func TestExponentialBackoffHasJitterAtItsMaximum(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := r.CallWithRetries(r.StartRoot(), 1, exponentialRetries(100, 400))
	delays := map[int64]bool{}
	for range 30 {
		r.OK(rig.Failed("S1", id, state.ResultError))
		id = rig.Next(id, 1)
		due := r.Execution(id).ExecuteAfter
		delays[due-r.Now], r.Now = true, due
		r.Drain()
	}
	if len(delays) < 15 {
		t.Errorf("too few distinct delays: %v", delays)
	}
}
