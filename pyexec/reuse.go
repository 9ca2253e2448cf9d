package pyexec

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

const (
	// idleLimit is how long an idle process waits for the next call.
	idleLimit = 5 * time.Minute
	// mapIdleLimit is the same for processes that only batches share: what they hold, such as memory or a lock, is not wanted any more when these are over.
	mapIdleLimit = 5 * time.Second
	// ageLimit is how long after its first call a process may get another one.
	ageLimit = time.Hour
)

// kind says which executions may follow each other in one process (@task(reuse_process=True)): those of one target of the same code that have the same
// variables.
type kind struct {
	calls          int    // how many may; 0 = each execution has a process of its own
	batches        bool   // only those that make several calls anyway
	run            string // theirs: what the module remembers of another run may be outdated
	codebase       *codebase
	snapshot       string
	module, target string
	variables      string
	needs          bool // resources of the node
}

// history is what a process was used for. The executor's mu guards it, except kind, which is set with the first call.
type history struct {
	kind    kind
	calls   int
	since   time.Time
	leased  bool
	extra   time.Duration // of the lease, as the supervisor knows it
	stopped bool          // it gets nothing more
	grouped bool          // it has a control group
	// total is what is known to be used since its start, and before is what was known when it got its latest execution.
	total, before supervisor.Usage
}

// leftovers is what the SDK says at the end of a call about what it has left.
type leftovers struct {
	Again   bool `json:"again"`   // nothing of the call is left that this process knows of, so it can run another one
	Started bool `json:"started"` // it has had processes, and these may have left some
}

// batchesPerProcess is how many batches of map may share a process, and looksPerProcess how many looks of triggers.
const batchesPerProcess, looksPerProcess = 10_000, 100_000

// kindOf decides whether an execution may share its process with others. Batches of map in one run do if they would have to import their module
// themselves. Limits of processor time hold for the life of a process, so targets with one have a process for each call.
func (p *Pool) kindOf(x *execution, t *Target) kind {
	needs, calls := len(t.Needs) > 0, t.Reuse
	batches := calls < 2 && x.job.Items > 0 && x.server.snapshot == ""
	if batches {
		calls = batchesPerProcess
	}
	if calls < 2 || x.limits.CPU > 0 || x.codebase.pythonOf(x.job.Module).foreign || p.cfg.Keep == 0 {
		return kind{needs: needs}
	}
	r := kind{calls: calls, batches: batches, codebase: x.codebase, snapshot: x.snapshot, module: x.job.Module, target: x.job.Target, needs: needs}
	if batches {
		r.run = x.job.Run
	}
	if x.job.Look { // all triggers of a module share processes
		r.target = ""
	}
	if len(x.job.Secrets)+len(x.job.Environment) > 0 {
		r.variables = fmt.Sprintf("%q %q", x.job.Secrets, x.job.Environment) // in the order of their names
	}
	return r
}

// takeReusable finds an idle process that may run the execution, the one that was used last; called with mu held.
func (p *Pool) takeReusable(x *execution) *executor {
	for i, e := range slices.Backward(p.reusable) {
		if x.kind.calls > 0 && e.used.kind == x.kind {
			p.reusable = slices.Delete(p.reusable, i, i+1)
			return e
		}
	}
	if x.kind.needs { // the scheduler takes the resources of ended executions for free, but idle processes may hold them, such as memory of a GPU
		p.dropReusable(func(e *executor) bool { return e.used.kind.needs })
	}
	return nil
}

// dropReusable ends idle processes; called with mu held.
func (p *Pool) dropReusable(which func(*executor) bool) {
	p.reusable = slices.DeleteFunc(p.reusable, func(e *executor) bool {
		if !which(e) {
			return false
		}
		e.closeInput()
		return true
	})
}

// isCurrent says whether new executions have the same code; called with mu held.
func (p *Pool) isCurrent(r kind) bool {
	served := r.codebase == &p.codebase
	for _, c := range p.deployed {
		served = served || c == r.codebase
	}
	return served && r.codebase.code.serves(r.module, r.snapshot)
}

// take gives the process to an execution; false if it gets no more.
func (e *executor) take(x *execution) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead || e.used.stopped {
		return false
	}
	if e.limit != nil {
		e.limit.Stop()
	}
	if e.used.calls++; e.used.calls == 1 {
		e.used.kind, e.used.since = x.kind, time.Now()
	}
	e.used.before = e.used.total
	x.exec, x.began, e.execution, e.tail = e, time.Now(), x, nil
	return true
}

func (e *executor) hasEnded() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.dead
}

// stop ends the process in the given way if it still runs the execution. A late cancellation or timeout must not end the next one.
func (e *executor) stop(x *execution, how func()) bool {
	e.mu.Lock()
	mine := e.execution == x
	e.used.stopped = e.used.stopped || mine
	e.mu.Unlock()
	if mine {
		how()
	}
	return mine
}

// lease begins or extends the lease of the execution, if the process still runs it. The next one must not inherit a longer one.
func (e *executor) lease(x *execution, extra time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.execution != x || e.used.leased && e.used.extra == extra {
		return
	}
	e.used.leased, e.used.extra = true, extra
	e.proc.Lease(extra) // the supervisor gets this message before the process gets a later job
}

// reuse ends an execution whose result was delivered and keeps its process for the next one; false if the process has to end with it.
func (e *executor) reuse(x *execution, after leftovers) bool {
	if !after.Again || x.kind.calls == 0 || after.Started && e.proc.EndStrays() != nil || !e.release(x) {
		return false
	}
	e.takeBack()
	x.mu.Lock()
	x.killed.Store(true) // nothing follows but the last call
	x.mu.Unlock()
	e.pool.keep(e, x)
	x.host.Terminated()
	return true
}

// release takes the execution from the process. What it has left in its working directory goes.
func (e *executor) release(x *execution) bool {
	var fresh workDir
	x.mu.Lock()
	dirty, done := !x.tidy, x.done
	x.mu.Unlock()
	if dirty {
		var err error
		if fresh, err = e.pool.dirs.take(fmt.Sprintf("%s-%d", e.name, e.used.calls)); err != nil {
			return false
		}
	}
	e.mu.Lock()
	ok := !e.dead && !e.used.stopped && done && !x.timedOut.Load() && !x.killed.Load() &&
		e.used.calls < x.kind.calls && time.Since(e.used.since) < ageLimit
	old := fresh
	if ok {
		e.execution = nil
		if dirty {
			old, e.work = e.work, fresh
		}
	}
	e.mu.Unlock()
	if dirty {
		e.pool.dirs.give(old)
	}
	return ok
}

// keep puts a process among the idle ones, or ends it if its code was replaced. Of too many, those go that were not used for longest.
func (p *Pool) keep(e *executor, x *execution) {
	limit := p.idleLimit
	if x.kind.batches {
		limit = min(limit, mapIdleLimit)
	}
	e.killAfter(limit, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dropReusable(func(o *executor) bool { return o == e })
	})
	p.forget(x)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reusable = append(p.reusable, e)
	p.match()
	if p.state != stateRunning || e.hasEnded() || !p.isCurrent(e.used.kind) {
		p.dropReusable(func(o *executor) bool { return o == e })
	}
	for len(p.reusable) > p.cfg.Keep {
		oldest := p.reusable[0]
		p.dropReusable(func(o *executor) bool { return o == oldest })
	}
}
