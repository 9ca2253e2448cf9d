package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// drainTick is how often a drain checks for executions that can continue elsewhere. Every
// drainLogTicks ticks, it logs what it is waiting for.
const (
	drainTick     = time.Second
	drainLogTicks = 10
	// leaderTimeout is how long a stopping node waits for a leader, measured from the last contact
	// with one. An election takes a second or two.
	leaderTimeout = 5 * time.Second
)

// ErrRemovalCancelled cancels a drain because the agent should keep running.
var ErrRemovalCancelled = errors.New("the removal of this node was cancelled")

func removalCancelled(ctx context.Context) bool {
	return errors.Is(context.Cause(ctx), ErrRemovalCancelled)
}

// Resume makes the agent take work again after a drain that ended with ErrRemovalCancelled or that
// released the session. It does nothing if the node is stopping.
func (a *Agent) Resume() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.draining || a.stopping {
		return
	}
	a.draining, a.drainAckedAt, a.drainKilled = false, 0, false
	if !a.fresh {
		a.declareLocked(func(core.Reply) {})
	}
	close(a.resumed)
	a.sessionLost, a.resumed = make(chan struct{}), make(chan struct{})
}

// Drain waits until no execution is running or ctx is done, then kills the remaining executions and
// releases the session. During a drain, the leader assigns only work that the running executions
// wait for and that no other node can run. Durable executions that are only waiting move to other
// nodes immediately.
//
// A stopping node does not wait long for a leader. Without one, it waits only for executions that
// are still computing, because the others cannot finish. Undelivered results stay on disk for the
// next start.
func (a *Agent) Drain(ctx context.Context, stopping bool) {
	acked := make(chan struct{})
	a.mu.Lock()
	if a.draining = true; stopping && !a.stopping {
		a.stopping = true
		close(a.stopped)
	}
	a.declareLocked(func(core.Reply) {
		a.mu.Lock()
		a.drainAckedAt = a.Clock()
		a.mu.Unlock()
		close(acked)
	})
	connected, sessionLost := a.conn != nil, a.sessionLost
	a.mu.Unlock()
	drainCtx, stop := context.WithCancel(ctx)
	if stopping {
		a.wg.Go(func() { a.handOver(drainCtx) })
	}
	if connected { // earlier assignments arrive before this response
		ackCtx, cancel := context.WithTimeout(ctx, 3*time.Second)
		a.awaitResponse(ackCtx, acked, sessionLost)
		cancel()
	}
	a.wg.Go(func() {
		defer stop()
		a.evacuate(drainCtx)
	})
	if !a.waitIdle(drainCtx) && !removalCancelled(ctx) {
		a.mu.Lock()
		a.drainKilled = true
		a.mu.Unlock()
		a.Runner.KillAll()
	}
	stop()
	defer a.persistResults()
	if a.OnDrained != nil {
		a.OnDrained()
	}
	releaseCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if !a.leaderless() {
		a.waitIdle(releaseCtx)
	}
	a.logUndelivered()
	released := make(chan struct{})
	a.mu.Lock()
	if removalCancelled(ctx) { // checked under the lock, which Resume needs
		a.mu.Unlock()
		return
	}
	a.sendRequestLocked(&sessions.LoseSession{Session: a.session, Reason: a.stopReasonLocked()},
		func(core.Reply) { close(released) })
	connected = a.conn != nil
	a.mu.Unlock()
	if connected {
		a.awaitResponse(releaseCtx, released, sessionLost) // the leader may report the session lost before it responds
	}
}

// kind returns what users call the agent's process.
func (c *Config) kind() string {
	if strings.HasPrefix(c.Open.Node, core.WorkerPrefix) {
		return "worker"
	}
	return "node"
}

// SetStopCause sets why the agent stops, as the end of a sentence such as "reached its time limit".
func (a *Agent) SetStopCause(cause string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopCause = cause
}

func (a *Agent) stopReasonLocked() string {
	return a.kind() + " " + a.Open.NodeName + " " + a.stopCause
}

// signalSkew is how much later than an execution the agent's own process may handle a SIGTERM that
// was sent to all processes.
const signalSkew = time.Second

// stopReasonAfterSignal returns why the agent stops if it does so within signalSkew, or "".
func (a *Agent) stopReasonAfterSignal() string {
	select {
	case <-a.stopped:
	case <-time.After(signalSkew):
		return ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stopReasonLocked()
}

// awaitResponse waits until the leader responds, the session is lost or ctx is done. It does not
// wait if all other nodes have stopped, because then there is no leader.
func (a *Agent) awaitResponse(ctx context.Context, response, sessionLost <-chan struct{}) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-response:
			return
		case <-sessionLost:
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		a.mu.Lock()
		offline := a.conn == nil
		a.mu.Unlock()
		if offline && a.NoLeaderPossible != nil && a.NoLeaderPossible() {
			return
		}
	}
}

// leaderless reports whether the node is stopping and no leader has responded for leaderTimeout. A
// worker with a longer lease waits that long, because it cannot keep undelivered checkpoints.
func (a *Agent) leaderless() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stopping && a.Clock()-a.lease.lastContact >= max(leaderTimeout, fenceAfter(a.MinLease))
}

// persistResults writes to disk the results that no leader has accepted.
func (a *Agent) persistResults() {
	if a.Results == nil {
		return
	}
	a.mu.Lock()
	a.persistResultsLocked(a.Clock() + 2*persistAfter)
	a.mu.Unlock()
	a.Results.flush()
}

