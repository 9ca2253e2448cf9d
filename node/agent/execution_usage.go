package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// ReportUsage records the execution's resource usage so far. It is sent to the leader with the
// result.
func (e *execution) ReportUsage(u protocol.Usage) {
	usage := &state.Usage{CPU: u.CPU.Microseconds(), Read: u.Read, Written: u.Written, Memory: u.Memory, Exact: u.Exact, OOMKilled: u.OOMKilled, SlowImport: u.SlowImport}
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if u.Memory >= state.MinTrackedMemory {
		if usage.Available = e.a.Open.Resources[state.ResourceMemory] / state.AmountUnit; u.Limit > 0 {
			usage.Available = u.Limit
		}
	}
	e.usage = usage
}

// minUnreportedCPU is how much CPU time, in microseconds, must be used after the result to justify
// another request. Process exit always uses a small amount.
const minUnreportedCPU = 250_000

// unreportedUsageLocked returns the execution's usage if none has been reported to the leader, or
// the reported usage is much lower. That happens when the execution was cancelled or suspended, or
// kept running after its result, as a stream's writer does. The caller must hold mu.
func (e *execution) unreportedUsageLocked() *state.Usage {
	if e.usage == nil || e.reportedUsage != nil && e.usage.CPU < e.reportedUsage.CPU+minUnreportedCPU && e.usage.Memory < e.reportedUsage.Memory+state.MinTrackedMemory {
		return nil
	}
	usage := *e.usage
	usage.DurationMS = (e.a.Clock() - e.acceptedAt).Milliseconds()
	return &usage
}
