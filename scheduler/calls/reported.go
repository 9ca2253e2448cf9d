package calls

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A user or a late result has reported that a call with restart=False has happened. Only its arguments
// identify it, so a rerun that calls the same task, or a workflow that has led to it, with other arguments
// may be about to repeat it.

// reportedCalls returns the steps of c's target that were reported as made after their callers had
// failed, and the rerun of the workflow to which c belongs. It returns none outside such a rerun.
func reportedCalls(d *core.Decision, c *stepCall) (steps []*state.Step, rerun *state.Execution) {
	if !c.Once && c.Type != state.TypeWorkflow {
		return nil, nil
	}
	for e := range d.UnrepeatableFailures(c.caller.Workspace, c.caller.Run) {
		if !query.FactsOf(e).HadEffect || e.Step == 1 {
			continue
		}
		step := d.Step(e.ID().StepID())
		caller := query.Outcome(&d.View, query.ParentOf(&d.View, step.ID()).ID())
		if step.Module != c.Module || step.Target != c.Target || caller == nil || caller.Type == state.ResultValue {
			continue
		}
		rerun = query.FirstAttempt(&d.View, d.LatestAttempt(state.StepID{Run: e.Run, Number: 1}))
		latest := d.LatestAttempt(step.ID())
		hasResult := calledRun(latest) != "" || (latest.Repair != nil && latest.Repair.ResultProvided)
		if hasResult && latest.Workspace == e.Workspace && rerun.Attempt > 1 && rerun.CreatedAt >= latest.CreatedAt {
			steps = append(steps, step)
		}
	}
	return steps, rerun
}

// calledRun returns the ID of the run that e has started or follows, or "".
func calledRun(e *state.Execution) string {
	if e.Result == nil || e.Result.Type != state.ResultSpawned {
		return ""
	}
	return state.ExtractRunID(e.Result.Link)
}

// matchReported returns the result of an equal reported call, once per rerun.
func matchReported(d *core.Decision, c *stepCall) *state.Execution {
	if c.key != "" {
		return nil
	}
	steps, rerun := reportedCalls(d, c)
	for _, s := range steps {
		latest := d.LatestAttempt(s.ID())
		outcome := query.Outcome(&d.View, latest.ID())
		isUsable := outcome == nil || outcome.Type == state.ResultValue // a called run may have failed again
		if isUsable && EqualArguments(s.Arguments, c.resolved) && !wasReusedSince(d, s.ID(), rerun.CreatedAt) {
			return latest
		}
	}
	return nil
}

// isSameRun reports whether c would start the run of a reported step anew. A durable caller resumes it instead.
func isSameRun(d *core.Decision, c *stepCall, s *state.Step, rerun *state.Execution) bool {
	isEqual := s.Type == state.TypeWorkflow && EqualArguments(s.Arguments, c.resolved)
	return isEqual && !c.own && !wasReusedSince(d, s.ID(), rerun.CreatedAt)
}

// followReported returns a new attempt of an equal reported call, if a user has retried the run that it
// has started, and that has not failed again.
func followReported(d *core.Decision, c *stepCall) (*state.Execution, error) {
	steps, rerun := reportedCalls(d, c)
	for _, s := range steps {
		call := d.LatestAttempt(s.ID())
		if !isSameRun(d, c, s, rerun) {
			continue
		}
		if err := d.RequireUnpacked(call.Workspace, calledRun(call)); err != nil {
			return nil, err
		}
		root := d.LatestAttempt(state.StepID{Run: calledRun(call), Number: 1})
		if root == nil || root.Workspace != call.Workspace {
			continue
		}
		if outcome := query.Outcome(&d.View, root.ID()); outcome == nil || outcome.Type == state.ResultValue {
			next := newAttemptForCaller(d, c.caller, s, call)
			next.Wait = state.WaitNone
			d.End(next, &state.Result{Type: state.ResultSpawned, Link: root.ID().String()}, nil, 0)
			return next, nil
		}
	}
	return nil, nil
}

// missedReport returns a reported call that c may repeat, or nil.
func missedReport(d *core.Decision, c *stepCall) *state.Step {
	steps, rerun := reportedCalls(d, c)
	if len(steps) == 0 || rerun.AcceptChanges || d.Run(rerun.Run).Strict { // a strict run compares its calls itself
		return nil
	}
	i := slices.IndexFunc(steps, func(s *state.Step) bool {
		// A map submits its other items in batches, before it asks for the reported one.
		isSameMap := s.Item != nil && c.Items > 0 && query.ParentOf(&d.View, s.ID()).Step == c.caller.Step
		if s.Type == state.TypeWorkflow && EqualArguments(s.Arguments, c.resolved) {
			return isSameRun(d, c, s, rerun)
		}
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
		if isEqual && !isAmong && !query.WasNotCalled(&d.View, s.ID()) {
			return true
		}
	}
	return false
}

// stopAtMissedReport ends e before it starts. Its callers stop, because a handler might pay in another way.
func stopAtMissedReport(d *core.Decision, e *state.Execution, reported *state.Step) {
	message := e.Target + " was not called, because " + describeReport(d, d.Step(e.ID().StepID()), reported)
	e.Wait = state.WaitNone
	e.Facts = &state.Facts{StopsCallers: true}
	failure := &state.Error{Type: query.ErrorEffectUnknown, Message: message}
	d.End(e, &state.Result{Type: state.ResultError, Error: failure}, nil, 0)
}

// describeReport says what a new step may repeat, and what to do.
func describeReport(d *core.Decision, s, reported *state.Step) string {
	const advice = "Make the workflow pass the same arguments and rerun it, or "
	run := calledRun(d.LatestAttempt(reported.ID()))
	switch {
	case run == "":
		return fmt.Sprintf("it may repeat step %s, which has happened with other arguments. ", reported.ID()) +
			advice + "do its remaining work in a new run."
	case query.IsDeleted(&d.View, run):
		return "it may repeat an effect of run " + run + ", which was deleted. Do only the remaining work in a new run."
	case EqualArguments(s.Arguments, reported.Arguments):
		return "it would repeat an effect of run " + run + ", which has failed. Retry that run first, and then this one."
	}
	return "it may repeat run " + run + ", which was started with other arguments. " +
		advice + "check what that run has done, and do only the rest in a new run."
}
