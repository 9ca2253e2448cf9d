package pyexec

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// sharedCall is a guest of a sharedProcess.
type sharedCall struct {
	*guest
	process *sharedProcess
	number  int // its position among the calls of the process

	isSent, isRemoved atomic.Bool // written with the pool's mu held, which guards the remaining fields

	offset     int // the position of its job in the input of the process
	lease      supervisor.Lease
	isStopping bool
	graceTimer *time.Timer
	isOverdue  bool
}

// minSharedGrace is the shortest grace period of a call. Without one, each cancellation would
// replace the process.
const minSharedGrace = time.Second

func (c *sharedCall) addressed(line []byte) []byte {
	return slices.Concat([]byte(c.execution.job.ExecutionID), []byte(" "), line)
}

func (c *sharedCall) sendJob(line []byte) {
	c.process.pool.mu.Lock()
	defer c.process.pool.mu.Unlock()
	if !c.isStopping && !c.process.exited {
		c.isSent.Store(true)
		c.offset = c.process.replies.sendJob(c.addressed(line))
	}
}

func (c *sharedCall) send(line []byte) {
	if c.isSent.Load() && !c.isRemoved.Load() {
		c.process.replies.send(c.addressed(line))
	}
}

// end ends the execution of a call that has been removed from its process.
func (c *sharedCall) end(result protocol.Result) {
	c.close()
	c.execution.end(result)
	c.executor.removeFiles(func() {})
}

// withdraw removes a call that has not begun. It is queued again, unless it has been stopped.
func (c *sharedCall) withdraw() {
	x := c.execution
	if !c.process.remove(c, false) {
		return
	}
	if x.finished() || x.timedOut.Load() {
		c.end(protocol.Result{Timeout: true})
		return
	}
	c.close()
	x.mu.Lock()
	x.stopTimer()
	x.mu.Unlock()
	x.pool.dispatcher.requeue(x, protocol.Result{})
	c.executor.removeFiles(func() {})
}

// Kill kills the whole process if the call's lease has expired. Otherwise, it is like Terminate.
func (c *sharedCall) Kill() {
	c.Terminate()
	s := c.process
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if c.execution.fenced.Load() && c.isSent.Load() && !c.isRemoved.Load() {
		s.fenced, s.retired = true, true
		s.kill()
	}
}

// Terminate cancels the call's asyncio task, and starts its grace period.
func (c *sharedCall) Terminate() {
	p := c.process.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.isStopping || c.isRemoved.Load() {
		return
	}
	c.isStopping = true
	c.send(killLine)
	grace := max(p.cfg.KillGrace, minSharedGrace)
	c.graceTimer = time.AfterFunc(grace, func() { c.markOverdue(grace) })
}

func (c *sharedCall) Interrupt() { c.Terminate() }

func (c *sharedCall) markOverdue(grace time.Duration) {
	s := c.process
	if c.isRemoved.Load() {
		return
	}
	c.execution.output(logWarning, fmt.Sprintf("the call is still running after its grace period of %s (--kill-grace). Its process takes no new calls, and is killed once its other calls have finished, or its event loop has been blocked for %s", grace, s.all.stuckTimeout))
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if !c.isRemoved.Load() {
		c.isOverdue, s.retired = true, true
		s.overdue++
		s.killIfOverdue()
		if s.blocker == "" {
			s.blocker = c.execution.job.ExecutionID
			s.watchLoop()
		}
	}
}

func (c *sharedCall) Lease(terms supervisor.Lease) {
	s := c.process
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if old := c.lease; old != terms && !c.isRemoved.Load() {
		c.lease = terms
		s.countLease(terms, 1)
		s.countLease(old, -1)
	}
}
