package agent

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// usageMeter keeps the resource usage of an execution until the leader has it.
type usageMeter struct {
	*assignment

	// mu guards these fields, which may be nil.
	latest   *state.Usage
	reported *state.Usage // the usage that was sent with the result
}

// ReportUsage records the execution's resource usage so far. It is sent to the leader with the
// result.
func (um *usageMeter) ReportUsage(u protocol.Usage) {
	usage := &state.Usage{CPU: u.CPU.Microseconds(), Read: u.Read, Written: u.Written, Memory: u.Memory, Exact: u.Exact, OOMKilled: u.OOMKilled, SlowImport: u.SlowImport}
	um.mu.Lock()
	defer um.mu.Unlock()
	if u.Memory >= state.MinTrackedMemory {
		if usage.Available = um.cfg.Open.Resources[state.ResourceMemory] / state.AmountUnit; u.Limit > 0 {
			usage.Available = u.Limit
		}
	}
	um.latest = usage
}

// minUnreportedCPU is how much CPU time, in microseconds, must be used after the result to justify
// another request. Process exit always uses a small amount.
const minUnreportedCPU = 250_000

// unreportedUsageLocked returns the execution's usage if none has been reported to the leader, or
// the reported usage is much lower. That happens when the execution was cancelled or suspended, or
// kept running after its result, as a stream's writer does. The caller must hold mu.
func (um *usageMeter) unreportedUsageLocked() *state.Usage {
	if um.latest == nil ||
		(um.reported != nil && um.latest.CPU < um.reported.CPU+minUnreportedCPU &&
			um.latest.Memory < um.reported.Memory+state.MinTrackedMemory) {
		return nil
	}
	usage := *um.latest
	usage.DurationMS = (um.cfg.Clock() - um.acceptedAt).Milliseconds()
	return &usage
}

// noteShortage records an execution that has exhausted a resource. That includes a writer that the
// supervisor could not attribute, and that has therefore filled the node's disk.
func (um *usageMeter) noteShortage(failure *protocol.Error) {
	if um.cfg.OnShortage == nil {
		return
	}
	um.mu.Lock()
	hasWrittenMuch := um.latest != nil && um.latest.Written >= minFillerWrites
	um.mu.Unlock()
	if hasWrittenMuch && strings.Contains(failure.Message, "No space left on device") && um.cfg.IsDiskFull() {
		failure.Shortage = confine.ResourceDisk
	}
	if failure.Shortage != "" {
		um.cfg.OnShortage(failure.Shortage, um.run)
	}
}

// markReportedLocked returns the usage to send with the result, which may be nil.
func (um *usageMeter) markReportedLocked() *state.Usage {
	um.reported = um.latest
	return um.latest
}
