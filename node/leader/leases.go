package leader

import (
	"context"
	"errors"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// checkLeases expires the leases of executions whose agents have been out of contact for too long.
// A new leader measures that time from the end of its Barrier (node/RULES.md 4).
func (l *leader) checkLeases() {
	l.Agents.discountStall()
	l.Agents.returnUnanswered()
	view := l.Store.View()
	for s := range view.Sessions() {
		if s.State != state.SessionLost {
			l.checkSessionLeases(view, s)
		}
	}
	l.Agents.notifyPendingWriters(view)
	l.Agents.stopUnreadWriters(view)
	l.Agents.failDeadlocked(view)
}

// nextLeaseCheck returns the time until the next lease check. It is usually one second, because a
// lease lasts several seconds.
func (l *leader) nextLeaseCheck() time.Duration {
	view := l.Store.View()
	if l.Uptime()-l.Agents.started < 2*reportGracePeriod { // writers may be waiting to be notified; see notifyPendingWriters
		return leaseCheckInterval
	}
	next := idleLeaseCheckInterval
	for s := range view.Sessions() {
		if s.State == state.SessionLost {
			continue
		}
		if sinceContact, _ := l.Agents.timeSinceContact(s.ID); s.UnresponsiveSince == 0 {
			next = min(next, wire.Millis(s.Lease)-sinceContact)
		} else {
			next = leaseCheckInterval
		}
	}
	return max(next, leaseCheckInterval)
}

// checkSessionLeases ends the leases of one session as each of them expires. When no lease is left,
// the session is declared lost.
func (l *leader) checkSessionLeases(view *state.View, s *state.Session) {
	sinceContact, contacted := l.Agents.timeSinceContact(s.ID)
	// A sole voter needs no leases for its own executions, because no other node can decide
	// anything. That does not apply to its sessions from before a restart, with which this leader
	// has had no contact.
	leaseFree := contacted && s.Node == l.Self && l.Host.IsSoleVoter()
	if leaseFree || sinceContact < wire.Millis(s.Lease) {
		if s.UnresponsiveSince != 0 && contacted {
			l.enqueueBestEffort(&sessions.RecordContact{Session: s.ID})
		}
		return
	}
	l.Agents.disconnectUnresponsive(s.ID, wire.Millis(s.Lease))
	defer l.kick() // work that is blocked by one of its leases may now start
	var expired []*state.Execution
	anyAlive := false
	for e := range view.Leased(s.ID) {
		if sinceContact < wire.Millis(query.AbandonAfter(view, s, e)) {
			anyAlive = true
		} else {
			expired = append(expired, e)
		}
	}
	reason := "node " + s.NodeName + " has been unreachable for " + sinceContact.Truncate(time.Second).String()
	if !anyAlive {
		if l.Agents.beginExpiry(s.ID, wire.Millis(s.Lease), 1) {
			l.Log.Warn("session lost: its last lease has expired", "session", s.ID, "node", s.NodeName)
			l.submitExpiry(s.ID, &sessions.LoseSession{Session: s.ID, Reason: reason})
		}
		return
	}
	if s.UnresponsiveSince == 0 {
		l.Log.Warn("agent is unreachable; its executions will be abandoned when their leases expire", "session", s.ID, "node", s.NodeName)
		l.enqueueBestEffort(&sessions.RecordContact{Session: s.ID, Silent: sinceContact.Milliseconds()})
	}
	if len(expired) > 0 && l.Agents.beginExpiry(s.ID, sinceContact, len(expired)) {
		for _, e := range expired {
			l.submitExpiry(s.ID, &sessions.EndLease{Session: s.ID, Execution: e.ID().String(), Reason: reason})
		}
	}
}

// isLeaseFree reports whether a session is this node's own and this node is the only voter.
func (l *leader) isLeaseFree(session string) bool {
	s := l.Store.View().Session(session)
	return s != nil && s.Node == l.Self && l.Host.IsSoleVoter()
}

// enqueueBestEffort submits a request whose reply is not needed. If it fails, the next check
// resubmits it.
func (l *leader) enqueueBestEffort(r core.Request) {
	_ = l.Enqueue(r, false, func(core.Reply, error) {})
}

// submitExpiry submits a request that ends leases of a session. The session is not renewed until
// that is decided.
func (l *leader) submitExpiry(session string, r core.Request) {
	if l.Enqueue(r, false, func(core.Reply, error) { l.Agents.expiryDecided(session) }) != nil {
		l.Agents.expiryDecided(session)
	}
}

// confirmLease returns nil when a renewal may be acknowledged: a majority of the voters has
// confirmed the term after the renewal arrived.
func (l *leader) confirmLease(ctx context.Context) error {
	conf, err := l.Host.ConfirmTerm(ctx)
	if err != nil {
		return err
	}
	if conf.Term != l.term {
		return ErrNotLeading
	}
	return nil
}

// IsNoQuorum reports whether err means that a majority is currently unreachable.
func IsNoQuorum(err error) bool {
	return errors.Is(err, consensus.ErrNoQuorum) || errors.Is(err, consensus.ErrNotLeader) ||
		errors.Is(err, ErrNotLeading) || errors.Is(err, context.DeadlineExceeded)
}
