package schedules

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// minStalledTimes is the number of due times that one run must block to stall its schedule.
const minStalledTimes = 3

// Stall describes a schedule that starts no runs because one of its runs does not finish.
type Stall struct {
	Run *state.Run

	unfinished      state.ExecutionID
	skipped, queued int  // due times since the run was created
	truncated       bool // the schedule may no longer record all of them
}

// FindStall returns the stall of a schedule, or nil if it has none or is paused.
func FindStall(v *state.View, s *state.Schedule) *Stall {
	skipped := recentOverlaps(s)
	if len(skipped)+len(s.Waiting) < minStalledTimes || !s.Active() || s.Plan.Each != nil {
		return nil
	}
	if w := v.Workspace(s.Workspace); w == nil || w.State != state.WorkspaceActive || v.Paused() {
		return nil
	}
	for _, id := range s.Runs {
		run := v.Run(id)
		if run == nil {
			continue
		}
		stall := &Stall{Run: run, skipped: countAfter(skipped, run.CreatedAt), queued: countAfter(s.Waiting, run.CreatedAt)}
		stall.truncated = len(s.Waiting) >= state.MaxWaiting || len(s.History) >= MaxScheduleHistory && s.History[0].At > run.CreatedAt
		if stall.skipped+stall.queued >= minStalledTimes && anyExecution(v, id, func(e *state.Execution) bool {
			stall.unfinished = e.ID()
			return e.Result == nil
		}) {
			return stall
		}
	}
	return nil
}

// recentOverlaps returns the due times since the latest start that a run in progress has blocked.
func recentOverlaps(s *state.Schedule) (times []int64) {
	for _, o := range slices.Backward(s.History) {
		if o.Run != "" {
			break
		}
		if o.Skipped == skippedOverlap {
			times = append(times, o.At)
		}
	}
	return times
}

func countAfter(times []int64, after int64) (n int) {
	for _, at := range times {
		if at > after {
			n++
		}
	}
	return n
}

// Stalled explains a stall. The text continues a sentence that starts with the schedule's name.
func (ex *ScheduleExplainer) Stalled(s *Stall, now int64) string {
	verb, count := "skipped", s.skipped
	if s.queued > s.skipped {
		verb, count = "queued", s.queued
	}
	if s.truncated {
		verb += " at least"
	}
	text := fmt.Sprintf("has %s %d runs because run %s has not finished", verb, count, s.Run.ID)
	if causes := ex.Causes(s.unfinished, now); len(causes) > 0 {
		text += fmt.Sprintf(": %s/%s %s", causes[0].Execution.Module, causes[0].Execution.Target, causes[0].Reason)
	}
	return text
}
