package schedules

import (
	"iter"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// GapTimes iterates over the due times of a gap, newest first, up to periods.MaxPeriods. A merged gap has
// none that are known. The first and the last remain even if the calendar has changed.
func GapTimes(v *state.View, s *state.Schedule, gap state.Gap) iter.Seq[int64] {
	var times []int64
	switch {
	case gap.Merged > 0:
	case gap.First == gap.Last:
		times = []int64{gap.Last}
	default:
		between := gapTimetable(v, s, gap).LatestBetween(gap.First+1, gap.Last-1, periods.MaxPeriods)
		times = slices.Concat([]int64{gap.Last}, between, []int64{gap.First})
	}
	return slices.Values(times[:min(len(times), periods.MaxPeriods)])
}

// gapTimetable returns the timetable that a schedule had during a gap. It ignores a deleted calendar.
func gapTimetable(v *state.View, s *state.Schedule, gap state.Gap) *Timetable {
	plan := s.Plan
	if t := gap.Timing; t != nil {
		plan = state.Plan{Cron: t.Cron, Every: t.Every, Zone: t.Zone, Calendar: t.Calendar, FreeDay: t.FreeDay}
	}
	withoutCalendar := state.Plan{Cron: plan.Cron, Every: plan.Every, Zone: plan.Zone}
	for _, p := range []state.Plan{plan, withoutCalendar} {
		if timetable, err := NewTimetable(v, p); err == nil {
			return timetable
		}
	}
	timetable, _ := NewTimetable(v, state.Plan{Every: cron.MaxInterval}) // a newer version has set the timing
	return timetable
}

// CountGap returns the number of times in a gap, up to periods.MaxPeriods unless it is merged.
func CountGap(v *state.View, s *state.Schedule, gap state.Gap) int {
	return gap.Merged + len(slices.Collect(GapTimes(v, s, gap)))
}

// GapReason returns why the first time of a gap has had no run.
func GapReason(gap state.Gap) string {
	if gap.Skipped == SkippedMissed {
		return "the mesh was down or paused"
	}
	return strings.TrimPrefix(gap.Skipped, SkippedMismatch)
}

// HasMissingTimes reports whether a schedule has a gap in [from, to] that nobody has dismissed.
func HasMissingTimes(s *state.Schedule, from, to int64) bool {
	isOpen := func(g state.Gap) bool { return !g.IsDismissed && g.First <= to && from <= g.Last }
	return !s.Removed && slices.ContainsFunc(s.Gaps, isOpen)
}

// PeriodKey returns the period of a schedule's run for a due time.
func PeriodKey(v *state.View, s *state.Schedule, at int64) state.PeriodKey {
	arguments, _ := NewScheduleExplainer(v).ScheduleArguments(s) // otherwise they keep their positions
	call := &state.Step{Module: s.Plan.Module, Target: s.Plan.Target, Type: state.TypeWorkflow, Arguments: arguments}
	call.Signature = query.RegisteredSignature(v, s.Workspace, call.Module, call.Target)
	call.Arguments = v.Workflow(s.Workspace, call.Module, call.Target).MaskArguments(call.Signature.Names(), arguments)
	return state.PeriodKey{Time: at, Arguments: query.EncodeKeyArguments(query.KeyArguments(v, s.Workspace, call))}
}

// NewBoard returns the periods of a workspace, with the missing times of its schedules.
func NewBoard(v *state.View, workspace string) *periods.Board {
	board := periods.NewBoard(v, workspace)
	for s := range v.Schedules(workspace) {
		if len(s.Gaps) == 0 || s.Removed {
			continue
		}
		key := PeriodKey(v, s, 0)
		for _, gap := range s.Gaps {
			for key.Time = range GapTimes(v, s, gap) {
				board.AddSkipped(s, key, gap.Skipped, gap.IsDismissed)
			}
		}
	}
	return board
}
