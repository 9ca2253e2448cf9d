package schedules

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file evaluates deadline="07:00". A due time has the first such time of day after it.

// maxDeadlineTimes is the number of due times with the same deadline that are checked for failed runs.
const maxDeadlineTimes = 1440

// Overdue is a due time whose work has not succeeded by its deadline.
type Overdue struct {
	// Schedule is the workflow's own, or that of an upstream workflow.
	Schedule      *state.Schedule
	Due, Deadline int64
}

// deadlineWindow has the due times of a schedule that share a deadline. They are in [from, Deadline),
// and Due is the last.
type deadlineWindow struct {
	Overdue
	timetable *Timetable
	from      int64
}

// FindOverdue checks the latest deadline of a schedule that has passed, and returns nil if it was met.
func FindOverdue(v *state.View, w *state.Workflow, s *state.Schedule, now int64) *Overdue {
	window := latestWindow(v, w, s, now)
	if window == nil {
		return nil
	}
	if s.SucceededFor < window.Due && !mayHaveSucceededUnrecorded(v, s, window.Due) {
		return &window.Overdue
	}
	if s.ReadsTime {
		window.Due = unfinishedTime(v, window)
		if window.Due != 0 {
			return &window.Overdue
		}
	}
	return nil
}

// FindOverdueDownstream is like FindOverdue, for a workflow that finished() starts. With all=True, it is due
// as often as its slowest source.
func FindOverdueDownstream(v *state.View, w *state.Workflow, t *state.Trigger, now int64) *Overdue {
	if t.Removed || t.Source.Failed || (t.Paused && !t.WasActive) {
		return nil
	}
	var chosen *deadlineWindow
	for _, s := range upstreamSchedules(v, t, map[string]bool{}) {
		window := latestWindow(v, w, s, now)
		switch {
		case window == nil && t.Source.All:
			return nil
		case window == nil:
		case chosen == nil, t.Source.All == (window.Due < chosen.Due):
			chosen = window
		}
	}
	if chosen == nil {
		return nil
	}
	latest := slices.DeleteFunc(LatestRuns(v, w.Workspace, w.Module, w.Name), func(r state.LatestRun) bool {
		return r.Schedule != ""
	})
	isBehind := func(r state.LatestRun) bool { return r.CoversUntil < chosen.Due }
	hasNeverRun := len(latest) == 0 && chosen.Due > w.RegisteredAt
	if hasNeverRun || slices.ContainsFunc(latest, isBehind) {
		return &chosen.Overdue
	}
	return nil
}

// upstreamSchedules returns the schedules that lead to a trigger, also through child workflows and other
// triggers.
func upstreamSchedules(v *state.View, t *state.Trigger, visited map[string]bool) (found []*state.Schedule) {
	for _, name := range t.Source.What {
		if visited[name] {
			continue
		}
		visited[name] = true
		for s := range v.Schedules(t.Workspace) {
			series := v.Series(t.Workspace, state.TargetHash(s.Plan.Module, s.Plan.Target))
			isCaller := series != nil && slices.Contains(series.Calls, name)
			if s.Plan.Each == nil && !s.Removed && (isCaller || s.Plan.Module+"/"+s.Plan.Target == name) {
				found = append(found, s)
			}
		}
		for upstream := range v.CompletionTriggers(t.Workspace) {
			if upstream.Name() == name && !upstream.Source.Failed {
				found = append(found, upstreamSchedules(v, upstream, visited)...)
			}
		}
	}
	return found
}

