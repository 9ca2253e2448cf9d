package scheduler

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// Rewind prepares the tables for moving log time backward (RULES.md 4). Afterward no recorded event
// is later than `to`, and pending delays keep their remaining duration. It returns false if the
// changes do not fit in one log entry. They are then committed without a new log time, and the next
// call continues.
func Rewind(scratch *state.Scratch, now, to int64, random *rand.Rand) (complete bool, err error) {
	b := core.NewBatch(scratch, core.Input{Now: now, Random: random}, hooks)
	try := func(decide func(*core.Decision) error) bool {
		err = b.TryOnce(decide)
		return err == nil
	}
	for _, a := range slices.Collect(scratch.View().Alerts()) { // afterward, finished work cannot be found by its time
		if !try(func(d *core.Decision) error { return alerts.EvaluateAlert(d, a, nil, true) }) {
			return false, ignoreBatchFull(err)
		}
	}
	if alerts.AlertsAreBehind(scratch.View()) {
		return false, nil
	}
	t := rewinder{scratch.View(), now, to, map[string][]state.Outcome{}}
	for row := range scratch.View().Rows() {
		if run, ok := row.(*state.Run); ok && run.Schedule != "" && run.Parent == "" && run.ScheduledAt > to {
			key := run.Workspace + " " + run.Schedule
			t.started[key] = append(t.started[key], state.Outcome{At: run.ScheduledAt, Run: run.ID, DecidedAt: to - 1})
		}
	}
	for row := range scratch.View().Rows() {
		if next, changed := t.rewindRow(row); changed && !try(func(d *core.Decision) error { d.Put(next); return nil }) {
			return false, ignoreBatchFull(err)
		}
	}
	return true, nil
}

func ignoreBatchFull(err error) error {
	if errors.Is(err, state.ErrBatchFull) {
		return nil
	}
	return err
}

// rewinder adjusts rows for an earlier log time.
type rewinder struct {
	*state.View
	now, to int64
	// started holds the runs that schedules have started for later due times, by workspace and
	// schedule.
	started map[string][]state.Outcome
}

// rewindResumption corrects the times of a workflow that was released while the clock was wrong.
func (t rewinder) rewindResumption(r state.Resumption) *state.Resumption {
	if r.WakeAt > t.to {
		r.WakeAt = t.shift(r.WakeAt)
	}
	if clamp(&r.QueuedAt, t.to) && r.TimeoutAt != 0 {
		r.TimeoutAt = t.shift(r.TimeoutAt)
	}
	return &r
}

