package repair

import (
	"cmp"
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// This file applies a decision about a rollback to a run that had completed before its calls were stopped.

// rerunsPerEntry is the number of stopped tasks that one decision continues.
const rerunsPerEntry = 100

// stoppedCalls yields the attempts that a rollback has stopped, of the calls that nothing has waited for. It
// includes child workflows only for a recomputation, because they can keep their arguments by themselves.
func (r *RetryRun) stoppedCalls(v *state.View) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		finder := why.NewFailureFinder(v)
		for call := range v.UnrequestedFailures(r.Run) {
			failed := finder.InCall(v.Run(r.Run), call).Failed
			if failed == nil || (failed != call && r.Accept == "") {
				continue
			}
			if query.RollbackOfArguments(v, failed) == cmp.Or(r.Accept, r.Reuse) && !yield(failed) {
				return
			}
		}
	}
}

// HasStoppedCalls reports whether the decision of r applies to calls of its run.
func (r *RetryRun) HasStoppedCalls(v *state.View) bool {
	for range r.stoppedCalls(v) {
		return true
	}
	return false
}

func (r *RetryRun) continueStoppedCalls(d *core.Decision, root *state.Execution) (resp RetryResponse, err error) {
	var steps []state.StepID
	for e := range r.stoppedCalls(&d.View) {
		if len(steps) == rerunsPerEntry {
			resp.More = r.Accept == ""
			break
		}
		steps = append(steps, e.ID().StepID())
	}
	if len(steps) == 0 {
		return resp, skip(SkippedDifference, "it has not stopped at the difference "+cmp.Or(r.Accept, r.Reuse))
	}
	rerun := &runs.RerunStep{Workspace: r.Workspace, RepeatSteps: r.RepeatSteps, Reuse: []string{r.Reuse}}
	if r.Accept != "" {
		if HasUnknownOutcome(&d.View, r.Workspace, r.Run) {
			return resp, errUnknownOutcome()
		}
		rerun.Reuse = nil
		rerun.Accept = []string{r.Accept}
		steps = []state.StepID{root.ID().StepID()}
	}
	// A full check reads the whole run, and stoppedCalls has already left out the steps that were replaced.
	if err := rerun.Check(d, steps[0]); err != nil {
		return resp, err
	}
	for _, step := range steps {
		if err := d.CheckArguments(d.Step(step), d.LatestAttempt(step), r.Workspace); err != nil {
			return resp, err
		}
		if _, err := rerun.Start(d, step); err != nil {
			return resp, err
		}
	}
	return resp, nil
}
