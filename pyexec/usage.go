package pyexec

import (
	"cmp"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

const (
	// measureAfter is from which duration on the supervisor is asked what an execution has used. Of shorter ones, only what the process says itself is known.
	measureAfter = 100 * time.Millisecond
	// groupAfter is from which duration on the next execution of a target gets a control group, which takes some milliseconds.
	groupAfter = time.Second
)

// Usage is what an execution has used, with all that it has started. Sizes are bytes.
type Usage struct {
	CPU           time.Duration
	Read, Written int64
	// Memory is the most that it had at once, or less than that unless it is Exact. It is 0 if the process had as much in an earlier execution.
	Memory int64
	Exact  bool
	Limit  int64 // of its memory, 0 = none
	// Starved says that the kernel has ended one of its processes because the machine had no more memory.
	Starved bool
}

// ownFigures are what a process of our SDK says of itself with a result, see sdk/coflux/_runtime/_usage.py.
type ownFigures struct {
	Used [4]int64 `json:"used"`
}

func (f ownFigures) usage() supervisor.Usage {
	return supervisor.Usage{CPU: f.Used[0], Resident: f.Used[1], Read: f.Used[2], Written: f.Used[3]}
}

// confine gives the process a control group, where that is possible, if the execution has something to be enforced or may be worth measuring. Each process
// has the limit of memory by itself anyway.
func (e *executor) confine(x *execution) {
	if x.limits.Memory == 0 && (e.pool.groups.Dir == "" || x.processors == 0 && e.pool.isQuick(x.job)) {
		return
	}
	err := e.proc.Confine(x.limits.Memory, x.processors)
	e.mu.Lock()
	e.used.grouped = err == nil
	e.mu.Unlock()
	if err != nil && x.limits.Memory > 0 && e.pool.first("bound") {
		e.pool.log.Info("limits of memory bound each process of an execution, not all of them together", "reason", err)
	}
}

// isQuick tells whether the latest execution of a target was too short for a control group.
func (p *Pool) isQuick(job Job) bool {
	quick, _ := p.quick.Load([2]string{job.Module, job.Target})
	return quick == true
}

// measure tells the Host what the execution has used until its result.
func (x *execution) measure(own supervisor.Usage) {
	e, took := x.exec, time.Since(x.began)
	e.mu.Lock()
	grouped := e.used.grouped && e.used.calls == 1
	e.mu.Unlock()
	if took >= measureAfter || grouped || e.server.py.foreign {
		own = own.Merge(e.proc.Measure())
	}
	x.account(own)
}

// account adds to what is known of the process, and tells the Host the share of the execution: what has come since the process got it.
func (x *execution) account(more supervisor.Usage) {
	e := x.exec
	more.Shared = max(more.Shared, e.proc.Base())
	e.mu.Lock()
	e.used.total = e.used.total.Merge(more)
	total, before, first := e.used.total, e.used.before, e.used.calls == 1
	e.mu.Unlock()
	u := Usage{CPU: time.Duration(total.CPU-before.CPU) * time.Microsecond, Read: total.Read - before.Read, Written: total.Written - before.Written,
		Limit: x.limits.Memory, Starved: total.Starved && !before.Starved}
	earlier, _ := before.Memory()
	if memory, exact := total.Memory(); memory > earlier {
		u.Memory, u.Exact = memory, exact && first
	}
	if quick := time.Since(x.began) < groupAfter; e.pool.groups.Dir != "" && quick != e.pool.isQuick(x.job) {
		e.pool.quick.Store([2]string{x.job.Module, x.job.Target}, quick)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.host.Used(u)
}

// accountEnd takes what is known when the process has ended.
func (x *execution) accountEnd(s supervisor.ExitStatus) {
	ours := x.killed.Load() || x.timedOut.Load()
	s.Used.Starved = cmp.Or(s.Used.Starved, s.OOM && !s.Over && !ours)
	x.account(s.Used)
}
