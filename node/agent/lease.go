package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
)

const (
	// RenewInterval is how often an agent renews its lease.
	RenewInterval = time.Second
	// reviveRetryDelay is the delay after a failed attempt to revive the runner.
	reviveRetryDelay = time.Second
)

// lease holds the agent's lease state (node/RULES.md 4). An execution may keep running for its
// lease duration, minus a margin, measured from when the agent sent the latest acknowledged
// renewal.
type lease struct {
	seq         uint64
	sent        map[uint64]time.Duration // unacknowledged renewals on the current connection
	short       time.Duration            // lease of executions without an extended lease; 0 = no contact yet
	lastContact time.Duration            // when the latest acknowledged renewal was sent
	soleVoter   bool                     // leases do not expire: this node is the only voter
	fencedSeq   uint64                   // renewals up to this one predate other voters and cannot set soleVoter
	outage      time.Duration            // the latest gap between contacts that was longer than a short lease allows
	confirming  bool                     // the leader is being asked about paused executions
	// reviving is closed when the runner is back in service after a fence; nil at other times.
	reviving chan struct{}
}

// fenceAfter returns the portion of a lease after which the agent pauses or kills its executions, so
// that no process runs by the time the leader stops waiting.
func fenceAfter(lease time.Duration) time.Duration { return lease / 10 * 7 }

// shortExpiry returns when the short leases expire, or 0 before the first contact and while leases
// do not expire.
func (l *lease) shortExpiry() time.Duration {
	if l.short == 0 || l.soleVoter {
		return 0
	}
	return l.lastContact + fenceAfter(l.short)
}

// expiry returns when an execution will be paused or killed unless another renewal is acknowledged first.
func (l *lease) expiry(e *execution) time.Duration {
	return l.lastContact + fenceAfter(max(e.lease.duration, l.short))
}

// expired reports whether an execution's lease has expired.
func (l *lease) expired(e *execution, now time.Duration) bool {
	return l.shortExpiry() > 0 && now >= l.expiry(e)
}

// renew renews the lease for as long as the connection lasts. It closes the connection if the
// leader does not respond.
func (a *Agent) renew(ctx context.Context, conn wire.Conn) {
	ticker := time.NewTicker(RenewInterval)
	defer ticker.Stop()
	a.mu.Lock()
	a.lease.sent = map[uint64]time.Duration{}
	a.mu.Unlock()
	memory := memoryReporter{a: a}
	for {
		select {
		case <-ticker.C:
		case <-conn.Done():
			return
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		if a.lease.sent == nil { // the session was lost, and its lease with it
			a.mu.Unlock()
			return
		}
		now, limit := a.Clock(), min(wire.StallTimeout, fenceAfter(a.lease.short)/2)
		stalled := false
		for _, sentAt := range a.lease.sent {
			stalled = stalled || now-sentAt >= limit
		}
		a.lease.seq++
		seq := a.lease.seq
		a.lease.sent[seq] = now
		a.extendLocked(now)
		a.mu.Unlock()
		if stalled {
			a.Log.Debug("the leader is not responding on this connection")
			conn.Close()
			return
		}
		renewal := &wire.Renew{Seq: seq, Memory: memory.next(), UnderPressure: a.underPressure.Load()}
		if a.WorkerReport != nil {
			renewal.Worker = a.WorkerReport()
		}
		conn.Send(&wire.Frame{Renew: renewal})
	}
}

func (a *Agent) handleRenewed(seq uint64, soleVoter bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if sentAt, ok := a.lease.sent[seq]; ok {
		delete(a.lease.sent, seq)
		a.lease.soleVoter = soleVoter && seq > a.lease.fencedSeq
		a.confirmLocked(sentAt)
	}
}

// confirmLocked records that a renewal sent at the given time has been acknowledged. The caller
// must hold mu.
func (a *Agent) confirmLocked(sent time.Duration) {
	if gap := sent - a.lease.lastContact; gap >= 0 {
		if gap >= fenceAfter(a.lease.short) {
			a.lease.outage = gap
		}
		a.lease.lastContact, a.lastContact = sent, sent
		a.Runner.AliveUntil(int64(a.lease.shortExpiry()))
	}
}

// FenceFrom makes leases expire again, measured from the given time. It is called when this node
// was the only voter and is about to propose another.
func (a *Agent) FenceFrom(from time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lease.soleVoter, a.lease.fencedSeq = false, a.lease.seq
	a.confirmLocked(max(from, a.lease.lastContact))
}

// extendAfter is how long an execution runs before it requests the extended lease that it may be
// entitled to.
const extendAfter = 5 * time.Second

// extendLocked requests extended leases. An extension applies only after the leader's response,
// because the leader must not wait for less time than the agent. The caller must hold mu.
func (a *Agent) extendLocked(now time.Duration) {
	delay := extendAfter
	if a.MinLease > 0 {
		delay = RenewInterval
	}
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		e := a.executions[id]
		switch age := now - e.acceptedAt; {
		case e.status.ended || age < RenewInterval:
		case !e.lease.needsLockLease && (age >= pyexec.LockLease || e.once.isIrreplaceable()) && e.lease.mayBeKilledForLocks():
			e.lease.needsLockLease = true // a restart now costs more than the wait
			e.lease.requestLeaseLocked(e.lease.extend)
		case !e.lease.extended && age >= delay:
			e.lease.requestLeaseLocked(e.lease.extend)
		}
	}
}

