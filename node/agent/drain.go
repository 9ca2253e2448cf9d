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
	"github.com/coflux-mesh/coflux/scheduler"
)

// drainTick is how often a drain looks for executions that can go on elsewhere. Every sayEvery ticks, it logs what it waits for.
const (
	drainTick = time.Second
	sayEvery  = 10
	// leaderPatience is how long a node that stops waits for a leader, counted from the last contact with one. An election takes a second
	// or two.
	leaderPatience = 5 * time.Second
)

// ErrStays ends a drain because the agent is to go on.
var ErrStays = errors.New("the removal of this node was cancelled")

func stays(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrStays) }

// Resume takes work again after a drain that ended with ErrStays, or that has given the session back. It does nothing if the node stops.
func (a *Agent) Resume() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.draining || a.stopping {
		return
	}
	a.draining, a.drained, a.ending = false, 0, false
	if !a.fresh {
		a.askLocked(&scheduler.UpdateSession{Session: a.session, Targets: a.targets}, nil)
	}
	close(a.resumed)
	a.gone, a.resumed = make(chan struct{}), make(chan struct{})
}

// Drain waits until nothing runs or ctx ends. Then it kills what still runs, and gives the session back. The leader assigns only what the running
// executions wait for and no other node can run. Durable executions that only wait go on elsewhere at once.
//
// A node that stops does not wait for a leader for long. Without one, it waits only for executions that still compute, because the others cannot end.
// Results that were not delivered stay on disk for its next start.
func (a *Agent) Drain(ctx context.Context, stops bool) {
	told := make(chan struct{})
	a.mu.Lock()
	a.draining, a.stopping = true, a.stopping || stops
	a.askLocked(&scheduler.UpdateSession{Session: a.session, Targets: a.targets, Draining: true}, func(scheduler.Reply) {
		a.mu.Lock()
		a.drained = a.Clock()
		a.mu.Unlock()
		close(told)
	})
	connected, gone := a.conn != nil, a.gone
	a.mu.Unlock()
	if connected { // earlier assignments arrive before this answer
		short, cancel := context.WithTimeout(ctx, 3*time.Second)
		a.hear(short, told, gone)
		cancel()
	}
	looking, stop := context.WithCancel(ctx)
	a.wg.Go(func() {
		defer stop()
		a.clear(looking)
	})
	if !a.waitIdle(looking) && !stays(ctx) {
		a.mu.Lock()
		a.ending = true
		a.mu.Unlock()
		a.Runner.KillAll()
	}
	stop()
	defer a.keepResults()
	short, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if !a.leaderless() {
		a.waitIdle(short)
	}
	left := make(chan struct{})
	a.mu.Lock()
	if stays(ctx) { // checked under the lock, which Resume needs
		a.mu.Unlock()
		return
	}
	a.askLocked(&scheduler.LoseSession{Session: a.session, Reason: "node " + a.Open.NodeName + " was stopped"},
		func(scheduler.Reply) { close(left) })
	connected = a.conn != nil
	a.mu.Unlock()
	if connected {
		a.hear(short, left, gone) // the leader may be quicker to say that the session is gone
	}
}

// hear waits until the leader has answered, the session is gone or ctx ends. If all other nodes have stopped, there is no leader, and it does not wait.
func (a *Agent) hear(ctx context.Context, answer, gone <-chan struct{}) {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-answer:
			return
		case <-gone:
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		a.mu.Lock()
		parted := a.conn == nil
		a.mu.Unlock()
		if parted && a.Deserted != nil && a.Deserted() {
			return
		}
	}
}

// leaderless tells whether the node stops and no leader has answered for a while.
func (a *Agent) leaderless() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stopping && a.Clock()-a.lease.contact >= leaderPatience
}

// keepResults writes the results to disk that no leader has taken.
func (a *Agent) keepResults() {
	if a.Results == nil {
		return
	}
	a.mu.Lock()
	a.keepLocked(a.Clock() + 2*keepAfter)
	a.mu.Unlock()
	a.Results.settle()
}

