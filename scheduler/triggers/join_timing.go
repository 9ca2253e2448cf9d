package triggers

import (
	"cmp"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// This file derives the hour, day, week or month on which a trigger joins from the upstream schedules.

// sampleSize is the number of due times from which the usual interval of a schedule is estimated.
const sampleSize = 17

// sampleStart is fixed, so that the unit of a trigger depends only on the schedules.
const sampleStart = 1_767_571_200_000 // 2026-01-05

// units lists the units with the longest interval that each is for, allowing for a change of the clocks.
var units = []struct {
	name    string
	longest time.Duration
}{
	{state.UnitHour, time.Hour},
	{state.UnitDay, 25 * time.Hour},
	{state.UnitWeek, 7*24*time.Hour + time.Hour},
	{state.UnitMonth, 1<<63 - 1},
}

// joinTiming describes the schedules of a trigger's upstream workflows.
type joinTiming struct {
	sources map[string]*sourceTiming // by workflow, if it has a schedule
	// unit is "" unless each workflow has a schedule. slowest then has the longest interval.
	unit, slowest string
}

// sourceTiming describes the schedules that start one workflow, directly or not.
type sourceTiming struct {
	timetables []zonedTimetable
	// interval is the median time between two runs, in milliseconds.
	interval int64
}

type zonedTimetable struct {
	*schedules.Timetable
	zone    string
	samples []int64
}

// timing returns the timing of the upstream workflows.
func (j *join) timing() *joinTiming {
	if j.timings == nil {
		j.timings = newJoinTiming(j.view, j.trigger, nil)
	}
	return j.timings
}

// newJoinTiming returns the timing of a trigger. path has the downstream workflows, which ends a cycle.
func newJoinTiming(v *state.View, t *state.Trigger, path []string) *joinTiming {
	timing := &joinTiming{sources: map[string]*sourceTiming{}}
	var longest int64
	for _, workflow := range t.Source.What {
		source := newSourceTiming(v, t.Workspace, workflow, append(slices.Clip(path), t.Name()))
		if source == nil {
			continue
		}
		timing.sources[workflow] = source
		if source.interval > longest {
			longest = source.interval
			timing.slowest = workflow
		}
	}
	if slices.ContainsFunc(t.Source.What, func(workflow string) bool { return timing.sources[workflow] == nil }) {
		return timing
	}
	for _, unit := range units {
		if longest <= unit.longest.Milliseconds() && timing.canMeet(unit.name) {
			timing.unit = unit.name
			break
		}
	}
	return timing
}

// newSourceTiming returns the timing of a workflow, or nil if no schedule is known to start it.
func newSourceTiming(v *state.View, workspace, workflow string, path []string) *sourceTiming {
	found := directSchedules(v, workspace, workflow)
	if t := v.Trigger(workspace, workflow); len(found) == 0 && followsSuccesses(t) && !slices.Contains(path, workflow) {
		if upstream := newJoinTiming(v, t, path); upstream.unit != "" && (t.Source.All || len(t.Source.What) == 1) {
			return upstream.sources[upstream.slowest]
		}
	}
	if series := v.Series(workspace, targetHash(workflow)); series != nil {
		for _, name := range series.Schedules {
			if s := v.Schedule(workspace, name); s != nil && !s.Removed {
				found = append(found, s)
			}
		}
	}
	source := &sourceTiming{}
	type timing struct {
		cron, zone, calendar, freeDay string
		every                         int64
	}
	isSampled := map[timing]bool{}
	for _, s := range found {
		key := timing{s.Plan.Cron, s.Plan.Zone, s.Plan.Calendar, s.Plan.FreeDay, s.Plan.Every}
		if isSampled[key] {
			continue
		}
		isSampled[key] = true
		timetable, err := schedules.NewTimetable(v, s.Plan)
		if err != nil { // the schedule starts no runs
			continue
		}
		samples, interval := sample(timetable)
		if interval == 0 {
			continue
		}
		source.timetables = append(source.timetables, zonedTimetable{timetable, s.Plan.Zone, samples})
		source.interval = min(cmp.Or(source.interval, interval), interval)
	}
	if len(source.timetables) == 0 {
		return nil
	}
	return source
}

// directSchedules returns the schedules of a workflow, without its backfills.
func directSchedules(v *state.View, workspace, workflow string) (found []*state.Schedule) {
	module, target := periods.SplitName(workflow)
	for s := range v.Schedules(workspace) {
		if s.Plan.Target == target && s.Plan.Module == module && !s.Removed && s.Plan.Each == nil {
			found = append(found, s)
		}
	}
	return found
}

// sample returns some due times, and the median of their intervals or 0.
func sample(timetable *schedules.Timetable) (times []int64, interval int64) {
	var intervals []int64
	for at := timetable.Next(sampleStart); at != 0 && len(times) < sampleSize; at = timetable.Next(at) {
		if len(times) > 0 {
			intervals = append(intervals, at-times[len(times)-1])
		}
		times = append(times, at)
	}
	if len(intervals) == 0 {
		return times, 0
	}
	slices.Sort(intervals)
	return times, intervals[len(intervals)/2]
}

// canMeet reports whether all workflows are ever due in the same unit of time.
func (t *joinTiming) canMeet(unit string) bool {
	areAllDue := func(key state.PeriodKey) bool {
		for _, source := range t.sources {
			if source.dueIn(key) == 0 {
				return false
			}
		}
		return true
	}
	for _, source := range t.sources {
		for _, timetable := range source.timetables {
			if slices.ContainsFunc(
				timetable.samples,
				func(at int64) bool { return areAllDue(bucket(unit, at, timetable.zone)) },
			) {
				return true
			}
		}
	}
	return false
}

// time returns the scheduled time of a run, or else when it was created.
func (r *upstreamRun) time() int64 { return cmp.Or(r.ScheduledAt, r.createdAt) }

// bucketOf returns the hour, day, week or month of a run, or the zero key if there is no unit.
func (t *joinTiming) bucketOf(run *upstreamRun) state.PeriodKey {
	if t.unit == "" {
		return state.PeriodKey{}
	}
	zone := run.Zone
	if run.Schedule == "" {
		zone = t.sources[run.workflow].timetables[0].zone
	}
	return bucket(t.unit, run.time(), zone)
}

// isExpected reports whether the workflows that a period lacks are due for it, as far as is known.
func (t *joinTiming) isExpected(p *state.Period, run *upstreamRun, missing []string) bool {
	if t.unit == "" || (p.Unit == "" && run.ScheduledAt == 0) {
		return true
	}
	key := t.bucketOf(run)
	return !slices.ContainsFunc(missing, func(workflow string) bool { return t.sources[workflow].dueIn(key) == 0 })
}

// dueIn returns the first due time in an hour, day, week or month, or 0 if there is none.
func (s *sourceTiming) dueIn(key state.PeriodKey) (first int64) {
	for _, timetable := range s.timetables {
		start := key.Time
		if key.Unit != state.UnitHour {
			start = timetable.StartOfDate(key.Time)
		}
		if at := timetable.Next(start - 1); at != 0 && bucket(key.Unit, at, timetable.zone).Time == key.Time {
			first = min(cmp.Or(first, at), at)
		}
	}
	return first
}

// dueAfter returns the first due time after a time, or 0 if there is none.
func (s *sourceTiming) dueAfter(after int64) (first int64) {
	for _, timetable := range s.timetables {
		if at := timetable.Next(after); at != 0 {
			first = min(cmp.Or(first, at), at)
		}
	}
	return first
}

// bucket returns the key of the local hour, day, week or month of a time. A week starts on Monday.
func bucket(unit string, at int64, zone string) state.PeriodKey {
	clock := cron.LocalClock(at, zone)
	date := clock.Truncate(24 * time.Hour)
	switch unit {
	case state.UnitHour:
		return state.PeriodKey{Time: at - clock.UnixMilli()%time.Hour.Milliseconds(), Unit: unit}
	case state.UnitWeek:
		date = date.AddDate(0, 0, -(int(date.Weekday())+6)%7)
	case state.UnitMonth:
		date = date.AddDate(0, 0, 1-date.Day())
	}
	return state.PeriodKey{Time: date.UnixMilli(), Unit: unit}
}
