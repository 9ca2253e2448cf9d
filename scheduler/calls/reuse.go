package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// reusableCalls returns the steps in e.Reuse that earlier attempts of e's step have called. The first
// is for the call at which the step has last stopped, if its error identifies one.
func reusableCalls(v *state.View, e *state.Execution) (calls []ChangedCall) {
	for _, entry := range e.Reuse {
		name, hash := query.SplitReuse(entry)
		id, _ := state.ParseStepID(name)
		if s := v.Step(id); s != nil && s.Parent != "" && query.ParentOf(v, id).ID().StepID() == e.ID().StepID() {
			calls = append(calls, ChangedCall{RecordedCall: recordedCall(v, s), Items: s.Items, OnlyFor: hash, Offered: isOffered(v, e, name)})
		}
	}
	if len(calls) == 0 {
		return calls
	}
	stop := stopForReuse(v, e, calls)
	shown, _ := state.ParseStepID(stop.Reuse)
	i := max(slices.IndexFunc(calls, func(c ChangedCall) bool { return c.Step == shown.Number }), 0)
	recorded, hash := query.SplitDifferenceID(stop.Accept)
	if calls[i].Shown = hash; recorded == "0" && calls[i].Step == shown.Number { // the call has moved to a callee
		calls[i].OnlyFor = hash
	}
	return slices.Concat(calls[i:i+1], calls[:i], calls[i+1:])
}

// isOffered reports whether the error of the attempt before e suggests reusing a step.
func isOffered(v *state.View, e *state.Execution, step string) bool {
	previous := v.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Attempt - 1})
	return previous != nil && previous.Result != nil && query.OfferedReuse(previous.Result) == step
}

// stopForReuse returns the stop of the attempt before e. If that has ended in another way, it returns the
// latest stop that offers one of the calls, or an empty one.
func stopForReuse(v *state.View, e *state.Execution, calls []ChangedCall) query.Stop {
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.Result == nil {
			continue
		}
		stop := query.StopOf(earlier.Result)
		shown, _ := state.ParseStepID(stop.Reuse)
		isPrevious := earlier.Attempt == e.Attempt-1 && stop != query.Stop{}
		if isPrevious || slices.ContainsFunc(calls, func(c ChangedCall) bool { return c.Step == shown.Number }) {
			return stop
		}
	}
	return query.Stop{}
}

// reusedAttempt returns the attempt with the result of the step in Replay.Reuse. If that step has
// failed, it returns nil, and the call replaces the step.
func reusedAttempt(d *core.Decision, c *stepCall) (*state.Execution, error) {
	earlier := d.LatestAttempt(state.StepID{Run: c.caller.Run, Number: c.Replay.Reuse})
	if earlier == nil {
		return nil, core.Refuse(core.CodeNotFound, "run %s has no step %d", c.caller.Run, c.Replay.Reuse)
	}
	if outcome := query.Outcome(&d.View, earlier.ID()); outcome != nil && outcome.Type != state.ResultValue {
		c.replaces = earlier.Step
		return nil, nil
	}
	return earlier, nil
}

// resumeForReuse resumes the step in Replay.Reuse with its own arguments, if query.ResumesForReuse.
// Otherwise it returns nil.
func resumeForReuse(d *core.Decision, c *stepCall) (*state.Execution, error) {
	id := state.StepID{Run: c.caller.Run, Number: c.Replay.Reuse}
	if id.Number == 0 || d.Step(id) == nil || !query.ResumesForReuse(&d.View, id) {
		return nil, nil
	}
	return resume(d, c, d.Step(id))
}

// resume gives a failed step another attempt with its own arguments, in place of a call.
func resume(d *core.Decision, c *stepCall, s *state.Step) (resumed *state.Execution, err error) {
	call := *c.SubmitStep
	call.Signature = s.Signature // the step keeps its arguments, so it keeps their names
	if s.Target == c.Target {
		resumed, err = reenter(d, &stepCall{SubmitStep: &call, caller: c.caller, requires: c.requires, replaces: s.Number})
	}
	if resumed == nil && err == nil {
		err = core.Refuse(core.CodeBadRequest, "step %s cannot resume for this call: provide its result with 'coflux runs repair', and then reuse it", s.ID())
	}
	return resumed, err
}

// reenterReused is reenter for a call that has failed together with the step that it has reused.
func reenterReused(d *core.Decision, c *stepCall, failed *state.Execution, reused *state.Step) (_ *state.Execution, err error) {
	source := d.LatestAttempt(reused.ID())
	if query.ResumesForReuse(&d.View, reused.ID()) {
		if source, err = resume(d, c, reused); err != nil {
			return nil, err
		}
	} else if outcome := query.Outcome(&d.View, source.ID()); outcome != nil && outcome.Type != state.ResultValue {
		return nil, nil
	}
	next := newAttemptForCaller(d, c.caller, d.Step(failed.ID().StepID()), failed)
	shareOutcome(d, next, source)
	return next, nil
}

// shareOutcome ends a new attempt with the outcome of an earlier call.
func shareOutcome(d *core.Decision, e, earlier *state.Execution) {
	e.Wait, e.CacheKey, e.DeferKey = state.WaitNone, "", "" // the result was not computed from these arguments
	d.End(e, &state.Result{Type: state.ResultCached, Link: earlier.ID().String()}, nil, 0)
}

// startReusingCall gives a new call the result of an earlier one.
func startReusingCall(d *core.Decision, c *stepCall, earlier *state.Execution) (StepResponse, error) {
	step, err := createStep(d, c)
	if err != nil {
		return StepResponse{}, err
	}
	shareOutcome(d, d.NewAttempt(step, c.caller.Workspace, 1, state.TierChild), earlier)
	resp := childResponse(step)
	resp.Replaces = c.Replay.Reuse
	recordCall(d, c.caller, c.SubmitStep, resp)
	return resp, nil
}

// replace removes a step from the history, because a later call has taken over its result.
func (r *replay) replace(step int) {
	isStep := func(c positionedCall) bool { return c.Number == step }
	r.calls = slices.DeleteFunc(r.calls, isStep)
	r.changed.dropStep(step)
	r.reusable = slices.DeleteFunc(r.reusable, func(c ChangedCall) bool { return c.Step == step })
}
