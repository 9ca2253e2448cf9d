package schedules

import (
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
)

// GapTimes iterates over the due times of a gap, newest first, up to periods.MaxPeriods.
func GapTimes(v *state.View, s *state.Schedule, gap state.Gap) iter.Seq[int64] {
	timetable, err := NewTimetable(v, s.Plan)
	if err != nil || gap.First == gap.Last {
		return slices.Values([]int64{gap.Last})
	}
	times := timetable.LatestBetween(gap.First, gap.Last, periods.MaxPeriods)
	return slices.Values(slices.DeleteFunc(times, timetable.IsNonWorking))
}

// PeriodKey returns the period of a schedule's run for a due time.
func PeriodKey(v *state.View, s *state.Schedule, at int64) state.PeriodKey {
	arguments, _ := NewScheduleExplainer(v).ScheduleArguments(s) // otherwise they keep their positions
	call := &state.Step{Module: s.Plan.Module, Target: s.Plan.Target, Type: state.TypeWorkflow, Arguments: arguments}
	call.Signature = core.RegisteredSignature(v, s.Workspace, call.Module, call.Target)
	call.Arguments = v.Workflow(s.Workspace, call.Module, call.Target).MaskArguments(call.Signature.Names(), arguments)
	return state.PeriodKey{Time: at, Arguments: core.EncodeKeyArguments(core.KeyArguments(v, s.Workspace, call))}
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
				board.AddSkipped(s, key, gap.Reason, gap.IsDismissed)
			}
		}
	}
	return board
}
