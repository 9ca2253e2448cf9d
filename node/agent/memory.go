package agent

import (
	"maps"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// minWaitRenewals is the number of renewals that an execution must spend in the same wait before it
// is reported as waiting. By then its memory has been sampled again, and short waits are ignored.
const minWaitRenewals = 3

// memoryReporter reports the memory of an agent's executions on one connection.
type memoryReporter struct {
	a     *Agent
	waits map[string]observedWait // by execution
	sent  *wire.MemoryReport
}

// observedWait is the oldest wait of an execution.
type observedWait struct {
	number   int64
	renewals int // 0 if the execution is not waiting
}

// next returns the report for a lease renewal, or nil if nothing has changed.
func (r *memoryReporter) next() *wire.MemoryReport {
	waits := map[string]observedWait{}
	r.a.mu.Lock()
	for id, e := range r.a.executions {
		var w observedWait
		for number := range e.waits.selects {
			if w.renewals == 0 || number < w.number {
				w = observedWait{number, 1}
			}
		}
		if prev := r.waits[id]; w.renewals > 0 && prev.number == w.number {
			w.renewals += prev.renewals
		}
		waits[id] = w
	}
	r.a.mu.Unlock()
	r.waits = waits
	report := &wire.MemoryReport{Executions: map[string]query.MemoryUsage{}}
	for id, w := range waits {
		if bytes, ok := r.a.Runner.Memory(id, w.renewals == 1); ok {
			report.Executions[id] = query.MemoryUsage{Bytes: bytes, Waiting: w.renewals >= minWaitRenewals}
		}
	}
	if r.sent != nil && maps.Equal(r.sent.Executions, report.Executions) {
		return nil
	}
	r.sent = report
	return report
}
