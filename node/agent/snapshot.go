package agent

import "time"

// Snapshot is the agent state that the mesh simulation inspects.
type Snapshot struct {
	Idle        bool          // connected, with no state for any execution
	SoleVoter   bool          // its leases do not expire, because its node is the only voter
	LeaseExpiry time.Duration // when its short leases expire, on Config.Clock
}

// Snapshot returns a consistent view of the agent's state.
func (a *Agent) Snapshot() Snapshot {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Snapshot{
		Idle:        a.conn != nil && len(a.executions)+len(a.requests)+len(a.runs)+len(a.waiting) == 0,
		SoleVoter:   a.lease.soleVoter,
		LeaseExpiry: a.lease.shortExpiry(),
	}
}
