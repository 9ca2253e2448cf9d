package pyexec

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/hashicorp/go-hclog"
)

// Run starts a job and returns immediately. All further events go to the host.
func (p *Pool) Run(job protocol.Job, host protocol.Caller) error {
	x := &execution{job: job, host: host, pool: p, lines: map[int]*partialLine{}, files: map[string]bool{}}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.state {
	case stateRunning:
	case stateFenced:
		return ErrFenced
	default:
		return ErrStopped
	}
	if p.executions[job.ExecutionID] != nil {
		return fmt.Errorf("execution %s is already running", job.ExecutionID)
	}
	cb, err := p.codebaseOf(job)
	if err != nil {
		return err
	}
	if err := x.takeImportEnv(cb); err != nil {
		return err
	}
	if x.codebase = cb; job.Sent == nil {
		x.snapshot = cb.code.acquire(job.Module)
	}
	p.checkPackages(p.selectServer(x).py)
	x.server = p.selectServer(x)
	target := cb.code.find(job.Module, job.Target)
	if job.Sent == nil {
		x.warnings = append(x.warnings, target.Warnings...)
	}
	x.checksIsolation = cb.code.sampleIsolation(&job, target)
	if job.Poll { // the workflow's options do not apply to a poll
		target = &protocol.Target{Reuse: pollsPerProcess}
	} else if job.Sent != nil {
		target = &job.Sent.Target
	}
	if x.limits = p.cfg.Limits; target.Limits != nil {
		x.limits = x.limits.Min(*target.Limits)
		p.dropUnenforcedLimits(x)
	}
	x.kind, x.cpus = p.reuseKeyOf(x, target), target.Needs["cpu"]
	x.inGroup, x.isWorkflow = target.ProcessGroup != "", target.Type == "workflow"
	if x.kind.maxCalls > 0 && target.Reuse > 1 && !job.Poll && job.Sent == nil && target.Type != "workflow" { // workflows mostly wait
		x.group = p.getWarmGroup(x.kind)
	}
	p.executions[job.ExecutionID] = x
	// Behind a call of its kind, a shared call waits for the process that is being started. Matching
	// thousands of them again for each arrival would take quadratic time.
	n := len(p.waiting)
	x.held = x.kind.concurrent > 0 && n > 0 && p.waiting[n-1].kind == x.kind && p.waiting[n-1].server == x.server
	if p.waiting = append(p.waiting, x); !x.held {
		p.match()
		p.refill()
	}
	return nil
}

// dropUnenforcedLimits removes the limits that the backend cannot apply, with a warning in the log
// of the target's first execution. p.mu must be held.
func (p *Pool) dropUnenforcedLimits(x *execution) {
	enforced := x.limits.Enforced()
	if enforced == x.limits {
		return
	}
	x.limits = enforced
	warning := fmt.Sprintf("The memory limit of %s.%s does not apply: only a node on Linux limits memory.", x.job.Module, x.job.Target)
	if !p.warned[warning] {
		p.warned[warning] = true
		x.warnings = append(x.warnings, warning)
	}
}

// match assigns waiting executions to idle executors. p.mu must be held.
func (p *Pool) match() {
	defer p.endBacklogs()
	p.restartOutdated()
	starting, gathered := map[*warmGroup]int{}, map[reuseKey]int{}
	p.waiting = slices.DeleteFunc(p.waiting, func(x *execution) bool {
		if x.held = p.packagesOf(x.server.py).installing; x.held {
			return false
		}
		if x.kind.concurrent > 0 && p.joinShared(x) {
			return true
		}
		e := p.takeReusable(x)
		if x.held = e == nil && p.mustWaitForWarm(x, starting[x.group]); x.held {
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
				p.joinGroup(e, x)
			}
		}
		p.running[x] = e
		x.server.files.used = true
		p.warnIfUnforkable(x)
		if x.kind.concurrent > 0 {
			p.openShared(e, x)
			return true
		}
		p.wg.Add(1)
		go func() {
			defer p.wg.Done()
			stack.Grow()
			if !e.assign(x) {
				p.requeue(x, protocol.Result{})
			}
		}()
		return true
	})
}

