package supervisor

import (
	"time"
)

// leases maps each leased executor to the time by which its lease outlasts the Client.AliveUntil
// deadline. The value is leaseExpired for an executor that was killed because its lease expired.
// The server's mu guards it.
type leases map[uint64]time.Duration

const leaseExpired time.Duration = -1

// remove deletes the entry of a process that has exited, and reports whether it was killed because
// its lease expired.
func (l leases) remove(id uint64) bool {
	expired := l[id] == leaseExpired
	delete(l, id)
	return expired
}

// lease starts or updates a lease.
func (s *server) lease(id uint64, extra time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, owner := range s.procs {
		if owner == id && s.leases[id] != leaseExpired {
			s.leases[id] = extra
		}
	}
}

// maxLeaseWait bounds the wait between lease checks, because Go's timers stop while the machine is
// suspended and leases do not.
const maxLeaseWait = 100 * time.Millisecond

// nextLeaseCheck returns when the server must check the leases unless a message arrives first, or
// the zero time if no lease can expire.
func (s *server) nextLeaseCheck() time.Time {
	if s.aliveUntil == 0 {
		return time.Time{}
	}
	s.mu.Lock()
	leased := len(s.leases) > 0
	s.mu.Unlock()
	if !leased {
		return time.Time{}
	}
	wait := maxLeaseWait
	if remaining := time.Duration(s.aliveUntil - Boottime()); remaining > 0 {
		wait = min(remaining, maxLeaseWait)
	}
	return time.Now().Add(wait)
}

// expireLeases kills the executors whose leases have expired, and their leftover processes, without
// a grace period.
func (s *server) expireLeases(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, extra := range s.leases {
		if extra != leaseExpired && now >= s.aliveUntil+int64(extra) {
			s.leases[id] = leaseExpired
			s.killGroupOf(id)
		}
	}
}
