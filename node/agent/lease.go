package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// RenewEvery is how often an agent renews its lease.
	RenewEvery = time.Second
	// reviveAgain is the pause after the runner could not be brought back.
	reviveAgain = time.Second
)

// lease is the agent's side of the leases (node/RULES.md 4). An execution may live until its lease, less a margin, has passed since the agent sent the
// latest renewal that was answered.
type lease struct {
	seq     uint64
	sent    map[uint64]time.Duration // on the present connection and not answered
	short   time.Duration            // of executions without a longer one; 0 = no contact yet
	contact time.Duration            // when the latest answered renewal was sent
	free    bool                     // leases do not end: this node is the only voter
	fenced  uint64                   // renewals up to this one do not make it free: they were sent before there were others
	// reviving is closed when the runner is back in service after a fence; nil at other times.
	reviving chan struct{}
}

// fenceOf is the part of a lease after which the agent kills, so that everything is dead when the leader stops waiting.
func fenceOf(lease time.Duration) time.Duration { return lease / 10 * 7 }

// until is the end of the short leases, 0 before the first contact and while there is none.
func (l *lease) until() time.Duration {
	if l.short == 0 || l.free {
		return 0
	}
	return l.contact + fenceOf(l.short)
}

// ends is when an execution is killed unless there is contact before.
func (l *lease) ends(e *execution) time.Duration { return l.contact + fenceOf(max(e.lease, l.short)) }

// over tells whether the lease of an execution has run out.
func (l *lease) over(e *execution, now time.Duration) bool { return l.until() > 0 && now >= l.ends(e) }

// renew renews the lease as long as the connection lasts. It cuts a connection on which the leader does not answer.
func (a *Agent) renew(ctx context.Context, s wire.Conn) {
	ticker := time.NewTicker(RenewEvery)
	defer ticker.Stop()
	a.mu.Lock()
	a.lease.sent = map[uint64]time.Duration{}
	a.mu.Unlock()
	for {
		select {
		case <-ticker.C:
		case <-s.Done():
			return
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		if a.lease.sent == nil { // the session was lost, and its lease with it
			a.mu.Unlock()
			return
		}
		now, limit := a.Clock(), min(wire.Stalled, fenceOf(a.lease.short)/2)
		silent := false
		for _, at := range a.lease.sent {
			silent = silent || now-at >= limit
		}
		a.lease.seq++
		seq := a.lease.seq
		a.lease.sent[seq] = now
		a.extendLocked(now)
		a.mu.Unlock()
		if silent {
			a.Log.Debug("the leader does not answer on this stream")
			s.Cut()
			return
		}
		s.Send(&wire.Frame{Renew: &wire.Renew{Seq: seq}})
	}
}

func (a *Agent) renewed(seq uint64, free bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at, ok := a.lease.sent[seq]; ok {
		delete(a.lease.sent, seq)
		a.lease.free = free && seq > a.lease.fenced
		a.confirmLocked(at)
	}
}

// confirmLocked notes a renewal that was sent at the given time and answered now. mu is held.
func (a *Agent) confirmLocked(sent time.Duration) {
	if sent >= a.lease.contact {
		a.lease.contact = sent
		a.Runner.AliveUntil(int64(a.lease.until()))
	}
}

// FenceFrom makes leases end again, counted from the given time. This node was the only voter and is about to propose another.
func (a *Agent) FenceFrom(then time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lease.free, a.lease.fenced = false, a.lease.seq
	a.confirmLocked(max(then, a.lease.contact))
}

// extendAfter is how long an execution runs before it asks for the longer lease that it may be entitled to.
const extendAfter = 5 * time.Second

// extendLocked asks for longer leases. An execution has a longer one only after the answer of the leader, which must not wait for a shorter time than
// the agent. mu is held.
func (a *Agent) extendLocked(now time.Duration) {
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		if e := a.executions[id]; !e.extended && !e.ended && now-e.accepted >= extendAfter {
			e.extended = true
			a.askLocked(&scheduler.ExtendLease{Session: a.session, Execution: id}, e.extend)
		}
	}
}

