package pyexec

import (
	"cmp"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

const (
	// measureAfter is the minimum duration of an execution for which the supervisor is queried for
	// resource usage. For shorter executions, only the process's own report is available.
	measureAfter = 100 * time.Millisecond
	// cgroupAfter is how long an execution must take for the next execution of its target to get a
	// cgroup, which takes a few milliseconds to set up.
	cgroupAfter = time.Second
)

// reportedUsage is the usage that a process of our SDK reports with its result, see
// usage_meter in sdk/coflux/_base/_platform.py.
type reportedUsage struct {
	Used [4]int64 `json:"used"`
}

func (r reportedUsage) usage() supervisor.Usage {
	return supervisor.Usage{CPU: r.Used[0], Resident: r.Used[1], Read: r.Used[2], Written: r.Used[3]}
}

// confine puts the process in a cgroup, where possible, if the execution has a limit to enforce or
// may be worth measuring. The memory limit applies to each process individually in any case.
func (e *executor) confine(x *execution) {
	if e.host != nil || x.limits.Memory == 0 && (e.pool.cgroups.groups.Dir == "" || x.cpus == 0 && e.pool.cgroups.isQuick(x.job)) {
		return
	}
	err := e.proc.Confine(x.limits.Memory, x.cpus)
	e.mu.Lock()
	e.history.hasCgroup = err == nil
	e.mu.Unlock()
	if err != nil && x.limits.Memory > 0 && e.pool.firstTime("memory limit") {
		e.pool.log.Info("memory limits apply to each process of an execution separately, not to their total", "reason", err)
	}
}

// cgroups decides which executions are worth a cgroup. It needs no lock.
type cgroups struct {
	*common

	groups       confine.Groups // set by Start
	quickTargets sync.Map       // see isQuick
}

// isQuick reports whether the latest execution of a target was too short for a cgroup.
func (cg *cgroups) isQuick(job protocol.Job) bool {
	quick, _ := cg.quickTargets.Load([2]string{job.Module, job.Target})
	return quick == true
}

// measure reports the execution's resource usage, as of its result, to the host.
func (x *execution) measure(reported supervisor.Usage) {
	e, elapsed := x.exec, time.Since(x.startedAt)
	e.mu.Lock()
	inCgroup := e.history.hasCgroup && e.history.calls == 1
	e.mu.Unlock()
	if elapsed >= measureAfter || inCgroup || e.server.py.thirdParty {
		reported = reported.Merge(e.proc.Measure())
	}
	x.recordUsage(reported)
}

// recordUsage merges a measurement into the usage of the process, and reports the execution's share
// to the host: the increase since the process received the execution.
func (x *execution) recordUsage(measured supervisor.Usage) {
	e := x.exec
	measured.Shared = max(measured.Shared, e.proc.Base())
	e.mu.Lock()
	e.history.total = e.history.total.Merge(measured)
	total, baseline, first := e.history.total, e.history.baseline, e.history.calls == 1
	e.mu.Unlock()
	u := protocol.Usage{CPU: time.Duration(total.CPU-baseline.CPU) * time.Microsecond, Read: total.Read - baseline.Read, Written: total.Written - baseline.Written,
		Limit: x.limits.Memory, OOMKilled: total.OOMKilled && !baseline.OOMKilled}
	if slow := x.slowImport.Load(); slow != nil {
		u.SlowImport = *slow
	}
	earlierPeak, _ := baseline.Memory()
	if memory, exact := total.Memory(); memory > earlierPeak {
		u.Memory, u.Exact = memory, exact && first
	}
	if quick := time.Since(x.startedAt) < cgroupAfter; e.pool.cgroups.groups.Dir != "" && quick != e.pool.cgroups.isQuick(x.job) {
		e.pool.cgroups.quickTargets.Store([2]string{x.job.Module, x.job.Target}, quick)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.usage = u.After(x.earlierUsage)
	x.host.ReportUsage(x.usage)
}

// recordExitUsage records the usage reported when the process has exited.
func (x *execution) recordExitUsage(s supervisor.ExitStatus) {
	killedByUs := x.killed.Load() || x.timedOut.Load()
	s.Usage.OOMKilled = cmp.Or(s.Usage.OOMKilled, s.OOM && !s.OverLimit && !killedByUs)
	x.recordUsage(s.Usage)
}

// onChildOOM logs, once per execution, that a subprocess was OOM-killed. Its parent may never
// notice: multiprocessing.Pool waits forever for the lost work.
func (e *executor) onChildOOM(tmpfsBytes int64) {
	go func() {
		e.mu.Lock()
		x := e.execution
		e.mu.Unlock()
		if x != nil && !x.childOOM.Swap(true) {
			x.output(logWarning, "out of memory: the kernel OOM-killed a process, probably a subprocess of this execution"+supervisor.TmpfsHint(tmpfsBytes)+
				". If the execution waits for it, as multiprocessing.Pool does, it will hang: cancel it, and use less memory or a larger node.")
		}
	}()
}

// Memory returns the memory usage of an execution's processes in bytes, or false if they have not
// been sampled yet. If refresh is set, they are sampled again within about a second, even if idle.
func (p *Pool) Memory(executionID string, refresh bool) (int64, bool) {
	p.mu.Lock()
	e := p.table.running[p.table.executions[executionID]]
	p.mu.Unlock()
	if e == nil {
		return 0, false
	}
	if refresh {
		e.proc.Resample()
	}
	activity, ok := e.proc.Activity()
	return activity.Memory, ok
}
