package runindex

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// mayBeOpen reports whether only a later success can resolve the failures.
func (k *Kind) mayBeOpen() bool { return k.Failed() && !k.closed && !k.Failure.Shared }

// IsOpen reports whether a run has a failure that nobody has dealt with, and that no later run has
// resolved.
func (s *Snapshot) IsOpen(r Run) bool {
	if !r.mayBeOpen() {
		return false
	}
	x := s.latestSuccesses()
	if r.legacy && r.EndedAt < x.cutoff && x.schedules[r.Series] == nil {
		return false
	}
	successor := s.Successor(r)
	return successor == nil || successor.OtherKey
}

// OpenFailures iterates over the open failures of the kinds that match. nil matches all.
func (s *Snapshot) OpenFailures(matches func(*Kind) bool) iter.Seq[Run] {
	return filter(s.Runs(func(k *Kind) bool { return k.mayBeOpen() && (matches == nil || matches(k)) }), s.IsOpen)
}

// OpenFailures implements archive.Config.OpenFailures.
func (x *Index) OpenFailures(
	ctx context.Context, v *state.View, workspace string,
) (runs []archive.FinishedRun, unread []*state.Pack) {
	snapshot := x.Snapshot(ctx, v, Query{Workspace: workspace})
	for r := range snapshot.OpenFailures(nil) {
		workflow := r.Module + "/" + r.Target
		runs = append(runs, archive.FinishedRun{ID: r.ID(), Workflow: workflow, FinishedAt: r.EndedAt, Pack: r.Pack()})
	}
	return runs, snapshot.unread
}

// IsUnhandled is like IsOpen, for the recent runs with failed tasks that nothing waits for.
func (s *Snapshot) IsUnhandled(r Run) bool {
	return r.Unhandled && !r.closed && r.EndedAt >= s.latestSuccesses().cutoff && s.cleanSuccessor(r) == nil
}

// UnhandledFailures iterates over the runs for which IsUnhandled is true.
func (s *Snapshot) UnhandledFailures() iter.Seq[Run] {
	return filter(s.Runs(func(k *Kind) bool { return k.Unhandled }), s.IsUnhandled)
}

func filter(runs iter.Seq[Run], keep func(Run) bool) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for r := range runs {
			if keep(r) && !yield(r) {
				return
			}
		}
	}
}

// CaughtUp returns the schedules that skipped their latest due time, but have succeeded since. For
// one that reads its time, that time must no longer be missing.
func (s *Snapshot) CaughtUp() (names []string) {
	x := s.latestSuccesses()
	for series, schedule := range x.schedules {
		n := len(schedule.History)
		if n == 0 || schedule.History[n-1].Run != "" {
			continue
		}
		at := schedule.History[n-1].At
		hasCaughtUp := x.bySeries.createdAt(series) > at
		if schedule.ReadsTime {
			hasCaughtUp = !schedules.HasMissingTimes(schedule, at, math.MaxInt64)
		}
		if hasCaughtUp {
			names = append(names, schedule.Name)
		}
	}
	slices.Sort(names)
	return names
}

// GroupID identifies the failures of a workflow that have the same error. It is the same on all nodes.
func (k *Kind) GroupID() string { return k.Failure.GroupID(k.Module, k.Target) }

// Group is a set of finished runs.
type Group struct {
	Count int
	// First and Last are the runs that have ended first and last.
	First, Last Run
}

// GroupBy groups runs by a key. The group with the latest run comes first.
func GroupBy[K comparable](runs iter.Seq[Run], keyOf func(*Kind) K) []*Group {
	byKey, byKind := map[K]*Group{}, map[*Kind]*Group{}
	for r := range runs {
		g := byKind[r.Kind]
		if g == nil {
			key := keyOf(r.Kind)
			g = cmp.Or(byKey[key], &Group{First: r, Last: r})
			byKey[key], byKind[r.Kind] = g, g
		}
		g.Count++
		if compareEnds(r, g.First) < 0 {
			g.First = r
		}
		if compareEnds(r, g.Last) > 0 {
			g.Last = r
		}
	}
	return slices.SortedFunc(maps.Values(byKey), func(a, b *Group) int { return compareEnds(b.Last, a.Last) })
}

func compareEnds(a, b Run) int {
	if a.EndedAt != b.EndedAt {
		return cmp.Compare(a.EndedAt, b.EndedAt)
	}
	return a.Compare(b.CreatedAt, b.ID())
}