// reviveLocked brings the runner back into service. Executions that are about to start wait for it.
// The caller must hold mu.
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
		a.Runner.AliveUntil(int64(a.lease.shortExpiry()))
	})
}

// revive retries until the runner is back in service.
func (a *Agent) revive(ctx context.Context) error {
	if a.Announce != nil {
		a.Announce() // the next supervisor's notifications must name the new session
	}
	for {
		err := a.Runner.Revive(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		a.Log.Error("cannot run executions on this node; retrying", "error", err)
		select {
		case <-time.After(reviveRetryDelay):
		case <-ctx.Done():
		}
	}
}

// runnerFenced is called when the runner refuses executions because its supervisor, and therefore
// all of its processes, have died.
func (a *Agent) runnerFenced() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lease.reviving == nil {
		a.reviveLocked()
	}
}

// leaseTick is how often a busy agent checks its leases. A timer for the next expiry would not
// work, because timers stop while the machine is suspended.
const leaseTick = 50 * time.Millisecond

// waitBusy waits until the agent has an execution or a pending request. It returns false if ctx is
// done first.
func (a *Agent) waitBusy(ctx context.Context) bool {
	for {
		a.mu.Lock()
		busy := len(a.executions)+len(a.requests) > 0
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

// signalBusy wakes waitBusy.
func (a *Agent) signalBusy() {
	select {
	case a.busy <- struct{}{}:
	default:
	}
}

// watchLeases pauses or kills executions whose leases expire, and resumes them. The supervisor
// enforces the expiry too, in case this process hangs.
func (a *Agent) watchLeases(ctx context.Context) {
	for a.waitBusy(ctx) && clock.Sleep(ctx, leaseTick) {
		a.mu.Lock()
		var expired, interrupted []*execution
		a.persistResultsLocked(a.Clock())
		if now, until := a.Clock(), a.lease.shortExpiry(); until > 0 && now >= until {
			for _, e := range a.executions {
				if expiry := a.lease.expiry(e); e.lease.expiredAt != expiry && !e.status.ended && now >= expiry {
					e.lease.expiredAt = expiry
					expired = append(expired, e)
					if !e.status.suspending && !e.status.reported { // otherwise its function has nothing left to do
						interrupted = append(interrupted, e)
					}
				}
			}
		}
		a.mu.Unlock()
		if len(expired) > 0 {
			a.Log.Warn("no contact with a quorum for too long: pausing or killing executions whose leases have expired", "executions", len(expired))
			a.Runner.Expire(idsOf(expired))
			a.wg.Go(func() { a.logExpiry(interrupted) })
		}
		a.confirmPaused()
	}
}

// handleFenced ends a lost session: it kills all its executions and then starts a new session.
func (a *Agent) handleFenced(ctx context.Context, reason string) error {
	a.mu.Lock()
	if !a.draining {
		a.Log.Warn("session lost", "session", a.session, "reason", reason)
	}
	for _, e := range a.executions {
		e.status.sessionLost = true // its further reports are ignored
		e.cancel()                  // values in transfer are no longer needed
		a.removeIfDoneLocked(e)
	}
	a.dropRequestsLocked()
	a.mu.Unlock()
	a.Runner.KillAll()
	// Opening a new session also asserts that no process of the old one is alive (node/RULES.md 6).
	if !a.waitIdle(ctx) {
		return ctx.Err()
	}
	a.mu.Lock()
	draining, sessionLost, resumed := a.draining, a.sessionLost, a.resumed
	a.reset()
	a.mu.Unlock()
	if draining { // the session was released, so do not open another yet
		close(sessionLost)
		select {
		case <-resumed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return a.revive(ctx)
}

// refusedRetryDelay is how long an agent waits before it requests a refused session again.
const refusedRetryDelay = 2 * time.Second

var errSessionRefused = errors.New("the leader refused the session")

// logRefusal logs why the session was refused, unless the reason is unchanged.
func (a *Agent) logRefusal(reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refusalReason != reason {
		a.Log.Warn("this agent is not currently accepting work", "reason", reason)
	}
	a.refusalReason = reason
}
