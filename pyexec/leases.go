package pyexec

import (
	"time"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// AliveUntil sets the deadline, in CLOCK_BOOTTIME nanoseconds, at which the leases of executions
// expire unless it is called again first. The deadline is enforced even if this process hangs. Zero means
// never.
func (p *Pool) AliveUntil(boottimeNanos int64) {
	p.supervision.aliveUntil.Store(boottimeNanos)
	if s := p.supervision.activeSupervisor(); s != nil {
		s.AliveUntil(boottimeNanos)
	}
}

// leaseExpired reports whether the lease of an execution that starts now has already expired, which
// happens if this process stalled after the job arrived.
func (sv *supervision) leaseExpired() bool {
	until := sv.aliveUntil.Load()
	return until > 0 && supervisor.Boottime() >= until
}

// Extend lets an execution outlive the AliveUntil deadline by the given duration.
func (p *Pool) Extend(executionID string, extra time.Duration) {
	p.mu.Lock()
	x := p.table.executions[executionID]
	if x != nil {
		x.leaseExtension.Store(int64(extra))
	}
	e := p.table.running[x]
	if e != nil && e.host != nil {
		e.host.retireIfLocking()
	}
	p.mu.Unlock()
	if e != nil {
		e.lease(x, extra)
	}
}
