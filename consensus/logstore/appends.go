package logstore

import (
	"slices"
	"sync"
	"time"
)

// recentAppends is the number of appends from which the typical latency is computed. If each of the
// last minSlowAppends appends took slowAppend or longer, the latency is computed from those alone,
// because collecting a full sample would take too long.
const (
	recentAppends  = 15
	minSlowAppends = 3
	slowAppend     = 500 * time.Millisecond
)

// appendLatencies records the latency of recent appends to the log, including their syncs.
type appendLatencies struct {
	mu        sync.Mutex // guards the fields below
	latencies [recentAppends]time.Duration
	count     uint64
}

func (a *appendLatencies) record(latency time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latencies[a.count%recentAppends] = latency
	a.count++
}

// typical returns the median latency, or 0 if there have been too few appends, and the number of
// appends since startup.
func (a *appendLatencies) typical() (median time.Duration, count uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fastest := a.latencies[(a.count+recentAppends-1)%recentAppends]
	for i := range min(a.count, minSlowAppends) {
		fastest = min(fastest, a.latencies[(a.count-1-i)%recentAppends])
	}
	if a.count >= minSlowAppends && fastest >= slowAppend {
		return fastest, a.count
	}
	if a.count < recentAppends {
		return 0, a.count
	}
	sorted := a.latencies
	slices.Sort(sorted[:])
	return sorted[recentAppends/2], a.count
}

func (a *appendLatencies) slowest() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Max(a.latencies[:])
}

// AppendLatency returns the typical latency of an append to the log, or 0 if it is not yet known,
// and the number of appends since startup.
func (s *Store) AppendLatency() (typical time.Duration, count uint64) { return s.appends.typical() }

// SlowestAppend returns the longest latency among the recent appends and the write in progress.
func (s *Store) SlowestAppend() time.Duration { return max(s.appends.slowest(), s.WritingFor()) }

// beginWrite records that a write is in progress until end is called.
func (s *Store) beginWrite() (end func()) {
	start := time.Now()
	s.writingSince.CompareAndSwap(nil, &start)
	return func() { s.writingSince.CompareAndSwap(&start, nil) }
}

// WritingFor returns how long the current write has taken, or 0 if there is none.
func (s *Store) WritingFor() time.Duration {
	if start := s.writingSince.Load(); start != nil {
		return time.Since(*start)
	}
	return 0
}
