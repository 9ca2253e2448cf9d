package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// executionLease is the extended lease of an execution. The loops in lease.go decide when it is
// requested, and enforce its expiry.
type executionLease struct {
	*assignment
	status  *status
	leader  leaderLink
	session *lease // the agent's short lease, which it only reads

	// mu guards these fields.
	duration       time.Duration // 0 until the leader has granted it
	extended       bool          // the agent has requested it
	expiredAt      time.Duration // the latest expiry that has been enforced
	needsLockLease bool          // it requests at least pyexec.LockLease
}

// mayBeKilledForLocks reports whether the end of a short lease may kill the execution instead of
// pausing it (node/RULES.md 17).
func (l *executionLease) mayBeKilledForLocks() bool {
	return l.assign.Pausable && l.cfg.Runner.MayHoldLocks(l.id)
}

// requestLeaseLocked requests the extended lease. The leader refuses if the attempt is no longer
// current. The caller must hold mu.
func (l *executionLease) requestLeaseLocked(done func(core.Reply)) {
	l.extended = true
	atLeast := l.cfg.MinLease
	if l.needsLockLease {
		atLeast = max(atLeast, pyexec.LockLease)
	}
	request := &sessions.ExtendLease{
		Session:   l.leader.sessionLocked(),
		Execution: l.id,
		AtLeast:   atLeast.Milliseconds(),
	}
	l.leader.sendRequestLocked(request, done)
}

func (l *executionLease) extend(decided core.Reply) {
	reply := decided.As[sessions.LeaseResponse]()
	l.mu.Lock()
	defer l.mu.Unlock()
	if lease := wire.Millis(reply.Response.Lease); reply.Err == nil && lease > l.session.short && !l.status.ended && !l.status.sessionLost {
		l.duration = lease
		l.cfg.Runner.Extend(l.id, fenceAfter(lease)-fenceAfter(l.session.short))
	}
}

// applyLease passes the runner a lease that was extended while the code or the arguments were loading.
func (l *executionLease) applyLease() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.duration > 0 && !l.status.ended && !l.status.sessionLost {
		l.cfg.Runner.Extend(l.id, fenceAfter(l.duration)-fenceAfter(l.session.short))
	}
}
