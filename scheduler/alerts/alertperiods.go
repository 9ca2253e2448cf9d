package alerts

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// This file has the events of workflows for which each period is separate work.

// scanGaps reports the gaps of a schedule that have opened since the last evaluation.
func (w *alertEvaluator) scanGaps(s *state.Schedule, event AlertEvent) {
	for _, gap := range s.Gaps {
		if gap.OpenedAt == 0 || gap.IsDismissed || gap.OpenedAt < w.MutedUntil || !w.inPage(gap.OpenedAt, "") {
			continue
		}
		event.At = gap.OpenedAt
		event.Text = "schedule " + s.Name + " missed " + time.UnixMilli(gap.First).UTC().Format("2006-01-02 15:04 UTC")
		if gap.Last > gap.First {
			event.Text += " and later times"
		}
		event.Text = query.TruncateLine(event.Text + ": " + schedules.GapReason(gap))
		if !w.isRepeat(missedPrefix+s.Workspace+" "+s.Name, event) {
			w.events = append(w.events, event)
		}
	}
}

// timedSchedule returns the schedule of a run or of its backfill, if that reads its time, or nil.
func (w *alertEvaluator) timedSchedule(run *state.Run) *state.Schedule {
	if s := schedules.ScheduleOf(&w.View, run); s != nil && s.ReadsTime && schedules.IsRunOf(s, run) {
		return s
	}
	return nil
}

// failingSeries returns the name of the schedule that a run makes fail or recover, or "".
func (w *alertEvaluator) failingSeries(run *state.Run) string {
	if s := w.timedSchedule(run); s != nil {
		return s.Name
	}
	return run.Schedule
}

// hasFailedPeriods reports whether a successful run is for one period, and another is still an open
// failure of the same condition.
func (w *alertEvaluator) hasFailedPeriods(run *state.Run, condition string) bool {
	if run.Period == nil || (!w.reported[condition] && len(w.Repeats) == 0) {
		return false
	}
	key := query.PeriodKeyOf(&w.View, run)
	isTimed := w.timedSchedule(run) != nil
	if key.IsZero() || (!isTimed && run.Period.Key == nil) {
		return false
	}
	if hasFailed, isKnown := w.failedPeriods[condition]; isKnown {
		return hasFailed
	}
	w.failedPeriods[condition] = false
	for p := range w.Periods(run.Workspace, state.TargetHash(run.Module, run.Target)) {
		isOwn := !isTimed || (p.Time != 0 && p.Arguments == key.Arguments)
		// A run that retention has removed is no longer listed, so nobody can dismiss it.
		if isOwn && p.Run != "" && p.Outcome.Failed() && !p.IsDismissed && w.RunWorkspace(p.Run) != "" {
			w.failedPeriods[condition] = true
			break
		}
	}
	return w.failedPeriods[condition]
}
