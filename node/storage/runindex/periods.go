package runindex

import (
	"cmp"

	"github.com/cespare/xxhash/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file identifies the period of a run, for the failures that only the same period resolves.

// addTimedSchedule records the names of a schedule that reads its time.
func (x *successes) addTimedSchedule(s *state.Schedule) {
	hash := xxhash.Sum64String(s.Name)
	x.timed[Series{s.Plan.Module, s.Plan.Target, s.Name}] = hash
	for _, former := range s.FormerNames {
		series := Series{s.Plan.Module, s.Plan.Target, former.Name}
		x.timed[series] = cmp.Or(x.timed[series], hash)
	}
}

// timeOf identifies the scheduled time of a run. It is zero unless the run's schedule reads its time.
func (x *successes) timeOf(r Run) keyedJob {
	if len(x.timed) == 0 || r.Schedule == "" {
		return keyedJob{}
	}
	schedule, ok := x.timed[Series{r.Module, r.Target, cmp.Or(r.backfills, r.Schedule)}]
	if !ok {
		return keyedJob{}
	}
	return keyedJob{schedule, uint64(r.scheduledAt)}
}

// period identifies the recorded period of a run, or is zero. Unlike in its job, a date equals its string.
func (r Run) period() keyedJob {
	id, ok := r.segment.periods[r.idOffset]
	switch {
	case !ok:
		return keyedJob{}
	case r.hasChosenPeriod:
		return keyedJob{job: id}
	}
	return keyedJob{id, r.key}
}

// onlyPeriodOf returns the period of a run whose failure no other work resolves, and otherwise false.
func (x *successes) onlyPeriodOf(r Run) (keyedJob, bool) {
	if at := x.timeOf(r); at != (keyedJob{}) {
		return at, true
	}
	if r.hasChosenPeriod {
		return r.period(), true
	}
	return keyedJob{}, false
}

// addPeriods adds a successful run under its periods, if they may have failed.
func (x *successes) addPeriods(r Run, failed *jobFilter) {
	for _, period := range [...]keyedJob{x.timeOf(r), r.period()} {
		if period == (keyedJob{}) || !failed.has(period.hash()) {
			continue
		}
		x.byPeriod.add(period, r)
		if !r.Unhandled {
			x.cleanByPeriod.add(period, r)
		}
	}
}

func (k keyedJob) hash() uint64 { return k.job ^ k.key*0x9e3779b97f4a7c15 }

func (f *jobFilter) add(job uint64) {
	word, bits := f.locate(job)
	*word |= bits
}

func (f *jobFilter) has(job uint64) bool {
	word, bits := f.locate(job)
	return *word&bits == bits
}
