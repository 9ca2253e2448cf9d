//go:build !portable

package supervisor

import (
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// This file polls the reserves (../../node/RULES.md 18). Each has a check in its own file.

const (
	// shortestReservePoll and longestReservePoll bound the polling interval.
	shortestReservePoll, longestReservePoll = 5 * time.Millisecond, time.Second
	// noVictimPause slows the polling while something other than executors is using a reserve.
	noVictimPause = 100 * time.Millisecond
)

// keepReserves starts a poller for each reserve, so that a check that blocks delays no other.
func (s *server) keepReserves() {
	start := func(check func() time.Duration) {
		wake := make(chan struct{}, 1)
		s.pollers = append(s.pollers, wake)
		go s.poll(check, wake)
	}
	if s.Reserves.Memory > 0 {
		start((&memoryGuard{server: s}).check)
	}
	if s.Reserves.Disk > 0 {
		start((&diskGuard{server: s}).check)
	}
	if s.Reserves.Enabled {
		confine.ReserveThreads(supervisorThreads)
		start(s.checkProcesses)
		start(s.checkCPU)
	}
}

// poll runs a check, which returns when it is due again, for as long as any process has a job. It
// never returns.
func (s *server) poll(check func() time.Duration, wake <-chan struct{}) {
	for range wake {
		for isBusy := true; isBusy; isBusy = s.isBusy() {
			time.Sleep(min(max(check(), shortestReservePoll), longestReservePoll))
		}
	}
}

// wakePollers is called after a process has got a job.
func (s *server) wakePollers() {
	for _, wake := range s.pollers {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
}

func (s *server) isBusy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.meters {
		if m.hasJob {
			return true
		}
	}
	return false
}

// busyMeters returns the meters of the processes that have a job, or have had one.
func (s *server) busyMeters() map[uint64]*meter {
	s.mu.Lock()
	defer s.mu.Unlock()
	busy := maps.Clone(s.meters)
	maps.DeleteFunc(busy, func(_ uint64, m *meter) bool { return !m.hasJob })
	return busy
}

// findCulprits returns the executors whose part of a total is at least half the average.
func findCulprits[K comparable](amounts map[K]int64, total int64) (culprits []K) {
	for executor, n := range amounts {
		if 2*n*int64(len(amounts)) >= total {
			culprits = append(culprits, executor)
		}
	}
	return culprits
}

// killFor kills a process to keep a reserve.
func (s *server) killFor(id uint64, m *meter, shortage Shortage) {
	m.mu.Lock()
	m.shortage = &shortage
	m.mu.Unlock()
	s.kill(id)
}

// liveTree returns the process of an executor and its descendants, or nil if it has exited or is about to.
func (m *meter) liveTree() []int {
	m.mu.Lock()
	isEnding := m.reaped || m.shortage != nil
	m.mu.Unlock()
	if isEnding {
		return nil
	}
	return slices.Collect(treeOf(m.pid))
}