func (t rewinder) rewindRow(old state.Row) (state.Row, bool) {
	last := t.to - 1 // alerts have evaluated everything before t.to
	if _, ok := old.(*state.Alert); ok {
		last = t.to
	}
	next, changed := state.ClampTimes(old, last)
	switch row := next.(type) {
	case *state.Execution:
		original := old.(*state.Execution)
		scheduled := original.Step == 1 && original.Attempt == 1 && t.Run(original.Run) != nil && t.Run(original.Run).ScheduledAt > 0
		if original.CreatedAt > t.to && !scheduled && original.ExecuteAfter > t.to { // otherwise the time came from a correct clock
			row.ExecuteAfter, changed = t.shift(original.ExecuteAfter), true
		}
		if i := original.Interruption; i != nil && i.At > last {
			row.Interruption, changed = new(*i), true
			row.Interruption.At, row.Interruption.Deadline = last, last+i.Deadline-i.At
		}
		if r := original.Resumption; r != nil && original.CreatedAt > t.to {
			row.Resumption, changed = t.rewindResumption(*r), true
		}
	case *state.TargetHistory:
		changed = clamp(&row.At, t.to) || changed
		row.Turns = slices.Clone(row.Turns)
		for i := range row.Turns {
			changed = clamp(&row.Turns[i].At, t.to) || changed
		}
	case *state.Alert:
		if row.MutedUntil > t.to && row.MutedUntil != state.MutedIndefinitely &&
			old.(*state.Alert).EvaluatedUntil > t.to {
			row.MutedUntil, changed = t.shift(row.MutedUntil), true
		}
		row.Repeats = slices.Clone(row.Repeats)
		for i := range row.Repeats {
			changed = clamp(&row.Repeats[i].NotifiedAt, t.to) || changed
		}
	case *state.OldVersion:
		changed = clamp(&row.Version.At, t.to) || changed
	case *state.Deployment:
		row.Versions = slices.Clone(row.Versions)
		for i := range row.Versions {
			changed = clamp(&row.Versions[i].At, t.to) || changed
		}
	case *state.Input:
		if r := row.Response; r != nil && r.CreatedAt > t.to {
			response := *r
			response.CreatedAt = t.to
			row.Response, changed = &response, true
		}
		if row.Event != nil {
			wait := *row.Event
			if old.(*state.Input).CreatedAt > t.to && wait.Deadline > t.to {
				wait.Deadline, changed = t.shift(wait.Deadline), true
			}
			changed = clamp(&wait.SentAt, t.to) || changed
			row.Event = &wait
		}
	case *state.Event:
		if changed {
			row.ExpiresAt = t.shift(row.ExpiresAt)
		}
	case *state.Connection:
		changed = clamp(&row.ExpiresAt, t.to+connections.ConnectionTimeout)
	case *state.Gate:
		changed = clamp(&row.OpensAt, t.to) || changed // so that it is checked again
	case *state.RecentStarts:
		if n := len(row.Counts); n > 0 && row.Counts[n-1].At > t.to && row.PausedUntil > t.to {
			row.PausedUntil, changed = t.shift(row.PausedUntil), true
		}
		row.Counts = slices.Clone(row.Counts)
		for i := range row.Counts {
			changed = clamp(&row.Counts[i].At, t.to) || changed
		}
	case *state.Schedule:
		changed = t.rewindSchedule(row) || changed
	}
	return next, changed
}

// shift converts a time after the current log time to the time with the same delay from the earlier
// log time.
func (t rewinder) shift(at int64) int64 { return t.to + max(at-t.now, 0) }

func clamp(at *int64, to int64) bool {
	clamped := *at > to
	*at = min(*at, to)
	return clamped
}

// rewindSchedule resumes a schedule at the due times after the earlier log time. Due times for
// which a run was started are not decided again (see firing.started), as far as the schedule or the
// runs table records them. Other due times are no longer marked as missed, because they are still
// in the future.
func (t rewinder) rewindSchedule(s *state.Schedule) (changed bool) {
	since := t.to - s.Delay()
	s.History = slices.DeleteFunc(slices.Clone(s.History), func(o state.Outcome) bool {
		missedPrematurely := o.Skipped == schedules.SkippedMissed && o.DecidedAt >= t.to && max(o.At, o.Before) > since
		changed = changed || missedPrematurely
		return missedPrematurely
	})
	for i := range s.History {
		changed = clamp(&s.History[i].DecidedAt, t.to-1) || changed
	}
	timetable, err := schedules.NewTimetable(t.View, s.Plan)
	if err != nil || s.Due == 0 || s.Plan.Each != nil {
		return changed
	}
	next := timetable.Next(since)
	if next >= s.Due {
		return changed
	}
	s.Due, s.Local = next, timetable.Local(next)
	s.Waiting = slices.DeleteFunc(slices.Clone(s.Waiting), func(at int64) bool { return at > since })
	for _, o := range t.started[s.Workspace+" "+s.Name] {
		if !slices.ContainsFunc(s.History, func(existing state.Outcome) bool { return existing.Run == o.Run }) {
			s.History = append(s.History, o)
		}
	}
	slices.SortStableFunc(s.History, func(a, b state.Outcome) int { return cmp.Compare(a.At, b.At) })
	return true
}
