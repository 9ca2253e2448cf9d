package pyexec

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// dispatcher assigns waiting executions to executors, and takes both back. Its state is in table
// and reuse.
type dispatcher struct {
	*common
	table       *executionTable
	supervision *supervision
	codebases   *codebases
	shared      *sharedProcesses
	reuse       *reusePool
	warm        *warmGroups
	servers     *forkServers
	renewal     *serverRenewal
	starter     *starter
}

// reassign reselects the fork server of every waiting execution after a fork server has changed.
// mu must be held.
func (d *dispatcher) reassign() {
	d.servers.serverChange.Broadcast()
	for _, x := range d.table.waiting {
		x.server = d.servers.selectServer(x)
	}
	d.match()
	d.servers.trimPlain()
	d.starter.refill()
}

// markPaused adds an executor to the paused ones, and kills it if it is idle.
func (d *dispatcher) markPaused(e *executor) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.table.pausedExecutors[e] = true
	if slices.Contains(d.reuse.reusable, e) {
		d.reuse.pausedProcesses()
	}
}

// joinGroup gives a new process the lowest index that no other process of its group has. mu must
// be held.
func (d *dispatcher) joinGroup(e *executor, x *execution) {
	used := map[int]bool{}
	for other, process := range d.table.running {
		if other.kind == x.kind && other.inGroup {
			used[process.index] = true
		}
	}
	for _, process := range d.reuse.reusable {
		if process.history.kind == x.kind {
			used[process.index] = true
		}
	}
	for used[e.index] {
		e.index++
	}
	e.groupEnv.Store(new(x.env))
	if !e.hasExited() {
		e.pool.buffering.Store(e, nil)
	}
	if fs := d.servers.moduleServer(x); fs != nil && fs.unforkableReason != "" {
		x.warnings = append(x.warnings, fs.groupWarning())
	}
}

// match assigns waiting executions to idle executors. mu must be held.
func (d *dispatcher) match() {
	defer d.warm.endBacklogs()
	d.renewal.restartOutdated()
	starting, gathered := map[*warmGroup]int{}, map[reuseKey]int{}
	d.table.waiting = slices.DeleteFunc(d.table.waiting, func(x *execution) bool {
		if x.held = d.servers.packagesOf(x.server.py).installing; x.held {
			return false
		}
		if x.kind.concurrent > 0 && d.shared.joinShared(x) {
			return true
		}
		e := d.reuse.takeReusable(x)
		if x.held = e == nil && d.warm.mustWaitForWarm(x, starting[x.group]); x.held {
			return false
		}
		if e == nil && len(x.server.idle) == 0 {
			if starting[x.group]++; x.kind.concurrent > 0 { // one new process takes that many
				x.held = gathered[x.kind]%x.kind.concurrent != 0
				gathered[x.kind]++
			}
			return false
		}
		if e == nil {
			e = x.server.idle[0]
			x.server.idle = x.server.idle[1:]
			if x.inGroup {
				d.joinGroup(e, x)
			}
		}
		d.table.running[x] = e
		x.server.files.used = true
		d.servers.warnIfUnforkable(x)
		if x.kind.concurrent > 0 {
			d.shared.openShared(e, x)
			return true
		}
		d.wg.Add(1)
		go func() {
			defer d.wg.Done()
			stack.Grow()
			if !e.assign(x) {
				d.requeue(x, protocol.Result{})
			}
		}()
		return true
	})
}

// dispatch assigns the waiting executions, and starts executors for the rest, if the pool is running.
// mu must be held.
func (d *dispatcher) dispatch() {
	if d.supervision.state == stateRunning {
		d.match()
		d.starter.refill()
	}
}

// requeue returns an execution to the queue after its executor died before reading the job, or
// during a batch. If the pool has stopped, the execution ends with r.
func (d *dispatcher) requeue(x *execution, r protocol.Result) {
	d.mu.Lock()
	delete(d.table.running, x)
	ok := d.supervision.state == stateRunning && !x.killed.Load()
	if ok {
		x.server = d.servers.selectServer(x)
		d.table.waiting = append([]*execution{x}, d.table.waiting...)
		d.match()
		d.starter.refill()
	}
	d.mu.Unlock()
	if !ok {
		x.end(r)
	}
}

func (d *dispatcher) removeExecution(x *execution) {
	d.mu.Lock()
	delete(d.table.running, x)
	delete(d.table.executions, x.job.ExecutionID)
	x.codebase.usedAt = time.Now()
	removable := x.codebase.code.release(x.snapshot)
	if x.group != nil && len(d.table.waiting) > 0 && d.supervision.state == stateRunning { // its process may have exited
		d.match()
		d.starter.refill()
	}
	d.mu.Unlock()
	if removable != "" {
		confine.RemoveTree(removable)
	}
}

// onExit removes a dead executor from the idle lists.
func (d *dispatcher) onExit(e *executor, s supervisor.ExitStatus) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e.pool.buffering.Delete(e)
	d.reuse.reusable = slices.DeleteFunc(d.reuse.reusable, func(o *executor) bool { return o == e })
	n := len(e.server.idle)
	e.server.idle = slices.DeleteFunc(e.server.idle, func(o *executor) bool { return o == e })
	if len(e.server.idle) < n && !s.Fenced {
		d.starter.pause(fmt.Errorf("an idle executor exited (%s)", s))
	}
	d.starter.refill()
}

// putIdle adds a process to the idle list, or stops it if its code was replaced.
func (d *dispatcher) putIdle(e *executor, x *execution) {
	defer d.removeExecution(x) // last, so that its warm group never appears to have lost the process
	d.mu.Lock()
	defer d.mu.Unlock()
	if x.group != nil {
		x.group.record(e.history.calls, time.Since(x.startedAt))
	}
	d.addIdle(e, x.kind.batchesOnly)
}

// addIdle is the part of putIdle for which mu must be held.
func (d *dispatcher) addIdle(e *executor, batchesOnly bool) {
	timeout := d.reuse.idleTimeout
	if batchesOnly {
		timeout = min(timeout, mapIdleTimeout)
	}
	if e.serverGeneration != d.servers.generationOf(e.server) {
		e.closeInput()
		return
	}
	drop := func() { d.reuse.dropReusable(func(o *executor) bool { return o == e }) }
	e.killAfter(timeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		drop()
	})
	e.idleSince = time.Now()
	d.reuse.reusable = append(d.reuse.reusable, e)
	d.match()
	if d.supervision.state != stateRunning || e.hasExited() || !d.codebases.isCurrent(e.history.kind) {
		drop()
	}
	d.reuse.trimReusable()
}