// warnIfUnforkable adds a warning to an execution whose module cannot be forked, which may not have
// been known when it arrived. p.mu must be held.
func (p *Pool) warnIfUnforkable(x *execution) {
	if x.server.snapshot != "" || x.inGroup {
		return
	}
	if fs := p.moduleServer(x); fs != nil && fs.unforkableReason != "" {
		if text := fmt.Sprintf("each step imports module %s separately, because %s", fs.name, fs.unforkableReason); !slices.Contains(x.warnings, text) {
			x.warnings = slices.Insert(x.warnings, 0, text)
		}
	}
}

// requeue returns an execution to the queue after its executor died before reading the job, or
// during a batch. If the pool has stopped, the execution ends with r.
func (p *Pool) requeue(x *execution, r protocol.Result) {
	p.mu.Lock()
	delete(p.running, x)
	ok := p.state == stateRunning && !x.killed.Load()
	if ok {
		x.server = p.selectServer(x)
		p.waiting = append([]*execution{x}, p.waiting...)
		p.match()
		p.refill()
	}
	p.mu.Unlock()
	if !ok {
		x.end(r)
	}
}

// refill starts enough executors for the waiting executions and the warm pool. p.mu must be held.
func (p *Pool) refill() {
	if p.state != stateRunning {
		return
	}
	waitCounts := map[*forkServer]int{}
	for _, x := range p.waiting {
		if x.held {
			continue
		}
		waitCounts[x.server]++
		p.startExecutors(x.server, waitCounts[x.server])
	}
	for _, fs := range p.recent {
		p.startExecutors(fs, waitCounts[fs]+p.warmCount(fs)-len(fs.idle))
	}
	for _, fs := range p.plainServers {
		p.startExecutors(fs, waitCounts[fs]+p.warmCount(fs)-len(fs.idle))
	}
}

// startExecutors starts executors until n are starting for this fork server, if possible. p.mu must
// be held.
func (p *Pool) startExecutors(fs *forkServer, n int) {
	if n > 0 && fs.snapshot == "" && fs.state == serverCold {
		p.startServer(fs)
	}
	limit := max(4, 2*runtime.NumCPU())
	if fs.state == serverUp {
		limit *= 2 // forks are cheaper, especially when many are requested concurrently
	}
	for fs.starting < n && p.starting < limit && fs.canStart() {
		p.starting++
		fs.starting++
		p.seq++
		p.wg.Add(1)
		serverID := fs.id
		if fs.state != serverUp {
			serverID = 0
		}
		go p.startOne(p.supervisor, p.seq, fs, serverID, p.hashSeed.Load(), p.generationOf(fs))
	}
}

// generationOf returns a number that grows whenever the existing executors of a fork server become
// out of date. p.mu must be held.
func (p *Pool) generationOf(fs *forkServer) int {
	return p.packagesOf(fs.py).generation + fs.files.restarts
}

func (p *Pool) startOne(sup *supervisor.Client, seq uint64, fs *forkServer, serverID uint64, hashSeed uint32, generation int) {
	defer p.wg.Done()
	stack.Grow()
	p.wg.Add(1) // until onExit
	e, err := startExecutor(p, sup, seq, fs, serverID)
	if err != nil {
		p.wg.Done()
	} else {
		err = <-e.readyCh
	}
	p.mu.Lock()
	p.starting--
	fs.starting--
	var failed *execution
	var lost []*execution
	switch {
	case err == nil && p.state == stateRunning && p.supervisor == sup && !fs.closed && p.hashSeed.Load() == hashSeed &&
		p.generationOf(fs) == generation:
		e.serverGeneration, fs.failures = generation, 0
		fs.idle, p.startsFailingSince = append(fs.idle, e), time.Time{}
		p.match()
		p.trimPlain()
	case err == nil:
		e.kill()
	case errors.Is(err, supervisor.ErrNotForked):
		p.handleForkFailure(sup, fs, serverID)
	case errors.Is(err, supervisor.ErrExited):
		lost = p.fenceLocked(sup)
	case p.waitsForProcesses(err):
		p.mu.Unlock()
		time.Sleep(processRetryDelay) // before refill starts another
		p.mu.Lock()
	default:
		if failed = p.dequeueForFailure(fs); failed == nil {
			p.pause(err)
		}
	}
	p.refill()
	p.mu.Unlock()
	endLost(lost)
	if failed != nil {
		spawnErr := internalError(fmt.Sprintf("failed to spawn executor: %v", err))
		spawnErr.Terminated = reportsSIGTERM(err.Error())
		failed.end(protocol.Result{Error: spawnErr})
	}
}

