package pyexec

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

const (
	// idleTimeout is how long an idle process waits for the next call.
	idleTimeout = 5 * time.Minute
	// mapIdleTimeout is the idle timeout of processes that only batches share. Resources that they
	// hold, such as memory or a lock, are no longer needed once the batches have finished.
	mapIdleTimeout = 5 * time.Second
	// excessIdleTimeout is the idle timeout of processes beyond Config.MaxIdle. Workflows that wait
	// for their calls use no slots, so a burst of runs cycles through more processes than that.
	excessIdleTimeout = 250 * time.Millisecond
	// maxProcessAge is how long after its first call a process may still accept another call.
	maxProcessAge = time.Hour
)

// reuseKey determines which executions may run in one process, sequentially (reuse_process) or
// concurrently (share_process): they must have the same target, code and environment variables.
type reuseKey struct {
	maxCalls       int    // max calls per process; 0 if the process is not reused
	concurrent     int    // max calls at a time in a shared process; 0 if they run sequentially
	batchesOnly    bool   // shared only by batches, which make several calls anyway
	run            string // the run that the batches belong to; module state from another run may be stale
	codebase       *codebase
	snapshot       string
	module, target string // with a process group, the module that the node imports, and the group
	envVars        string
	needsResources bool // reserves node resources
	polls          bool // runs trigger polls
	durable        bool // its coroutines need another kind of event loop
}

// processHistory records what a process has been used for. The executor's mu guards it, except for
// kind, which is set on the first call.
type processHistory struct {
	kind        reuseKey
	calls       int
	firstCallAt time.Time
	leased      bool
	lease       supervisor.Lease // last value sent to the supervisor
	stopped     bool             // accepts no more calls
	hasCgroup   bool             // runs in its own cgroup
	// total is the known resource usage since the process started, and baseline is its value when
	// the process received its latest execution.
	total, baseline supervisor.Usage
}

// leftovers is the SDK's report of what a call has left behind.
type leftovers struct {
	Reusable            bool `json:"again"`   // the call left nothing behind, as far as is known
	StartedSubprocesses bool `json:"started"` // these may have left other processes behind
}

// batchesPerProcess is the number of map batches that may share a process, and pollsPerProcess the
// number of trigger polls.
const batchesPerProcess, pollsPerProcess = 10_000, 100_000

// reuseKeyOf determines whether an execution may share its process with others. The map batches of
// one run share a process if they would otherwise have to import their module themselves. CPU time
// limits apply to the lifetime of a process, so targets with such a limit get one process per call.
func (p *Pool) reuseKeyOf(x *execution, t *protocol.Target) reuseKey {
	if x.job.Sent != nil {
		return p.sentReuseKey(x)
	}
	needsResources, calls := len(t.Needs) > 0, t.Reuse
	batches := calls < 2 && x.job.Items > 0 && x.server.snapshot == ""
	if batches {
		calls = batchesPerProcess
	}
	if x.job.History != nil && x.job.History.HasImportValues {
		calls = 0
	}
	isShared := x.job.MayShare && t.SharedCalls > 1
	if isShared {
		calls = callsPerSharedProcess
	} else if calls < 2 || x.limits.CPU > 0 || x.codebase.pythonOf(x.job.Module).thirdParty || p.cfg.MaxIdle == 0 {
		return reuseKey{needsResources: needsResources}
	}
	r := reuseKey{maxCalls: calls, batchesOnly: batches, codebase: x.codebase, snapshot: x.snapshot, module: x.job.Module, target: x.job.Target, needsResources: needsResources}
	if r.durable = x.job.History != nil && !isShared; batches {
		r.run = x.job.Run
	}
	if isShared {
		r.concurrent = t.SharedCalls
	}
	if t.ProcessGroup != "" {
		r.module, r.target = x.codebase.code.byModule[x.job.Module], "group "+t.ProcessGroup
	}
	if x.job.Poll { // all triggers of a module share processes
		r.target, r.polls = "", true
	}
	if len(x.job.Secrets)+len(x.job.Environment)+len(x.envKey) > 0 {
		r.envVars = fmt.Sprintf("%q %q %q", x.job.Secrets, x.job.Environment, x.envKey) // sorted by name
	}
	return r
}

// takeReusable removes and returns the most recently used idle process that may run the execution,
// or nil. p.mu must be held.
func (p *Pool) takeReusable(x *execution) *executor {
	for i, e := range slices.Backward(p.reusable) {
		if x.kind.maxCalls > 0 && e.history.kind == x.kind {
			p.reusable = slices.Delete(p.reusable, i, i+1)
			return e
		}
	}
	if x.kind.needsResources { // the scheduler considers these resources free, but idle processes may hold them (GPU memory, for example)
		p.dropReusable(func(e *executor) bool { return e.history.kind.needsResources })
	}
	return nil
}

// dropReusable stops the matching processes: idle ones now, and shared ones after their calls. p.mu
// must be held.
func (p *Pool) dropReusable(match func(*executor) bool) {
	for _, s := range p.shared {
		s.retired = s.retired || match(s.executor)
	}
	p.reusable = slices.DeleteFunc(p.reusable, func(e *executor) bool {
		if !match(e) {
			return false
		}
		e.closeInput()
		return true
	})
}

// isCurrent reports whether new executions would use the same code as r. p.mu must be held.
func (p *Pool) isCurrent(r reuseKey) bool {
	served := r.codebase == &p.codebase
	for _, c := range p.deployed {
		served = served || c == r.codebase
	}
	return served && r.codebase.code.serves(r.module, r.snapshot)
}

