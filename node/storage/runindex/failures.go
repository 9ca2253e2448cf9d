package runindex

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// reportWindow is how long, in milliseconds, unhandled failures are reported, and the failures of
// unscheduled runs that versions before 0.5.0 have archived.
const reportWindow = 7 * 24 * 60 * 60 * 1000

// successes holds the creation times of the latest successful runs.
type successes struct {
	cutoff    int64 // the start of reportWindow
	schedules map[Series]*state.Schedule
	// clean and cleanByJob are like bySeries and byJob, without the runs that have unhandled failures.
	bySeries, clean, byWorkflow map[Series]int64
	byDueTime                   map[dueTime]int64
	byJob, cleanByJob           map[uint64]int64 // at least for the jobs that have failed
}

// dueTime is a time of a schedule for which a backfill has run.
type dueTime struct {
	Series
	at uint32
}

func (k *Kind) workflow() Series { return Series{Module: k.Module, Target: k.Target} }

// mayBeOpen reports whether only a later success can resolve the failures.
func (k *Kind) mayBeOpen() bool { return k.Failed() && !k.dismissed && !k.Failure.Shared }

// jobFilter is a Bloom filter, which keeps successes.byJob small however many runs have failed.
type jobFilter [1 << 15]uint64

func (f *jobFilter) locate(job uint64) (word *uint64, bits uint64) {
	return &f[job%uint64(len(f))], 1<<(job>>58) | 1<<(job>>52&63) | 1<<(job>>46&63)
}

func (s *Snapshot) latestSuccesses() *successes {
	if s.successes != nil {
		return s.successes
	}
	x := &successes{max(time.Now().UnixMilli(), s.View.Time()) - reportWindow, map[Series]*state.Schedule{},
		map[Series]int64{}, map[Series]int64{}, map[Series]int64{}, map[dueTime]int64{}, map[uint64]int64{}, map[uint64]int64{}}
	for schedule := range s.View.Schedules(s.Workspace) {
		if !schedule.Removed && schedule.Plan.Each == nil { // each value of a backfill is separate work
			x.schedules[Series{schedule.Plan.Module, schedule.Plan.Target, schedule.Name}] = schedule
		}
	}
	failed := new(jobFilter)
	for r := range s.Runs(func(k *Kind) bool { return k.mayBeOpen() || k.Unhandled }) {
		word, bits := failed.locate(r.job)
		*word |= bits
	}
	var previous *Kind
	for r := range s.NewestRuns((*Kind).Succeeded) {
		if word, bits := failed.locate(r.job); *word&bits == bits {
			if raise(x.byJob, r.job, r.CreatedAt); !r.Unhandled {
				raise(x.cleanByJob, r.job, r.CreatedAt)
			}
		}
		if r.backfills != "" {
			raise(x.byDueTime, dueTime{Series{r.Module, r.Target, r.backfills}, r.scheduledAt}, r.CreatedAt)
		}
		if r.Kind == previous { // it is older
			continue
		}
		previous = r.Kind
		raise(x.bySeries, r.Series, r.CreatedAt)
		if raise(x.byWorkflow, r.workflow(), r.CreatedAt); !r.Unhandled {
			raise(x.clean, r.Series, r.CreatedAt)
		}
	}
	s.successes = x
	return x
}

func raise[K comparable](times map[K]int64, key K, at int64) {
	if at > times[key] {
		times[key] = at
	}
}

// IsOpen reports whether a run has a failure that nobody has dealt with. A run that was created after
// the failure resolves it if it has done the same work (node/docs/failures.md).
func (s *Snapshot) IsOpen(r Run) bool {
	if !r.mayBeOpen() {
		return false
	}
	switch x := s.latestSuccesses(); {
	case r.Schedule != "" && x.schedules[r.Series] != nil:
		return max(x.bySeries[r.Series], x.byDueTime[dueTime{r.Series, r.scheduledAt}]) < r.EndedAt
	case r.legacy && r.EndedAt < x.cutoff:
		return false
	case r.Source != Source{} && !r.hasFile:
		return true
	case r.legacy && !r.hasFile: // an upgrade must not reopen it
		return x.byWorkflow[r.workflow()] < r.EndedAt
	default:
		return x.byJob[r.job] < r.EndedAt
	}
}

// OpenFailures iterates over the open failures of the kinds that match. nil matches all.
func (s *Snapshot) OpenFailures(matches func(*Kind) bool) iter.Seq[Run] {
	return filter(s.Runs(func(k *Kind) bool { return k.mayBeOpen() && (matches == nil || matches(k)) }), s.IsOpen)
}

// IsUnhandled is like IsOpen, for the recent runs with failed tasks that nothing waits for.
func (s *Snapshot) IsUnhandled(r Run) bool {
	if !r.Unhandled || r.dismissed {
		return false
	}
	switch x := s.latestSuccesses(); {
	case r.EndedAt < x.cutoff:
		return false
	case r.Source != Source{}:
		return true
	case r.legacy || r.Phase != Ended || x.schedules[r.Series] != nil:
		return x.clean[r.Series] < r.EndedAt
	default:
		return x.cleanByJob[r.job] < r.EndedAt
	}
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

// CaughtUp returns the schedules that skipped their latest due time, but have succeeded since.
func (s *Snapshot) CaughtUp() (names []string) {
	x := s.latestSuccesses()
	for series, schedule := range x.schedules {
		if n := len(schedule.History); n > 0 && schedule.History[n-1].Run == "" && x.bySeries[series] > schedule.History[n-1].At {
			names = append(names, schedule.Name)
		}
	}
	slices.Sort(names)
	return names
}

// GroupID identifies the failures of a workflow that have the same error. It is the same on all nodes.
func (k *Kind) GroupID() string {
	f := &k.Failure
	return fmt.Sprintf("F%010x", xxhash.Sum64(fmt.Appendln(nil, k.Module, k.Target, f.Type+f.Difference, f.Task, f.Statement))>>24)
}

// Group is a set of finished runs.
type Group struct {
	Count int
	// First and Last are the runs that have ended first and last.
	First, Last Run
	// Oldest is the failure with the lowest version, which is 0 for code that was not deployed.
	Oldest *archive.Failure
}

// GroupBy groups runs by a key. The group with the latest run comes first.
func GroupBy[K comparable](runs iter.Seq[Run], keyOf func(*Kind) K) []*Group {
	byKey, byKind := map[K]*Group{}, map[*Kind]*Group{}
	for r := range runs {
		g := byKind[r.Kind]
		if g == nil {
			key := keyOf(r.Kind)
			g = cmp.Or(byKey[key], &Group{First: r, Last: r, Oldest: &r.Failure})
			if r.Failure.Version < g.Oldest.Version {
				g.Oldest = &r.Failure
			}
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
