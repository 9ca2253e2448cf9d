package runindex

import (
	"cmp"
	"iter"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds the later runs that have done the work of failed ones (node/docs/failures.md). The
// leader then stores what it has found in the failed run, so that it outlasts the success.

// reportWindow is how long, in milliseconds, unhandled failures are reported, and the failures of
// unscheduled runs that versions before 0.5.0 have archived.
const reportWindow = 7 * 24 * 60 * 60 * 1000

// successes holds the latest successful runs.
type successes struct {
	cutoff    int64 // the start of reportWindow
	schedules map[Series]*state.Schedule
	// clean and cleanByJob are like bySeries and byJob, without the runs that have unhandled failures.
	bySeries, clean, byWorkflow latest[Series]
	byDueTime                   latest[dueTime]
	// The others cover at least the jobs that have failed.
	byJob, cleanByJob       latest[keyedJob]
	byArguments             latest[uint64]
	byPeriod, cleanByPeriod latest[keyedJob]
	// timed has a hash for each schedule that reads its time, by all of its names.
	timed map[Series]uint64
}

// latest has the run that was created last for each key.
type latest[K comparable] map[K]Run

func (l latest[K]) add(key K, r Run) {
	if r.CreatedAt > l.createdAt(key) {
		l[key] = r
	}
}

func (l latest[K]) createdAt(key K) int64 {
	if r, ok := l[key]; ok {
		return r.CreatedAt
	}
	return 0
}

// after returns the run of a key as the successor of a failed one, or nil if it is not later.
func (l latest[K]) after(key K, failed Run) *state.Successor {
	if r, ok := l[key]; ok && r.CreatedAt >= failed.EndedAt && r.Record != failed.Record {
		return &state.Successor{Run: r.ID()}
	}
	return nil
}

type keyedJob struct{ job, key uint64 }

// dueTime is a time of a schedule for which a backfill has run.
type dueTime struct {
	Series
	at uint32
}

func (k *Kind) workflow() Series { return Series{Module: k.Module, Target: k.Target} }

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
		latest[Series]{}, latest[Series]{}, latest[Series]{}, latest[dueTime]{}, latest[keyedJob]{}, latest[keyedJob]{},
		latest[uint64]{}, latest[keyedJob]{}, latest[keyedJob]{}, map[Series]uint64{}}
	for schedule := range s.View.Schedules(s.Workspace) {
		if schedule.ReadsTime {
			x.addTimedSchedule(schedule)
		}
		if !schedule.Removed && schedule.Plan.Each == nil { // each value of a backfill is separate work
			x.schedules[Series{schedule.Plan.Module, schedule.Plan.Target, schedule.Name}] = schedule
		}
	}
	failed := new(jobFilter)
	for r := range s.Runs((*Kind).mayBeResolved) {
		failed.add(r.job)
		failed.add(x.timeOf(r).hash())
		failed.add(r.period().hash())
	}
	var previous *Kind
	for r := range s.NewestRuns(func(k *Kind) bool { return k.hasSucceeded }) {
		x.addPeriods(r, failed)
		if failed.has(r.job) {
			x.byArguments.add(r.job, r)
			if x.byJob.add(keyedJob{r.job, r.key}, r); !r.Unhandled {
				x.cleanByJob.add(keyedJob{r.job, r.key}, r)
			}
		}
		if r.backfills != "" {
			x.byDueTime.add(dueTime{Series{r.Module, r.Target, r.backfills}, r.scheduledAt}, r)
		}
		if r.Kind == previous { // it is older
			continue
		}
		previous = r.Kind
		x.bySeries.add(r.Series, r)
		if x.byWorkflow.add(r.workflow(), r); !r.Unhandled {
			x.clean.add(r.Series, r)
		}
	}
	s.successes = x
	return x
}

// mayBeResolved reports whether a later success may resolve the failures of the runs, or those of
// their tasks.
func (k *Kind) mayBeResolved() bool { return k.mayBeOpen() || k.Unhandled && !k.closed }

// Successor returns the retained run that has succeeded at the work of a run with an open failure, or nil.
func (s *Snapshot) Successor(r Run) *state.Successor {
	x := s.latestSuccesses()
	if period, ok := x.onlyPeriodOf(r); ok {
		return x.byPeriod.after(period, r)
	}
	switch {
	case r.Schedule != "" && x.schedules[r.Series] != nil:
		if successor := x.bySeries.after(r.Series, r); successor != nil {
			return successor
		}
		return x.byDueTime.after(dueTime{r.Series, r.scheduledAt}, r)
	case r.Source != Source{} && !r.hasFile:
		return nil
	case r.legacy && !r.hasFile: // an upgrade must not reopen it
		return x.byWorkflow.after(r.workflow(), r)
	}
	if successor := x.byJob.after(keyedJob{r.job, r.key}, r); successor != nil {
		return successor
	}
	if successor := x.byPeriod.after(r.period(), r); successor != nil {
		return successor
	}
	successor := x.byArguments.after(r.job, r)
	if successor != nil {
		successor.OtherKey = true
	}
	return successor
}

// cleanSuccessor is like Successor, for a run with failed tasks that nothing waits for.
func (s *Snapshot) cleanSuccessor(r Run) *state.Successor {
	x := s.latestSuccesses()
	if period, ok := x.onlyPeriodOf(r); ok {
		return x.cleanByPeriod.after(period, r)
	}
	switch {
	case r.Source != Source{}:
		return nil
	case r.legacy || r.Phase != Ended || x.schedules[r.Series] != nil:
		return x.clean.after(r.Series, r)
	default:
		return cmp.Or(x.cleanByJob.after(keyedJob{r.job, r.key}, r), x.cleanByPeriod.after(r.period(), r))
	}
}

// NewSuccessors iterates over the finished runs that have a successor, and do not store it yet.
func (s *Snapshot) NewSuccessors() iter.Seq2[Run, *state.Successor] {
	return func(yield func(Run, *state.Successor) bool) {
		for r := range s.Runs(func(k *Kind) bool { return k.Phase == Ended && k.mayBeResolved() }) {
			var successor *state.Successor
			switch isOld := r.EndedAt < s.latestSuccesses().cutoff; {
			case r.Failed():
				successor = s.Successor(r)
			case !isOld:
				successor = s.cleanSuccessor(r)
			}
			isNew := successor != nil && (!successor.OtherKey || !r.HasEqualSuccess)
			if isNew && !yield(r, successor) {
				return
			}
		}
	}
}
