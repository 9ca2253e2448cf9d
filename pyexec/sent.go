package pyexec

import "fmt"

// sentCallsPerProcess is the number of calls of sent code that may share a process.
const sentCallsPerProcess = 10_000

// sentReuseKey returns the reuse key of a job with sent code. No fork server has imported its
// packages, so tasks share processes by default.
func (rp *reusePool) sentReuseKey(x *execution) reuseKey {
	sent := x.job.Sent
	key := reuseKey{needsResources: len(sent.Target.Needs) > 0}
	if sent.ProcessGroup == "" || x.limits.CPU > 0 || rp.cfg.MaxIdle == 0 {
		return key
	}
	key.maxCalls, key.codebase, key.run = sentCallsPerProcess, x.codebase, sent.ProcessGroup
	if sent.Target.Reuse > 1 {
		key.maxCalls = sent.Target.Reuse
	}
	// A process applies these settings once, before its first call. Maps are printed in key order.
	key.envVars = fmt.Sprintf("%q %q %q %v %v", x.job.Secrets, x.job.Environment, x.envKey, x.limits, sent.Target.Needs)
	return key
}
