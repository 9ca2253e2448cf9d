package supervisor

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// This file pauses executors whose leases have expired (../../node/RULES.md 17).

// stopTimeout is how long the processes of an executor may take to stop. It is less than the three
// seconds by which the leader's wait outlasts a short lease.
const stopTimeout = 2 * time.Second

// pause is an executor that is paused, or whose threads have not all been released yet.
type pause struct {
	since   int64 // in Boottime nanoseconds
	threads frozenThreads
	stopped bool // none of its processes can run or create another
}

// beginPause keeps the threads of an earlier pause, which may still be frozen.
func (s *server) beginPause(id uint64) {
	if s.pauses[id] == nil {
		s.pauses[id] = &pause{threads: frozenThreads{}}
	}
	s.pauses[id].since, s.pauses[id].stopped = Boottime(), false
	s.out.put(message{Op: "paused", ID: id})
}

func (s *server) isPaused(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[id].state == leasePaused
}

// resume ends a pause, unless the confirmation that permits it was valid only until an earlier time.
func (s *server) resume(id uint64, until int64) {
	s.mu.Lock()
	l := s.leases[id]
	isConfirmed := l.state == leasePaused && Boottime() < until
	if isConfirmed {
		s.leases[id] = executorLease{Lease: l.Lease}
	}
	s.mu.Unlock()
	if isConfirmed {
		s.onThread(s.pauses[id].threads.release)
	} else if l.state == leasePaused {
		s.out.put(message{Op: "paused", ID: id})
	}
}

// enforcePauses brings the processes of each pause into line with the state of its lease.
func (s *server) enforcePauses() {
	if len(s.pauses) == 0 {
		return
	}
	s.onThread(func() {
		var roots map[uint64][]int
		for id, p := range s.pauses {
			s.mu.Lock()
			l, isAlive := s.leases[id]
			s.mu.Unlock()
			switch {
			case !isAlive || l.state == leaseKilled:
				p.threads.kill()
			case l.state == leaseValid:
				p.threads.release()
			default:
				if roots == nil && !p.stopped {
					roots = s.rootsByExecutor()
				}
				s.keepPaused(id, p, roots[id])
				continue
			}
			if len(p.threads) == 0 {
				delete(s.pauses, id)
			}
		}
	})
	s.reap() // only the supervisor can reap a frozen thread that has been killed
}

// keepPaused stops the processes of an executor. It kills them if that fails, or if the pause has
// reached its limit.
func (s *server) keepPaused(id uint64, p *pause, roots []int) {
	var err error
	if !p.stopped {
		p.stopped, err = p.threads.freeze(roots, s.User)
	}
	failure := ""
	switch age := time.Duration(Boottime() - p.since); {
	case err != nil:
		failure = fmt.Sprintf("it could not be paused (%v)", err)
	case !p.stopped && age >= stopTimeout:
		failure = fmt.Sprintf("it could not be paused within %s", stopTimeout)
	case age >= s.PauseLimit:
		failure = fmt.Sprintf("it had been paused for %s", s.PauseLimit)
	default:
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killExpired(id, failure)
}

// rootsByExecutor returns the supervisor's children by executor: its process and its orphans.
func (s *server) rootsByExecutor() map[uint64][]int {
	children, roots := s.children(), map[uint64][]int{}
	s.mu.Lock()
	defer s.mu.Unlock()
	byMark := map[uint64]uint64{}
	for id := range s.leases {
		byMark[markOf(s.Boot, id)] = id
	}
	for _, pid := range children {
		group, _ := unix.Getpgid(pid)
		id, ok := s.procs[pid]
		if !ok {
			id, ok = s.procs[group]
		}
		if !ok {
			mark, _ := readMark(pid)
			id = byMark[mark]
		}
		roots[id] = append(roots[id], pid)
	}
	return roots
}
