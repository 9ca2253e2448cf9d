package leader

import "time"

// pressureInterval is how often an agent under pressure gets another execution regardless. One that is
// running may depend on it in a way that the mesh cannot see.
const pressureInterval = 30 * time.Second

// recordPressure stores whether an agent is short of a resource.
func (a *agents) recordPressure(session string, underPressure bool) {
	a.mu.Lock()
	k := a.conns[session]
	isRelevant := k != nil && (k.underPressure || underPressure)
	if isRelevant {
		k.underPressure = underPressure
	}
	a.mu.Unlock()
	if isRelevant {
		a.l.kick()
	}
}

// pressureSlots returns query.SoftSession.PressureSlots.
func (k *agentConn) pressureSlots(running int, now time.Duration) int {
	switch {
	case !k.underPressure:
		return 0
	case now-k.lastHeldAt >= pressureInterval:
		return running + 1
	}
	return 1
}
