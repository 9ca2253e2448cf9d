package pyexec

import (
	"fmt"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Run starts a job and returns immediately. All further events go to the host.
func (p *Pool) Run(job protocol.Job, host protocol.Caller) error {
	x := &execution{job: job, host: host, pool: &p.services, lines: map[int]*partialLine{}, files: map[string]bool{}}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.supervision.state {
	case stateRunning:
	case stateFenced:
		return ErrFenced
	default:
		return ErrStopped
	}
	if p.table.executions[job.ExecutionID] != nil {
		return fmt.Errorf("execution %s is already running", job.ExecutionID)
	}
	cb, err := p.codebases.codebaseOf(job)
	if err != nil {
		return err
	}
	if err := x.takeImportEnv(cb); err != nil {
		return err
	}
	if x.codebase = cb; job.Sent == nil {
		x.snapshot = cb.code.acquire(job.Module)
	}
	p.renewal.checkPackages(p.servers.selectServer(x).py)
	x.server = p.servers.selectServer(x)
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
	x.kind, x.cpus = p.reuse.reuseKeyOf(x, target), target.Needs["cpu"]
	x.inGroup, x.isWorkflow = target.ProcessGroup != "", target.Type == "workflow"
	if x.kind.maxCalls > 0 && target.Reuse > 1 && !job.Poll && job.Sent == nil && target.Type != "workflow" { // workflows mostly wait
		x.group = p.warm.getWarmGroup(x.kind)
	}
	p.table.executions[job.ExecutionID] = x
	// Behind a call of its kind, a shared call waits for the process that is being started. Matching
	// thousands of them again for each arrival would take quadratic time.
	n := len(p.table.waiting)
	x.held = x.kind.concurrent > 0 && n > 0 && p.table.waiting[n-1].kind == x.kind && p.table.waiting[n-1].server == x.server
	if p.table.waiting = append(p.table.waiting, x); !x.held {
		p.dispatcher.match()
		p.starter.refill()
	}
	return nil
}

// dropUnenforcedLimits removes the limits that the backend cannot apply, with a warning in the log
// of the target's first execution. mu must be held.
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

// Kill terminates an execution by sending SIGKILL to its process group, preceded by SIGTERM if
// Config.KillGrace is set. The host receives Terminated, but no result.
func (p *Pool) Kill(executionID string) {
	p.mu.Lock()
	x := p.table.executions[executionID]
	wasQueued := p.table.dequeue(x)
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
