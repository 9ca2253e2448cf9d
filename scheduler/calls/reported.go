package calls

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// A user has reported that a call with restart=False has happened. Only its arguments identify it, so a
// rerun that calls the same task with other arguments may be about to repeat it.

// reportedCalls returns the steps of c's task that a user has reported as made after their callers had
// failed, and the rerun of the workflow to which c belongs. It returns none outside such a rerun.
func reportedCalls(d *core.Decision, c *stepCall) (steps []*state.Step, rerun *state.Execution) {
	if !c.Once {
		return nil, nil
	}
	for e := range d.UnrepeatableFailures(c.caller.Workspace, c.caller.Run) {
		if !core.FactsOf(e).HadEffect || e.Step == 1 {
			continue
		}
		step := d.Step(e.ID().StepID())
		caller := core.Outcome(&d.View, core.ParentOf(&d.View, step.ID()).ID())
		if step.Module != c.Module || step.Target != c.Target || caller == nil || caller.Type == state.ResultValue {
			continue
		}
		rerun = core.FirstAttempt(&d.View, d.LatestAttempt(state.StepID{Run: e.Run, Number: 1}))
		provided := d.LatestAttempt(step.ID())
		hasResult := provided.Workspace == e.Workspace && provided.Repair != nil && provided.Repair.ResultProvided
		if hasResult && rerun.Attempt > 1 && rerun.CreatedAt >= provided.CreatedAt {
			steps = append(steps, step)
		}
	}
	return steps, rerun
}

// matchReported returns the result of an equal reported call, once per rerun.
func matchReported(d *core.Decision, c *stepCall) *state.Execution {
	if c.key != "" {
		return nil
	}
	steps, rerun := reportedCalls(d, c)
	for _, s := range steps {
		if EqualArguments(s.Arguments, c.resolved) && !wasReusedSince(d, s.ID(), rerun.CreatedAt) {
			return d.LatestAttempt(s.ID())
		}
	}
	return nil
}

// missedReport returns a reported call that no rerun has reused, and that c may therefore repeat, or nil.
func missedReport(d *core.Decision, c *stepCall) *state.Step {
	steps, rerun := reportedCalls(d, c)
	if len(steps) == 0 || rerun.AcceptChanges || d.Run(rerun.Run).Strict { // a strict run compares its calls itself
		return nil
	}
	i := slices.IndexFunc(steps, func(s *state.Step) bool {
		// A map submits its other items in batches, before it asks for the reported one.
		isSameMap := s.Item != nil && c.Items > 0 && core.ParentOf(&d.View, s.ID()).Step == c.caller.Step
		return !isSameMap && !wasReusedSince(d, s.ID(), d.LatestAttempt(s.ID()).CreatedAt)
	})
	if i < 0 || equalsOtherCall(d, c, steps) {
		return nil
	}
	return steps[i]
}

// equalsOtherCall reports whether the run has already started a call like c that is not among the steps.
func equalsOtherCall(d *core.Decision, c *stepCall, steps []*state.Step) bool {
	for s := range d.Steps(c.caller.Run) {
		isEqual := s.Module == c.Module && s.Target == c.Target && EqualArguments(s.Arguments, c.resolved)
		isAmong := slices.ContainsFunc(steps, func(other *state.Step) bool { return other.Number == s.Number })
		if isEqual && !isAmong && !core.FactsOf(d.LatestAttempt(s.ID())).StopsCallers {
			return true
		}
	}
	return false
}

// stopAtMissedReport ends e before it starts. Its callers stop, because a handler might pay in another way.
func stopAtMissedReport(d *core.Decision, e *state.Execution, reported *state.Step) {
	message := fmt.Sprintf(
		"%s was not called, because it may repeat step %s, which has happened with other arguments. "+
			"Make the workflow pass the same arguments and rerun it, or do its remaining work in a new run.",
		e.Target, reported.ID())
	e.Wait = state.WaitNone
	e.Facts = &state.Facts{StopsCallers: true}
	failure := &state.Error{Type: core.ErrorEffectUnknown, Message: message}
	d.End(e, &state.Result{Type: state.ResultError, Error: failure}, nil, 0)
}