// take assigns the process to an execution. It returns false if the process accepts no more
// executions.
func (e *executor) take(x *execution) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead || e.history.stopped {
		return false
	}
	if e.timer != nil {
		e.timer.Stop()
	}
	if e.history.calls++; e.history.calls == 1 {
		e.history.kind, e.history.firstCallAt = x.kind, time.Now()
	}
	e.history.baseline = e.history.total
	x.exec, x.startedAt, e.execution, e.tail = e, time.Now(), x, nil
	return true
}

func (e *executor) hasExited() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.dead
}

// runs reports whether the process has taken x.
func (e *executor) runs(x *execution) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.execution == x
}

// stop calls terminate if the process is still running x. A late cancellation or timeout must not
// terminate the next execution.
func (e *executor) stop(x *execution, terminate func()) bool {
	e.mu.Lock()
	current := e.execution == x
	e.history.stopped = e.history.stopped || current
	e.mu.Unlock()
	if current {
		terminate()
	}
	return current
}

// lease starts or extends the lease of x, if the process is still running it. The next execution
// must not inherit a longer lease.
func (e *executor) lease(x *execution, extra time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	terms := supervisor.Lease{Extra: extra, Pausable: x.job.Pausable}
	if e.execution != x || e.history.leased && e.history.lease == terms {
		return
	}
	e.history.leased, e.history.lease = true, terms
	e.proc.Lease(terms) // the supervisor gets this message before the process gets a later job
}

// reuse finishes an execution whose result was delivered and keeps its process for the next one. It
// returns false if the process must exit with the execution.
func (e *executor) reuse(x *execution, report leftovers) bool {
	if !report.Reusable || x.kind.maxCalls == 0 || report.StartedSubprocesses && e.proc.KillStrays() != nil || !e.release(x) {
		return false
	}
	e.removeShared()
	x.mu.Lock()
	x.releaseBatchFiles()
	x.killed.Store(true) // only the final host call may follow
	x.mu.Unlock()
	e.pool.putIdle(e, x)
	x.host.Terminated()
	return true
}

// release detaches the execution from the process and discards the files that the execution left in
// its working directory.
func (e *executor) release(x *execution) bool {
	var fresh workdir.Dir
	x.mu.Lock()
	dirty, done := !x.workDirClean, x.done
	x.mu.Unlock()
	if dirty {
		var err error
		if fresh, err = e.pool.dirs.Take(fmt.Sprintf("%s-%d", e.name, e.history.calls)); err != nil {
			return false
		}
	}
	e.mu.Lock()
	returned := done && !x.killed.Load() || x.detach.Load() != nil && !x.fenced.Load()
	ok := !e.dead && !e.history.stopped && returned && !x.timedOut.Load() &&
		e.history.calls < x.kind.maxCalls && (x.inGroup || time.Since(e.history.firstCallAt) < maxProcessAge)
	old := fresh
	if ok {
		e.execution = nil
		if dirty {
			old, e.work = e.work, fresh
		}
	}
	e.mu.Unlock()
	if dirty {
		e.pool.dirs.Put(old)
	}
	return ok
}

// putIdle adds a process to the idle list, or stops it if its code was replaced.
func (p *Pool) putIdle(e *executor, x *execution) {
	timeout := p.idleTimeout
	if x.kind.batchesOnly {
		timeout = min(timeout, mapIdleTimeout)
	}
	defer p.removeExecution(x) // last, so that its warm group never appears to have lost the process
	p.mu.Lock()
	defer p.mu.Unlock()
	if x.group != nil {
		x.group.record(e.history.calls, time.Since(x.startedAt))
	}
	p.addIdle(e, timeout)
}

// addIdle is the part of putIdle for which p.mu must be held.
func (p *Pool) addIdle(e *executor, timeout time.Duration) {
	if e.serverGeneration != p.generationOf(e.server) {
		e.closeInput()
		return
	}
	drop := func() { p.dropReusable(func(o *executor) bool { return o == e }) }
	e.killAfter(timeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		drop()
	})
	e.idleSince = time.Now()
	p.reusable = append(p.reusable, e)
	p.match()
	if p.state != stateRunning || e.hasExited() || !p.isCurrent(e.history.kind) {
		drop()
	}
	p.trimReusable()
}

// trimReusable stops the least recently used processes if too many are idle. p.mu must be held.
func (p *Pool) trimReusable() {
	limit := p.cfg.MaxIdle
	if slices.ContainsFunc(p.reusable, func(e *executor) bool { return e.history.kind.polls }) {
		limit++ // polls use no slot, so their process and that of a slot would evict each other
	}
	for len(p.reusable) > limit && !p.trimScheduled {
		oldest := p.reusable[0]
		if remaining := p.excessIdleTimeout - time.Since(oldest.idleSince); remaining > 0 {
			p.trimScheduled = true
			time.AfterFunc(remaining, func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.trimScheduled = false
				p.trimReusable()
			})
			return
		}
		p.dropReusable(func(o *executor) bool { return o == oldest })
	}
}

// limitSharing removes the share_process option of a target if this pool cannot share processes, so
// that each of its calls is given a slot.
func (p *Pool) limitSharing(t *protocol.Target, py *python) {
	reason := ""
	switch {
	case t.SharedCalls == 0:
	case p.cfg.Limits.CPU > 0:
		reason = "its limit on CPU time applies to whole processes"
	case py.thirdParty:
		reason = "it uses --adapter"
	}
	if reason != "" {
		t.SharedCalls = 0
		t.Warnings = append(t.Warnings, fmt.Sprintf("node %s gives each call of %s its own process despite share_process, because %s", p.cfg.Node, t.Name, reason))
	}
}
