package scheduler

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A user can decide that a changed call is the same as an earlier one. The attempt lists the earlier
// steps, and its agent names one of them with each call at which a strict run would stop. That call
// gets its own step, which links to the earlier one, so later attempts match it like any other. If the
// earlier one has failed, the new step runs, with the same idempotency key.

// maxReuse is the maximum number of steps in RerunStep.Reuse.
const maxReuse = 1000

// checkReuse returns an error unless the results of the steps can be reused by a rerun of root.
func (d *decision) checkReuse(root state.StepID, steps []string) error {
	switch {
	case len(steps) > maxReuse:
		return refuse(CodeBadRequest, "%d steps cannot be reused at once: the maximum is %d. Reuse the steps that have called them instead", len(steps), maxReuse)
	case len(steps) > 0 && !d.Run(root.Run).Durable:
		return refuse(CodeBadRequest, "run %s is not durable, so a rerun cannot reuse a step", root.Run)
	}
	for i, name := range steps {
		id, ok := state.ParseStepID(name)
		if !ok || d.Step(id) == nil || d.Step(id).Parent == "" || !d.wasCalledBy(id, root) {
			return refuse(CodeNotFound, "step %s cannot be reused, because it is not a call that step %s has made", strconv.Quote(name), root)
		}
		if slices.Contains(steps[:i], name) {
			return refuse(CodeBadRequest, "step %s is listed twice: each result can be reused for one call", name)
		}
		if outcome := Outcome(&d.View, d.LatestAttempt(id).ID()); outcome != nil && outcome.Type != state.ResultValue && !hasReadKey(&d.View, id) {
			return &Error{Code: CodeBadRequest, Message: "step " + name + " has no result to reuse, because it did not succeed",
				Hint: "provide its result with 'coflux runs repair', or make the new call with the --accept command that the run's error shows"}
		}
	}
	return nil
}

// wasCalledBy reports whether a step is a descendant of another.
func (d *decision) wasCalledBy(id, ancestor state.StepID) bool {
	for caller := parentOf(&d.View, id); caller != nil; caller = parentOf(&d.View, caller.ID().StepID()) {
		if caller.ID().StepID() == ancestor {
			return true
		}
	}
	return false
}

// reusableCalls returns the steps in e.Reuse that earlier attempts of e's step have called.
func reusableCalls(v *state.View, e *state.Execution) (calls []ChangedCall) {
	for _, name := range e.Reuse {
		id, _ := state.ParseStepID(name)
		if s := v.Step(id); s != nil && s.Parent != "" && parentOf(v, id).ID().StepID() == e.ID().StepID() {
			calls = append(calls, ChangedCall{RecordedCall: RecordedCall{s.Number, s.Target}, Items: s.Items})
		}
	}
	return calls
}

// reusedAttempt returns the attempt with the result of the step in Replay.Reuse. If that step has
// failed, it returns nil, and the call replaces the step.
func (d *decision) reusedAttempt(c *stepCall) (*state.Execution, error) {
	earlier := d.LatestAttempt(state.StepID{Run: c.caller.Run, Number: c.Replay.Reuse})
	if earlier == nil {
		return nil, refuse(CodeNotFound, "run %s has no step %d", c.caller.Run, c.Replay.Reuse)
	}
	if outcome := Outcome(&d.View, earlier.ID()); outcome != nil && outcome.Type != state.ResultValue {
		c.replaces = earlier.Step
		return nil, nil
	}
	return earlier, nil
}

// startReusingCall gives a new call the result of an earlier one.
func (d *decision) startReusingCall(c *stepCall, earlier *state.Execution) (Response, error) {
	step, err := d.createStep(c)
	if err != nil {
		return Response{}, err
	}
	e := d.newAttempt(step, c.caller.Workspace, 1, state.TierChild)
	e.Wait, e.CacheKey, e.DeferKey = state.WaitNone, "", "" // the result was not computed from these arguments
	d.end(e, &state.Result{Type: state.ResultCached, Link: earlier.ID().String()}, nil, 0)
	resp := childResponse(step)
	resp.Replaces = c.Replay.Reuse
	d.recordCall(c.caller, c.SubmitStep, resp)
	return resp, nil
}

// reuseWarning returns the text that records a user's decision.
func (d *decision) reuseWarning(target string, steps []string) string {
	what := "the result of step " + steps[0]
	if len(steps) > 1 {
		what = "the results of step " + steps[0] + " and " + strconv.Itoa(len(steps)-1) + " more"
	}
	return target + " may use " + what + " for another call, because " + cmp.Or(d.author(), "a user") + " has chosen to reuse it."
}

// replace removes a step from the history, because a later call has taken over its result.
func (r *replay) replace(step int) {
	isStep := func(c positionedCall) bool { return c.Number == step }
	r.calls = slices.DeleteFunc(r.calls, isStep)
	r.changed.dropStep(step)
	r.reusable = slices.DeleteFunc(r.reusable, func(c ChangedCall) bool { return c.Step == step })
}
