package pyexec

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// ErrFenced is returned by Run after KillAll, or after the supervisor has killed everything, until
// Revive is called.
var ErrFenced = errors.New("the pool is fenced: every process was killed; call Revive before new work")

// fenceTimeout is how long the supervisor may take to kill or pause executions. After that the
// supervisor itself is killed, which kills them too. The leader waits three seconds longer than the agent.
const fenceTimeout = 2 * time.Second

// KillAll fences the pool: every execution is killed and reported Lost, and Run fails until Revive
// is called.
func (p *Pool) KillAll() {
	p.mu.Lock()
	if p.supervision.state != stateRunning {
		p.mu.Unlock()
		return
	}
	p.supervision.state = stateFenced
	sup := p.supervision.supervisor
	p.mu.Unlock()
	p.table.markAllLost()
	sup.KillAll()
	p.wg.Go(func() {
		timeout := time.NewTimer(fenceTimeout)
		defer timeout.Stop()
		select {
		case <-sup.Down():
		case <-timeout.C:
			if sup.Busy() {
				sup.Kill()
			}
		}
	})
}

// endLost ends executions that never started. Methods of the pool run it in a goroutine, because
// they must not call back into a host.
func endLost(executions []*execution) {
	for _, x := range executions {
		x.kill(true)
		x.end(protocol.Result{})
	}
}

// Revive returns a fenced pool to service. It starts a new supervisor, so AliveUntil must be called
// again.
func (p *Pool) Revive(ctx context.Context) error {
	p.mu.Lock()
	sup, state := p.supervision.supervisor, p.supervision.state
	p.mu.Unlock()
	if state == stateRunning {
		return nil
	}
	if state != stateFenced {
		return ErrStopped
	}
	sup.Quit()
	select {
	case <-sup.Down():
	case <-ctx.Done():
		sup.Kill()
		return fmt.Errorf("the old supervisor did not exit in time and was killed; try again: %w", ctx.Err())
	}
	// None of the old supervisor's processes is alive. It may still try to send its death report,
	// which would arrive after the node has recovered and be stale by then.
	sup.Kill()
	newSup, err := p.startSupervisor()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervision.state != stateFenced || p.supervision.supervisor != sup {
		revived := p.supervision.state == stateRunning // by another call
		newSup.Quit()
		<-newSup.Exited()
		if revived {
			return nil
		}
		return ErrStopped
	}
	p.useSupervisor(newSup)
	return nil
}

// KillExpired immediately kills executions whose leases have expired, and reports them as Lost.
func (p *Pool) KillExpired(executionIDs []string) { p.expire(executionIDs, false) }

// Expire is like KillExpired, but pauses the running executions whose jobs are pausable. It does not
// wait for the supervisor, which may have done the same already.
func (p *Pool) Expire(executionIDs []string) { p.expire(executionIDs, true) }

func (p *Pool) expire(executionIDs []string, mayPause bool) {
	var queued []*execution
	var pausable []process
	running := map[*execution]*executor{}
	p.mu.Lock()
	sup := p.supervision.supervisor
	for _, id := range executionIDs {
		x := p.table.executions[id]
		if x == nil {
			continue
		}
		e := p.table.running[x]
		if e != nil && mayPause && x.job.Pausable {
			pausable = append(pausable, e.owner().proc)
			continue
		}
		x.fenced.Store(true)
		x.killed.Store(true)
		if p.table.dequeue(x) {
			queued = append(queued, x)
		} else if e != nil {
			running[x] = e
		}
	}
	p.wg.Add(1)
	p.mu.Unlock()
	go func() {
		defer p.wg.Done()
		for _, proc := range pausable {
			proc.Expire()
		}
		for x, e := range running {
			e.stop(x, e.kill)
		}
		endLost(queued)
		if len(pausable)+len(running) > 0 {
			killUnlessResponsive(sup)
		}
	}()
}

// killUnlessResponsive kills a supervisor, along with everything that it has started, unless it acts
// on the earlier requests in time. How long the processes take to exit does not matter.
func killUnlessResponsive(sup *supervisor.Client) {
	synced := sup.Sync()
	// The second wait lets this process read the reply after a stall of its own.
	for _, timeout := range []time.Duration{fenceTimeout, fenceTimeout / 10} {
		select {
		case <-synced:
			return
		case <-sup.Down():
			return
		case <-time.After(timeout):
		}
	}
	sup.Kill()
}
