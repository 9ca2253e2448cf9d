package pyexec

import (
	"slices"
	"time"
)

// PauseLimit is how long an execution may be paused before it is killed. It covers an outage of two
// minutes, and the election after it.
const PauseLimit = 150 * time.Second

// LockLease is the lease under which an execution that holds locks survives an outage as long as
// PauseLimit (see supervisor.Lease.LockLimit).
const LockLease = 3 * time.Minute

// MayHoldLocks reports whether the process of an execution has been seen with a file lock, or with a
// connection that may be to a database.
func (p *Pool) MayHoldLocks(executionID string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.table.running[p.table.executions[executionID]]
	return e != nil && e.owner().proc.MayHoldLocks()
}

// owner returns the executor whose process runs e: e itself, unless it is a guest.
func (e *executor) owner() *executor {
	if e.host != nil {
		return e.host.executor
	}
	return e
}

// onPause records that the supervisor has paused the executor.
func (e *executor) onPause() { go e.pool.dispatcher.markPaused(e) }

// Paused returns the IDs of the executions that are paused because their leases have expired.
func (p *Pool) Paused() (executionIDs []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ids := range p.reuse.pausedProcesses() {
		executionIDs = append(executionIDs, ids...)
	}
	return slices.DeleteFunc(executionIDs, func(id string) bool {
		x := p.table.executions[id]
		return x == nil || x.fenced.Load() // it is dying
	})
}

// Resume lets paused executions continue, if that is possible before until, in CLOCK_BOOTTIME
// nanoseconds. A shared process continues only if all its executions are listed.
func (p *Pool) Resume(executionIDs []string, until int64) {
	listed := map[string]bool{}
	for _, id := range executionIDs {
		listed[id] = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for e, ids := range p.reuse.pausedProcesses() {
		if !slices.ContainsFunc(ids, func(id string) bool { return !listed[id] }) {
			delete(p.table.pausedExecutors, e)
			e.proc.Resume(until)
		}
	}
}
