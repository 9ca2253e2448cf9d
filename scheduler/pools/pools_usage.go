package pools

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// This file counts the hours of pools, and applies their daily cap.

const (
	hourMillis = 60 * 60 * 1000
	// poolUsageRetention is how long the hours of a pool are kept for reports.
	poolUsageRetention = 400 * core.DayMillis
)

// dailyShare returns how much of a day's cap a launch with a time limit may use.
func dailyShare(timeLimit int64) int64 { return min(timeLimit, core.DayMillis) }

// PoolHours is the running time of a pool's jobs in the last day, in milliseconds.
type PoolHours struct {
	// Used is an upper bound. Reserved is what the live launches may use in addition.
	Used, Reserved int64
}

// HoursOf returns the running time that counts against a pool's cap. Since every launch reserves its
// whole time limit, the cap holds whatever happens to the mesh afterward.
func HoursOf(v *state.View, p *state.Pool, now int64) (h PoolHours) {
	for u := range v.PoolUsageSince(p, now-core.DayMillis-now%hourMillis) {
		if u.Hour <= now { // unless log time was rewound
			h.Used += u.Time
		}
	}
	for l := range v.LiveLaunches(p) {
		used := dailyShare(l.RunningTime(now))
		h.Used, h.Reserved = h.Used+used, h.Reserved+dailyShare(l.TimeLimit)-used
	}
	return h
}

// chargeUsage sets the end of a launch, and adds its running time to the hours in which it ran.
func (s *poolSync) chargeUsage(l *state.Launch) {
	l.EndedAt = s.Now
	if l.StopReason == "" {
		l.EndedAt = cmp.Or(l.ClosedAt, s.Now)
	}
	// If the job's start and end are uncertain, the latest possible time counts longest.
	from := l.EndedAt - l.RunningTime(s.Now)
	for hour := from - from%hourMillis; hour <= l.EndedAt; hour += hourMillis {
		u := *cmp.Or(s.PoolUsageAt(&s.pool, hour), &state.PoolUsage{Workspace: l.Workspace, Pool: l.Pool, Hour: hour})
		if u.Time += min(l.EndedAt, hour+hourMillis) - max(from, hour); l.EndedAt < hour+hourMillis {
			if u.Launches++; l.Outcome == state.LaunchFailed {
				u.Failures++
			}
		}
		s.Put(&u)
	}
}

func NextPoolUsageExpiry(v *state.View) int64 {
	if u := v.OldestPoolUsage(); u != nil {
		return u.Hour + poolUsageRetention
	}
	return 0
}

func ExpirePoolUsage(d *core.Decision) { d.Delete(d.OldestPoolUsage()) }
