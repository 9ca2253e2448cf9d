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

// reusePool decides which executions may share a process, and holds the processes that wait for
// another call.
type reusePool struct {
	*common
	table  *executionTable
	shared *sharedProcesses

	// mu guards these fields.
	reusable      []*executor // idle after a call, most recently used last
	trimScheduled bool        // see trimReusable

	idleTimeout, excessIdleTimeout time.Duration // overridden in tests
}

// reuseKeyOf determines whether an execution may share its process with others. The map batches of
// one run share a process if they would otherwise have to import their module themselves. CPU time
// limits apply to the lifetime of a process, so targets with such a limit get one process per call.
func (rp *reusePool) reuseKeyOf(x *execution, t *protocol.Target) reuseKey {
	if x.job.Sent != nil {
		return rp.sentReuseKey(x)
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
	} else if calls < 2 || x.limits.CPU > 0 || x.codebase.pythonOf(x.job.Module).thirdParty || rp.cfg.MaxIdle == 0 {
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
// or nil. mu must be held.
func (rp *reusePool) takeReusable(x *execution) *executor {
	for i, e := range slices.Backward(rp.reusable) {
		if x.kind.maxCalls > 0 && e.history.kind == x.kind {
			rp.reusable = slices.Delete(rp.reusable, i, i+1)
			return e
		}
	}
	if x.kind.needsResources { // the scheduler considers these resources free, but idle processes may hold them (GPU memory, for example)
		rp.dropReusable(func(e *executor) bool { return e.history.kind.needsResources })
	}
	return nil
}

// dropReusable stops the matching processes: idle ones now, and shared ones after their calls. mu
// must be held.
func (rp *reusePool) dropReusable(match func(*executor) bool) {
	for _, s := range rp.shared.processes {
		s.retired = s.retired || match(s.executor)
	}
	rp.reusable = slices.DeleteFunc(rp.reusable, func(e *executor) bool {
		if !match(e) {
			return false
		}
		e.closeInput()
		return true
	})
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
	e.pool.dispatcher.putIdle(e, x)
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
		if fresh, err = e.pool.dirs.work.Take(fmt.Sprintf("%s-%d", e.name, e.history.calls)); err != nil {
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
		e.pool.dirs.work.Put(old)
	}
	return ok
}

// trimReusable stops the least recently used processes if too many are idle. mu must be held.
func (rp *reusePool) trimReusable() {
	limit := rp.cfg.MaxIdle
	if slices.ContainsFunc(rp.reusable, func(e *executor) bool { return e.history.kind.polls }) {
		limit++ // polls use no slot, so their process and that of a slot would evict each other
	}
	for len(rp.reusable) > limit && !rp.trimScheduled {
		oldest := rp.reusable[0]
		if remaining := rp.excessIdleTimeout - time.Since(oldest.idleSince); remaining > 0 {
			rp.trimScheduled = true
			time.AfterFunc(remaining, func() {
				rp.mu.Lock()
				defer rp.mu.Unlock()
				rp.trimScheduled = false
				rp.trimReusable()
			})
			return
		}
		rp.dropReusable(func(o *executor) bool { return o == oldest })
	}
}

// pausedProcesses returns the IDs of the executions in each paused process. It kills the processes that
// have none, because nothing would resume them. mu must be held.
func (rp *reusePool) pausedProcesses() map[*executor][]string {
	if len(rp.table.pausedExecutors) == 0 {
		return nil
	}
	executions := map[*executor][]string{}
	for x, e := range rp.table.running {
		if rp.table.pausedExecutors[e.owner()] {
			executions[e.owner()] = append(executions[e.owner()], x.job.ExecutionID)
		}
	}
	for e := range rp.table.pausedExecutors {
		if executions[e] == nil {
			delete(rp.table.pausedExecutors, e)
			rp.reusable = slices.DeleteFunc(rp.reusable, func(other *executor) bool { return other == e })
			e.kill()
		}
	}
	return executions
}
