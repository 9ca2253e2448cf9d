package placement

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// NextAllowedStart returns the log time from which another execution may start, or 0 if one may
// start now.
func NextAllowedStart(s *state.RecentStarts, r *state.Rate, now int64) int64 {
	if s == nil || r == nil {
		return 0
	}
	pausedUntil := s.PausedUntil
	if pausedUntil <= now {
		pausedUntil = 0
	}
	remaining := r.Count
	for _, c := range slices.Backward(s.Counts) {
		if c.At <= now-r.Period {
			break
		}
		if remaining -= c.N; remaining <= 0 {
			return max(c.At+r.Period, pausedUntil)
		}
	}
	return pausedUntil
}

// BucketsPerPeriod keeps the row of a rate limit small regardless of the rate. All starts in a
// bucket, which spans one hundredth of the period, are counted at the time of the bucket's last
// start.
const BucketsPerPeriod = 100

// WithStart returns a copy of s with one more start, and without the starts older than the rate's
// period.
func WithStart(s *state.RecentStarts, r *state.Rate, now int64) *state.RecentStarts {
	next := *s
	next.Counts = slices.DeleteFunc(slices.Clone(s.Counts), func(c state.StartCount) bool { return c.At <= now-r.Period })
	next.Until = now + r.Period
	bucketWidth, last := max(r.Period/BucketsPerPeriod, 1), len(next.Counts)-1
	if last >= 0 && next.Counts[last].At/bucketWidth == now/bucketWidth {
		next.Counts[last] = state.StartCount{At: now, N: next.Counts[last].N + 1}
	} else {
		next.Counts = append(next.Counts, state.StartCount{At: now, N: 1})
	}
	return &next
}

// Start returns the rows that record another start for each name that has a rate limit.
func (l *Limits) Start(workspace string, names []string) (rows []*state.RecentStarts) {
	for _, name := range names {
		if rate := l.Bound(workspace, name).Rate; rate != nil {
			rows = append(rows, WithStart(cmp.Or(l.recentStarts(workspace, name), &state.RecentStarts{Workspace: workspace, Name: name}), rate, l.now))
		}
	}
	return rows
}

func (l *Limits) recentStarts(workspace, name string) *state.RecentStarts {
	key := query.LimitKey{Workspace: workspace, Name: name}
	if _, cached := l.Starts[key]; !cached {
		l.Starts[key] = l.view.Starts(workspace, name)
	}
	return l.Starts[key]
}

// NextStart returns the log time from which the named rate limit allows another start, or 0 if it
// allows one now.
func (l *Limits) NextStart(workspace, name string) int64 {
	return NextAllowedStart(l.recentStarts(workspace, name), l.Bound(workspace, name).Rate, l.now)
}

func NextStartsExpiry(v *state.View) int64 {
	for s := range v.StartsByExpiry() {
		return s.Until
	}
	return 0
}

// ExpireStarts deletes the start records that have left the window of their rate limit.
func ExpireStarts(d *core.Decision) {
	n := 0
	for s := range d.StartsByExpiry() {
		if s.Until > d.Now || n == MaxPlace {
			break
		}
		d.Delete(s)
		n++
	}
}

// maxCounted is the maximum number of executions counted as waiting for a rate limit.
const maxCounted = 10_000

// countWaiting counts the executions that wait for the named limit, up to maxCounted.
func (l *Limits) countWaiting(workspace, name string) (n int) {
	for c, declared := range l.Targets() {
		if c.Workspace != workspace || !slices.ContainsFunc(declared, func(d state.DeclaredLimit) bool { return query.Covers(d.Name, name) }) {
			continue
		}
		for _, blockedBy := range []string{"", name} {
			for class := range l.view.ClassesBlockedBy(c, blockedBy) {
				for e := range l.view.Queue(class) {
					if n == maxCounted {
						return n
					}
					if slices.Contains(l.NamesFor(e), name) {
						n++
					}
				}
			}
		}
	}
	return n
}