// clear moves executions that can go on elsewhere, and logs what the drain waits for, until ctx ends or only a leader could end the rest.
func (a *Agent) clear(ctx context.Context) {
	ticker := time.NewTicker(drainTick)
	defer ticker.Stop()
	for n := 0; ; n++ {
		a.mu.Lock()
		left, stuck, computing := a.moveLocked()
		a.mu.Unlock()
		if !computing && a.leaderless() {
			if all := append(left, stuck...); len(all) > 0 {
				a.Log.Warn("no leader can be reached, so the node stops without waiting for these executions; results that were not delivered are kept for its next start",
					"executions", strings.Join(all, "; "))
			}
			return
		}
		if n > 0 { // at first they are only on their way
			left = append(left, stuck...)
		}
		if len(left) > 0 && n%sayEvery == 0 {
			until := "they end"
			if deadline, ok := ctx.Deadline(); ok {
				until = deadline.Format(time.TimeOnly)
			}
			a.Log.Info("the node stops when these executions have ended; a second signal ends them at once", "executions", strings.Join(left, "; "),
				"waiting-until", until)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// moveLocked suspends the durable executions that only wait, for a person, a time or other executions: their next attempts
// begin on other nodes and find the calls that these have made. It describes those that wait for the leader's answer (stuck) and
// the others (left), and tells whether any of these can end without a leader. mu is held.
func (a *Agent) moveLocked() (left, stuck []string, computing bool) {
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		e := a.executions[id]
		switch {
		case e.ended:
			stuck = append(stuck, e.describeLocked()+" has ended, and the leader has not taken its result yet")
		case e.moving:
			stuck = append(stuck, e.describeLocked()+" and is to go on elsewhere")
		case e.unreadLocked():
			e.moving = true
			stuck = append(stuck, e.describeLocked()+", which nobody reads, and is ended")
			go a.abort(id)
		case e.movableLocked():
			e.moving = true
			stuck = append(stuck, e.describeLocked()+" and is to go on elsewhere")
			var leave scheduler.Request = &scheduler.Suspend{Execution: id, Replays: true}
			if len(e.sameNode) > 0 { // the next attempt calls these again, as after a loss, because their files stay here
				leave = &scheduler.ReportResult{Execution: id, Result: state.Result{Type: state.ResultAbandoned, Reason: "node " + a.Open.NodeName + " was stopped"}}
			}
			e.askLocked(leave, func(r scheduler.Reply) {
				if r.Err == nil {
					a.abort(id)
					return
				}
				a.mu.Lock()
				defer a.mu.Unlock()
				e.moving = false
			})
		default:
			left = append(left, e.describeLocked())
			computing = computing || !e.blockedLocked() && e.calls == 0
		}
	}
	return left, stuck, computing
}

// movableLocked tells whether another node can continue the execution, which only waits. With open streams, another attempt would write their items again.
// What was assigned during the drain can run nowhere else, and neither can its calls with same_node=True. mu is held.
func (e *execution) movableLocked() bool {
	if !e.assign.StepDurable || !e.blockedLocked() || len(e.writes) > 0 || e.a.drained > 0 && e.accepted >= e.a.drained {
		return false
	}
	for _, q := range e.selects {
		if q.request.Pinned || slices.ContainsFunc(q.handles, func(id string) bool { return e.sameNode[id] }) {
			return false
		}
	}
	return true
}

// describeLocked says which execution it is and what it waits for. mu is held.
func (e *execution) describeLocked() string {
	text := fmt.Sprintf("%s (%s/%s)", e.id, e.assign.Module, e.assign.Target)
	if e.reported && !e.ended && slices.ContainsFunc(e.writes, func(w *writing) bool { return !w.over }) {
		return text + " still hands over items of a stream"
	}
	if e.reported && !e.ended {
		return text + " has its result, but its threads or exit handlers still work"
	}
	handles := map[string]bool{}
	for _, q := range e.selects {
		for _, h := range q.handles {
			handles[h] = true
		}
	}
	var awaited []string
	for _, h := range slices.Sorted(maps.Keys(handles)) {
		if _, input := state.ParseInputID(h); input {
			h = "an answer to input " + h
		}
		awaited = append(awaited, h)
	}
	if more := len(awaited) - 3; more > 0 {
		awaited = append(awaited[:3], fmt.Sprintf("%d more", more))
	}
	if len(awaited) > 0 {
		text += " waits for " + strings.Join(awaited, ", ")
	}
	return text
}

// waitIdle waits until no execution is held; false when ctx ended first.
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

// Holds gives the number of executions that the agent has.
func (a *Agent) Holds() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.executions)
}