// reportsSIGTERM reports whether a message about the end of a process names SIGTERM as the cause. That
// is no fault of the process: Slurm sends it to all processes of a job when it stops the job.
func reportsSIGTERM(message string) bool {
	return strings.Contains(message, supervisor.ExitStatus{Signal: int(syscall.SIGTERM)}.String())
}

// handleForkFailure kills a fork server that fails to fork. It is restarted when the supervisor
// reports its exit. p.mu must be held.
func (p *Pool) handleForkFailure(sup *supervisor.Client, fs *forkServer, serverID uint64) {
	if p.supervisor == sup && fs.id == serverID && fs.state == serverUp {
		fs.state = serverDown
		sup.KillForkServer(serverID)
	}
	p.reassign()
}

// dequeueForFailure dequeues the execution that has waited longest for an executor of this fork
// server, unless enough executors are starting for all waiting executions. p.mu must be held.
func (p *Pool) dequeueForFailure(fs *forkServer) *execution {
	n, first := 0, -1
	for i, x := range p.waiting {
		if x.server == fs {
			if n++; n == 1 {
				first = i
			}
		}
	}
	if n <= fs.starting {
		return nil
	}
	x := p.waiting[first]
	p.waiting = slices.Delete(p.waiting, first, first+1)
	return x
}

// pause suspends warm starts for a while after one has failed. p.mu must be held.
func (p *Pool) pause(err error) {
	if p.paused || p.state != stateRunning {
		return
	}
	level := hclog.Error
	if reportsSIGTERM(err.Error()) {
		level = hclog.Debug
	}
	p.log.Log(level, "cannot keep warm executors; retrying after a pause", "pause", spawnBackoff, "error", err)
	p.paused = true
	p.resume = time.AfterFunc(spawnBackoff, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.paused = false
		p.refill()
	})
}

// attach records that x runs on e, and reports whether x may start.
func (p *Pool) attach(x *execution, e *executor) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[x] = e
	return !x.killed.Load()
}

func (p *Pool) executorOf(x *execution) *executor {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running[x]
}

func (p *Pool) removeExecution(x *execution) {
	p.mu.Lock()
	delete(p.running, x)
	delete(p.executions, x.job.ExecutionID)
	x.codebase.usedAt = time.Now()
	removable := x.codebase.code.release(x.snapshot)
	if x.group != nil && len(p.waiting) > 0 && p.state == stateRunning { // its process may have exited
		p.match()
		p.refill()
	}
	p.mu.Unlock()
	if removable != "" {
		confine.RemoveTree(removable)
	}
}

// onExit removes a dead executor from the idle lists.
func (p *Pool) onExit(e *executor, s supervisor.ExitStatus) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.buffering.Delete(e)
	p.reusable = slices.DeleteFunc(p.reusable, func(o *executor) bool { return o == e })
	n := len(e.server.idle)
	e.server.idle = slices.DeleteFunc(e.server.idle, func(o *executor) bool { return o == e })
	if len(e.server.idle) < n && !s.Fenced {
		p.pause(fmt.Errorf("an idle executor exited (%s)", s))
	}
	p.refill()
}

// Kill terminates an execution by sending SIGKILL to its process group, preceded by SIGTERM if
// Config.KillGrace is set. The host receives Terminated, but no result.
func (p *Pool) Kill(executionID string) {
	p.mu.Lock()
	x := p.executions[executionID]
	wasQueued := p.dequeue(x)
	if wasQueued {
		p.wg.Add(1)
	}
	p.mu.Unlock()
	if x == nil {
		return
	}
	x.kill(false)
	if wasQueued {
		go func() {
			defer p.wg.Done()
			x.end(protocol.Result{})
		}()
	}
}

// dequeue removes an execution from the queue and reports whether it was there. p.mu must be held.
func (p *Pool) dequeue(x *execution) bool {
	n := len(p.waiting)
	p.waiting = slices.DeleteFunc(p.waiting, func(o *execution) bool { return o == x })
	return len(p.waiting) < n
}
