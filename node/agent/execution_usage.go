package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
)

// Used takes what the execution has used so far. It goes to the leader with the result.
func (e *execution) Used(u pyexec.Usage) {
	used := &state.Usage{CPU: u.CPU.Microseconds(), Read: u.Read, Written: u.Written, Memory: u.Memory, Exact: u.Exact, Starved: u.Starved}
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if u.Memory >= state.NotableMemory {
		if used.Of = e.a.Open.Resources[state.ResourceMemory] / state.One; u.Limit > 0 {
			used.Of = u.Limit
		}
	}
	e.used = used
}

// lateCPU is how much processor time after the result is worth another request, in microseconds. The end of a process always takes some.
const lateCPU = 250_000

// untoldLocked is what the execution has used, if the leader knows nothing or much less of that: it was cancelled or suspended, or has gone on after its
// result, as the writer of a stream does. mu is held.
func (e *execution) untoldLocked() *state.Usage {
	if e.used == nil || e.told != nil && e.used.CPU < e.told.CPU+lateCPU && e.used.Memory < e.told.Memory+state.NotableMemory {
		return nil
	}
	late := *e.used
	late.Took = (e.a.Clock() - e.accepted).Milliseconds()
	return &late
}
