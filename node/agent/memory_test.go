package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/query"
)

// idleRunner detects a change in memory usage only when a new sample is requested.
type idleRunner struct {
	Runner
	sampled, actual int64
}

func (r *idleRunner) Memory(_ string, refresh bool) (int64, bool) {
	bytes := r.sampled
	if refresh {
		r.sampled = r.actual
	}
	return bytes, true
}

func TestWaitIsReportedWithAFreshSample(t *testing.T) {
	t.Parallel()
	e := &execution{}
	a := &Agent{executions: map[string]*execution{"R:1:1": e}}
	a.Runner = &idleRunner{sampled: 1, actual: 2}
	r := memoryReporter{a: a}
	for i, c := range []struct {
		wait int64              // ID of the pending select, or 0 for none
		want *query.MemoryUsage // nil for no report
	}{
		{0, &query.MemoryUsage{Bytes: 1}},
		{1, nil},
		{2, &query.MemoryUsage{Bytes: 2}},
		{2, nil},
		{2, &query.MemoryUsage{Bytes: 2, Waiting: true}},
		{2, nil},
		{0, &query.MemoryUsage{Bytes: 2}},
	} {
		if e.waits.selects = nil; c.wait > 0 {
			e.waits.selects = map[int64]*pendingSelect{c.wait: {}}
		}
		if got := r.next(); (got == nil) != (c.want == nil) || got != nil && got.Executions["R:1:1"] != *c.want {
			t.Errorf("renewal %d: %+v, want %+v", i, got, c.want)
		}
	}
}
