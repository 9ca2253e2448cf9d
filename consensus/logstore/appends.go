package logstore

import (
	"slices"
	"sync"
	"time"
)

// recentAppends is the number of appends from which the typical latency is computed. If the last
// verySlow appends each took slowAppend or longer, they are enough, because waiting for the rest
// would take too long.
const (
	recentAppends = 15
	verySlow      = 3
	slowAppend    = 500 * time.Millisecond
)

// appendTimes records the latency of recent appends to the log, including their syncs.
type appendTimes struct {
	mu    sync.Mutex // guards the rest
	took  [recentAppends]time.Duration
	count uint64
}

func (a *appendTimes) record(took time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.took[a.count%recentAppends] = took
	a.count++
}

// typical returns the median latency, or 0 if there have been too few appends, and the number of
// appends since startup.
func (a *appendTimes) typical() (median time.Duration, count uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fastest := a.took[(a.count+recentAppends-1)%recentAppends]
	for i := range min(a.count, verySlow) {
		fastest = min(fastest, a.took[(a.count-1-i)%recentAppends])
	}
	if a.count >= verySlow && fastest >= slowAppend {
		return fastest, a.count
	}
	if a.count < recentAppends {
		return 0, a.count
	}
	took := a.took
	slices.Sort(took[:])
	return took[recentAppends/2], a.count
}

// AppendTime returns the typical latency of an append to the log, or 0 if it is not yet known, and
// the number of appends since startup.
func (s *Store) AppendTime() (typical time.Duration, count uint64) { return s.appends.typical() }
