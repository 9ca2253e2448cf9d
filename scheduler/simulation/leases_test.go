package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// simLeases makes agents request longer leases, become unreachable until their short leases expire,
// and reconnect.
type simLeases struct {
	*sim
	rng *rand.Rand
	// lastMessageAge is the time since the last contact, by session. revoking counts the session's
	// leases that the leader is revoking; the agent may not reconnect until they are revoked.
	lastMessageAge map[string]int64
	revoking       map[string]int
}

func newSimLeases(s *sim, seed uint64) *simLeases {
	return &simLeases{sim: s, rng: rand.New(rand.NewPCG(seed, 5)), lastMessageAge: map[string]int64{}, revoking: map[string]int{}}
}

func (l *simLeases) act() {
	if l.faultsDisabled {
		return
	}
	a := l.agents[l.rng.IntN(len(l.agents))]
	switch n := l.rng.IntN(100); {
	case !a.reconciled:
	case n < 8:
		l.partition(a)
	case n < 40:
		for _, id := range slices.Sorted(maps.Keys(a.procs)) {
			if l.rng.IntN(2) == 0 {
				a.sendOnStream(&sessions.ExtendLease{Session: a.session, Execution: id}, func(core.Reply) {})
			}
		}
	}
}

// partition disconnects an agent for the duration of a short lease. Its fence kills the executions
// that have no extended lease, and the leader abandons some of them.
func (l *simLeases) partition(a *simAgent) {
	l.tracef("%s is unreachable for %d ms", a.node, query.ShortLease)
	a.disconnect()
	a.reconnectDelay = 2 + l.rng.IntN(6)
	l.lastMessageAge[a.session] = query.ShortLease
	for _, id := range slices.Sorted(maps.Keys(a.procs)) {
		if execution(l.view(), id).Lease <= 0 {
			delete(a.procs, id)
		}
	}
	session := a.session
	l.inbox = append(l.inbox, pendingRequest{&sessions.RecordContact{Session: session, Silent: query.ShortLease}, nil})
	for e := range l.view().Leased(session) {
		if e.Lease <= 0 && l.rng.IntN(4) > 0 {
			l.revoking[session]++
			l.inbox = append(l.inbox, pendingRequest{&sessions.EndLease{Session: session, Execution: e.ID().String(), Reason: "silence"},
				func(core.Reply) { l.revoking[session]-- }})
		}
	}
}

// leaderChanged resets the state: a new leader restarts the heartbeat timeouts, and discards the
// previous leader's pending lease expirations.
func (l *simLeases) leaderChanged() {
	clear(l.lastMessageAge)
	clear(l.revoking)
}

// readmit lets a session reconnect, unless some of its leases are being revoked.
func (l *simLeases) readmit(a *simAgent) bool {
	if l.revoking[a.session] > 0 {
		return false
	}
	if l.lastMessageAge[a.session] > 0 {
		l.inbox = append(l.inbox, pendingRequest{&sessions.RecordContact{Session: a.session}, nil})
		delete(l.lastMessageAge, a.session)
	}
	return true
}

// releaseLease is called when the agent observes the exit of an execution whose result the leader
// already has.
func (a *simAgent) releaseLease(id string) {
	if e := execution(a.view(), id); e != nil && e.Lease > 0 && e.Result != nil && e.Session == a.session {
		a.inbox = append(a.inbox, pendingRequest{&sessions.EndLease{Session: a.session, Execution: id}, nil})
	}
}

// checkNoOverlap fails if an earlier attempt of a step is alive on an agent whose session has not
// been lost. A lost session may have been opened again since.
func (s *sim) checkNoOverlap(id string) {
	e := execution(s.view(), id)
	for _, a := range s.agents {
		for other := range a.procs {
			otherExec := execution(s.view(), other)
			if row := s.view().Session(a.session); otherExec != nil && row != nil && row.State != state.SessionLost && !a.frozen && !s.oracle.execs[other].sessionLost &&
				otherExec.ID().StepID() == e.ID().StepID() && otherExec.Attempt < e.Attempt && otherExec.Workspace == e.Workspace {
				s.failf("%s started while %s is alive on %s", id, other, a.node)
			}
		}
	}
}

// recordLeaseEnd records the end of a lease.
func (o *oracle) recordLeaseEnd(e *oracleExec, reason string, now int64) {
	if e.markedCancelled {
		e.result = "cancelled"
		return
	}
	result := &state.Result{Type: state.ResultAbandoned, Reason: reason}
	e.result, e.endedAt, e.sessionLost = resultText(result), now, true
	if !o.recordLoss(e, result, now) {
		o.recordFailure(e, result, now)
	}
}

// checkLeaseReply checks and records requests about leases.
func (o *oracle) checkLeaseReply(r core.Request, reply core.Reply, now int64) (handled bool, err error) {
	switch r := r.(type) {
	case *sessions.ExtendLease:
		e, code := o.authorize(r.Session, r.Execution)
		if err := expectRefusal(reply, code); err != nil || code != "" {
			return true, err
		}
		e.longLease = e.once || !e.durable && !o.hasRetriesLeft(e) // nothing would follow its loss
		if e.longLease != (reply.As[sessions.LeaseResponse]().Response.Lease > 0) {
			return true, fmt.Errorf("want a long lease: %v", e.longLease)
		}
		return true, nil
	case *sessions.EndLease:
		e := o.execs[r.Execution]
		if reply.Err != nil {
			return true, errors.New("ending a lease was refused")
		}
		if e == nil || e.session != r.Session {
			return true, nil
		}
		// A short lease that outlasts the result is left to expire (scheduler/RULES.md 1).
		e.exited = e.exited || e.result == "" || e.longLease
		if e.result == "" {
			o.recordLeaseEnd(e, r.Reason, now)
		}
		return true, nil
	case *sessions.RecordContact:
		return true, nil
	}
	return false, nil
}