// latestWindow returns the due times of the latest deadline that has passed, or nil if there is none.
func latestWindow(v *state.View, w *state.Workflow, s *state.Schedule, now int64) *deadlineWindow {
	clock, err := time.Parse("15:04", w.Alerting.DeadlineAt)
	if err != nil || s.Removed || s.Plan.Each != nil {
		return nil
	}
	deadlines, err := cron.Parse(fmt.Sprintf("%d %d * * *", clock.Minute(), clock.Hour()), 0, s.Plan.Zone)
	if err != nil {
		return nil
	}
	timetable, err := NewTimetable(v, s.Plan)
	if err != nil {
		return nil // BlockedReason reports the error
	}
	deadlineAtOrBefore := func(at int64) int64 { return deadlines.Latest(deadlines.Next(at-3*core.DayMillis), at) }
	due := latestDueBefore(timetable, s, deadlineAtOrBefore(now))
	if due == 0 || !wasActiveBy(s, due) {
		return nil
	}
	window := &deadlineWindow{Overdue{s, due, deadlines.Next(due)}, timetable, deadlineAtOrBefore(due)}
	if window.Deadline <= w.RegisteredAt { // the code may not have had it then
		return nil
	}
	return window
}

// latestDueBefore returns the last due time that a schedule has had before a time, or 0.
func latestDueBefore(timetable *Timetable, s *state.Schedule, before int64) int64 {
	first := timetable.Next(max(s.CreatedAt, s.TimingChangedAt))
	if first != 0 && first < before {
		due := timetable.Latest(first, before-1)
		isDecided := s.Active() && (s.Due == 0 || due < s.Due) && len(s.History) > 0
		wasDue := func(o state.Outcome) bool { return max(o.At, o.Before-1) >= due && o.Skipped != SkippedMoved }
		// A new calendar can make a past time due.
		if !isDecided || slices.Contains(s.Waiting, due) || slices.ContainsFunc(s.History, wasDue) {
			return due
		}
		return 0
	}
	for _, o := range slices.Backward(s.History) { // under an earlier timing
		if o.At < before && o.Skipped != skippedHoliday && o.Skipped != SkippedMoved {
			return o.At
		}
	}
	return 0
}

// wasActiveBy reports whether a schedule had been active at or before a due time.
func wasActiveBy(s *state.Schedule, due int64) bool {
	if len(s.History) == 0 {
		return !s.Paused || s.PausedAt > s.CreatedAt
	}
	first := s.History[0]
	return first.Skipped != skippedPaused || due >= first.Before
}

// mayHaveSucceededUnrecorded reports whether the run of a due time has ended before successes were recorded,
// and is not known to have failed.
func mayHaveSucceededUnrecorded(v *state.View, s *state.Schedule, due int64) bool {
	i := slices.IndexFunc(s.History, func(o state.Outcome) bool { return o.At == due && o.Run != "" })
	if i < 0 || s.SucceededFor != 0 {
		return false
	}
	id := s.History[i].Run
	if v.Run(id) == nil {
		return len(LatestRuns(v, s.Workspace, s.Plan.Module, s.Plan.Target)) == 0
	}
	result := query.Outcome(v, v.LatestAttempt(state.StepID{Run: id, Number: 1}).ID())
	return result != nil && result.Type == state.ResultValue
}

// unfinishedTime returns a time in the window that is missing, in progress or has only failed, or 0.
func unfinishedTime(v *state.View, window *deadlineWindow) int64 {
	s := window.Schedule
	pending := slices.Clone(s.Waiting)
	for _, id := range s.Runs {
		if run := v.Run(id); run != nil && query.Outcome(v, state.ExecutionID{Run: id, Step: 1, Attempt: 1}) == nil {
			pending = append(pending, run.ScheduledAt)
		}
	}
	key := PeriodKey(v, s, 0)
	target := state.TargetHash(s.Plan.Module, s.Plan.Target)
	for _, key.Time = range window.timetable.LatestBetween(window.from, window.Due, maxDeadlineTimes) {
		p := v.Period(s.Workspace, state.PeriodRef{Target: target, ID: key.ID()})
		hasOnlyFailed := p != nil && p.Content == 0 && !p.Succeeded() && !p.IsDismissed
		if hasOnlyFailed || slices.Contains(pending, key.Time) || HasMissingTimes(s, key.Time, key.Time) {
			return key.Time
		}
	}
	return 0
}
