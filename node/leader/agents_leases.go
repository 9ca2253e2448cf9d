package leader

import "time"

// renewed records a renewal received at the given time. It returns false while leases of the
// session are being ended, in which case the renewal must not be answered.
func (a *agents) renewed(session string, at time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.expiring[session] > 0 {
		return false
	}
	if last, ok := a.renewals[session]; !ok || at > last {
		a.renewals[session] = at
	}
	return true
}

// renewedNode records contact with all sessions of a node.
func (a *agents) renewedNode(node string, at time.Duration) {
	for s := range a.l.Store.View().SessionsByNode(node) {
		a.renewed(s.ID, at)
	}
}

// silence returns the time since the last contact with a session. heard reports whether this leader
// has had any contact with it.
func (a *agents) silence(session string) (silence time.Duration, heard bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.silenceLocked(session)
}

func (a *agents) silenceLocked(session string) (silence time.Duration, heard bool) {
	at, heard := a.renewals[session]
	if !heard {
		at = a.started
	}
	return a.l.Awake() - at, heard
}

// beginExpiry records that the given number of a session's leases are about to be ended. It returns
// false if the session has been silent for less than the given time, or if any of its other leases
// are being ended. The session is not renewed until all of them are decided.
func (a *agents) beginExpiry(session string, silence time.Duration, leases int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now, _ := a.silenceLocked(session); a.expiring[session] > 0 || now < silence {
		return false
	}
	a.expiring[session] = leases
	return true
}

// expiryDecided records that one of the leases of beginExpiry has ended, or could not be ended and
// will be checked again.
func (a *agents) expiryDecided(session string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.expiring[session]--; a.expiring[session] <= 0 {
		delete(a.expiring, session)
	}
}

// disconnectSilent closes the connection of a session that has been silent for the given time, so
// that an agent that hangs with an open connection gets no new work. Its executions may have leases
// of an hour, and the streams that they read continue without them.
func (a *agents) disconnectSilent(session string, silence time.Duration) {
	a.mu.Lock()
	k := a.conns[session]
	now, _ := a.silenceLocked(session)
	if now >= silence {
		a.removeReadersLocked(a.l.Store.View(), session)
	}
	if k == nil || now < silence {
		a.mu.Unlock()
		return
	}
	a.dropLocked(k)
	a.mu.Unlock()
	k.conn.Close()
}