// evacuate moves executions that can continue elsewhere and logs what the drain is waiting for,
// until ctx is done or the remaining executions cannot finish without a leader.
func (a *Agent) evacuate(ctx context.Context) {
	ticker := time.NewTicker(drainTick)
	defer ticker.Stop()
	for n := 0; ; n++ {
		paused := a.Runner.Paused()
		a.mu.Lock()
		running, stuck, computing := a.moveLocked(paused)
		a.mu.Unlock()
		if !computing && a.leaderless() {
			if all := append(running, stuck...); len(all) > 0 {
				message := "no leader is reachable, so the " + a.kind() + " is stopping without waiting for these executions"
				if a.Results != nil {
					message += "; undelivered results are kept for its next start"
				}
				a.Log.Warn(message,
					"executions", strings.Join(all, "; "))
			}
			return
		}
		if n > 0 { // on the first pass, their requests are merely in flight
			running = append(running, stuck...)
		}
		if len(running) > 0 && n%drainLogTicks == 0 {
			until := "they finish"
			if deadline, ok := ctx.Deadline(); ok {
				until = deadline.Format(time.TimeOnly)
			}
			a.Log.Info("the "+a.kind()+" will stop when these executions finish; a second signal kills them immediately", "executions", strings.Join(running, "; "),
				"waiting-until", until)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// moveLocked suspends the durable executions that are only waiting, for a user, a timer or other
// executions. Their next attempts start on other nodes and reuse the calls already made. It returns
// descriptions of the executions that await the leader's response (stuck) and of the others
// (running), and reports whether any running execution can finish without a leader. The caller must
// hold mu.
func (a *Agent) moveLocked(paused []string) (running, stuck []string, computing bool) {
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		e := a.executions[id]
		switch {
		case e.status.ended:
			stuck = append(stuck, e.describeLocked()+" has finished, but the leader has not accepted its result yet")
		case e.status.migrating:
			stuck = append(stuck, e.describeLocked()+" and will continue on another node")
		case slices.Contains(paused, id):
			stuck = append(stuck, e.describeLocked()+", but is paused until a leader confirms it")
		case e.writers.unreadLocked():
			e.status.migrating = true
			stuck = append(stuck, e.describeLocked()+", but the stream has no readers, so the execution is being stopped")
			go a.abort(id)
		case e.movableLocked():
			e.status.migrating = true
			stuck = append(stuck, e.describeLocked()+" and will continue on another node")
			var moveRequest core.Request = &executions.Suspend{Execution: id, Replays: true}
			if len(e.submitter.sameNode) > 0 { // the files of same-node calls stay here, so the next attempt repeats the calls, as after a loss
				moveRequest = &executions.ReportResult{Execution: id, Result: state.Result{Type: state.ResultAbandoned, Reason: a.stopReasonLocked()}}
			}
			e.outbox.sendRequestLocked(moveRequest, func(r core.Reply) {
				if r.Err == nil {
					a.abort(id)
					return
				}
				a.mu.Lock()
				defer a.mu.Unlock()
				e.status.migrating = false
			})
		default:
			running = append(running, e.describeLocked())
			computing = computing || (!e.waits.blockedLocked() && e.outbox.pendingCalls == 0)
		}
	}
	return running, stuck, computing
}

// movableLocked reports whether the execution is only waiting and can continue on another node. If
// it has open streams, another attempt would write their items again. An execution assigned during
// the drain can run nowhere else, and neither can calls with same_node=True. The caller must hold
// mu.
func (e *execution) movableLocked() bool {
	if !e.assign.StepDurable || e.status.aborted || e.status.timedOut || !e.waits.blockedLocked() || len(e.writers.writes) > 0 || e.a.drainAckedAt > 0 && e.acceptedAt >= e.a.drainAckedAt {
		return false
	}
	if e.inline.isRunningInlineLocked() {
		return false
	}
	for _, q := range e.waits.selects {
		if q.request.Pinned || slices.ContainsFunc(q.handles, func(id string) bool { return e.submitter.sameNode[id] }) {
			return false
		}
	}
	return true
}

// describeLocked describes the execution and what it is waiting for. The caller must hold mu.
func (e *execution) describeLocked() string {
	text := fmt.Sprintf("%s (%s/%s)", e.id, e.assign.Module, e.assign.Target)
	if e.status.reported && !e.status.ended && slices.ContainsFunc(e.writers.writes, func(w *streamWriter) bool { return !w.closed }) {
		return text + " is still writing items to a stream"
	}
	if e.status.reported && !e.status.ended {
		return text + " has its result, but its threads or exit handlers are still running"
	}
	handles := map[string]bool{}
	for _, q := range e.waits.selects {
		for _, h := range q.handles {
			handles[h] = true
		}
	}
	var awaited []string
	for _, h := range slices.Sorted(maps.Keys(handles)) {
		if key, isEvent := e.operations.eventKeys[h]; isEvent {
			h = fmt.Sprintf("the event %q", key)
		} else if _, isInput := state.ParseInputID(h); isInput {
			h = "an answer to input " + h
		} else if state.IsLockHandle(h) {
			h = "a State lock"
		}
		awaited = append(awaited, h)
	}
	if more := len(awaited) - 3; more > 0 {
		awaited = append(awaited[:3], fmt.Sprintf("%d more", more))
	}
	if len(awaited) > 0 {
		text += " is waiting for " + strings.Join(awaited, ", ")
	}
	return text
}

// waitIdle waits until the agent has no executions. It returns false if ctx is done first.
func (a *Agent) waitIdle(ctx context.Context) bool {
	for {
		a.mu.Lock()
		if len(a.executions) == 0 {
			a.mu.Unlock()
			return true
		}
		if a.idle == nil {
			a.idle = make(chan struct{})
		}
		idle := a.idle
		a.mu.Unlock()
		select {
		case <-idle:
		case <-ctx.Done():
			return false
		}
	}
}

// NumExecutions returns the number of executions that the agent holds.
func (a *Agent) NumExecutions() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.executions)
}