func (e *execution) extend(reply scheduler.Reply) {
	a := e.a
	a.mu.Lock()
	defer a.mu.Unlock()
	if lease := wire.Millis(reply.Answer.Lease); reply.Err == nil && lease > a.lease.short && !e.ended && !e.void {
		e.lease = lease
		a.Runner.Extend(e.id, fenceOf(lease)-fenceOf(a.lease.short))
	}
}

// reviveLocked brings the runner back into service. Executions that are to be started wait for it. mu is held.
func (a *Agent) reviveLocked() {
	done := make(chan struct{})
	a.lease.reviving = done
	a.wg.Go(func() {
		defer close(done)
		_ = a.revive(a.Ctx) // fails only when the agent is being stopped
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.lease.reviving == done {
			a.lease.reviving = nil
		}
		a.Runner.AliveUntil(int64(a.lease.until()))
	})
}

// revive tries until the runner is back.
func (a *Agent) revive(ctx context.Context) error {
	if a.Announce != nil {
		a.Announce() // the next supervisor makes statements about the new session
	}
	for {
		err := a.Runner.Revive(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		a.Log.Error("nothing can be run here, the next try follows", "error", err)
		select {
		case <-time.After(reviveAgain):
		case <-ctx.Done():
		}
	}
}

// refused is called when the runner takes no executions. Its supervisor has died, and all processes with it.
func (a *Agent) refused() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lease.reviving == nil {
		a.reviveLocked()
	}
}

// leaseTick is how often an agent that is not idle looks at its leases. A timer could not tell it when the next one ends, because timers
// stand still while the machine sleeps.
const leaseTick = 50 * time.Millisecond

// untilBusy waits until the agent has an execution, or a request that is not answered. It returns false if ctx ended first.
func (a *Agent) untilBusy(ctx context.Context) bool {
	for {
		a.mu.Lock()
		busy := len(a.executions)+len(a.asks) > 0
		a.mu.Unlock()
		if busy {
			return true
		}
		select {
		case <-a.busy:
		case <-ctx.Done():
			return false
		}
	}
}

// stir wakes untilBusy.
func (a *Agent) stir() {
	select {
	case a.busy <- struct{}{}:
	default:
	}
}

// watchLeases kills executions whose leases run out. The supervisor does the same if this process hangs.
func (a *Agent) watchLeases(ctx context.Context) {
	for a.untilBusy(ctx) && clock.Pause(ctx, leaseTick) {
		a.mu.Lock()
		var over []string
		a.keepLocked(a.Clock())
		if now, until := a.Clock(), a.lease.until(); until > 0 && now >= until {
			for _, e := range a.executions {
				if !e.overdue && !e.ended && a.lease.over(e, now) {
					e.overdue = true
					over = append(over, e.id)
				}
			}
		}
		a.mu.Unlock()
		if len(over) > 0 {
			a.Log.Warn("no contact with a quorum for too long: executions are killed whose leases have run out", "executions", len(over))
			a.Runner.Lose(over)
		}
	}
}

// fenced ends a lost session: everything of it is killed, then a new one begins.
func (a *Agent) fenced(ctx context.Context, reason string) error {
	a.mu.Lock()
	if !a.draining {
		a.Log.Warn("session lost", "session", a.session, "reason", reason)
	}
	for _, e := range a.executions {
		e.void = true // its further reports do not count
		e.cancel()    // and values on their way are not needed
		a.forgetLocked(e)
	}
	for id, q := range a.asks {
		if q.kept {
			a.Results.drop(a.session, id)
		}
	}
	a.asks = map[uint64]*ask{}
	a.mu.Unlock()
	a.Runner.KillAll()
	// A new session is also the statement that nothing of the old one is alive (node/RULES.md 6).
	if !a.waitIdle(ctx) {
		return ctx.Err()
	}
	a.mu.Lock()
	leaving, gone, resumed := a.draining, a.gone, a.resumed
	a.reset()
	a.mu.Unlock()
	if leaving { // the session was given back: no other one is wanted for now
		close(gone)
		select {
		case <-resumed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return a.revive(ctx)
}

// refusedPause is how long an agent waits before it asks again for a session that was refused.
const refusedPause = 2 * time.Second

var errSessionRefused = errors.New("the leader refused the session")

// refusedSession logs once why nothing is served here.
func (a *Agent) refusedSession(reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unwanted != reason {
		a.Log.Warn("nothing is served here for now", "reason", reason)
	}
	a.unwanted = reason
}
