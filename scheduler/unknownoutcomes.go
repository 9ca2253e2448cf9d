package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// matchUnknownOutcome returns an earlier execution of a call with restart=False that started, and
// then neither returned nor raised. It may have had its effect, so the call is not made again.
func (d *decision) matchUnknownOutcome(c *stepCall) (found *state.Execution) {
	if !c.own || !c.Once || c.key == "" {
		return nil
	}
	replaysOther := d.replaysOtherStep(c.caller, c.key)
	d.anyWithMemoKey(c.caller, c.key, func(e *state.Execution) bool {
		if started := interruptedAttempt(&d.View, e); started != nil && !replaysOther(e) {
			found = firstAttempt(&d.View, started)
		}
		return found != nil
	})
	return found
}

// interruptedAttempt returns the last attempt of e's step that has started in e's workspace, unless
// there is none or it has returned or raised.
func interruptedAttempt(v *state.View, e *state.Execution) (started *state.Execution) {
	for attempt := range v.Attempts(e.ID().StepID()) {
		if attempt.Workspace == e.Workspace && attempt.Node != "" {
			started = attempt
		}
	}
	if started != nil && hasKnownOutcome(started.Result) {
		return nil
	}
	return started
}

// hasKnownOutcome reports whether a result, which may be nil, was returned or raised by the function.
func hasKnownOutcome(r *state.Result) bool {
	return r != nil && !r.Lost() && (r.Type == state.ResultValue || r.Type == state.ResultError || r.Type == state.ResultRecurred)
}

// recordNotRepeated explains why a caller that was restarted gets the timeout or cancellation of e
// again. The step takes the call's timeout, so that a rerun of the step can get more time.
func (d *decision) recordNotRepeated(c *stepCall, e *state.Execution) {
	if !c.own || !c.Once || c.caller.ReplayFrom != 0 {
		return
	}
	outcome := Outcome(&d.View, e.ID())
	if outcome == nil || hasKnownOutcome(outcome) || outcome.Lost() {
		return
	}
	if step := *d.Step(e.ID().StepID()); step.Timeout != c.Timeout && c.Timeout >= 0 && c.Timeout <= maxBackoff {
		step.Timeout = c.Timeout
		d.Put(&step)
	}
	if c.Replay.Execution == "" { // otherwise the caller has handled the failure
		d.warn(c.caller, fmt.Sprintf("Attempt %d did not call %s again: it has restart=False, and was stopped when it may already have had its effect. "+
			"While step %s has no result, either provide one with 'coflux runs repair %[3]s --value VALUE', or, if it had no effect, run 'coflux runs rerun %[3]s', and then rerun the workflow.",
			c.caller.Attempt, c.Target, e.ID().StepID()))
	}
}

// noteOnceCall remembers a call with restart=False that has a memo option, and therefore no key by
// which matchUnknownOutcome could find it.
func (r *replay) noteOnceCall(o state.Observation) {
	if o.Kind != state.ObservedCall {
		return
	}
	id, _ := state.ParseExecutionID(o.Key)
	// A user's rerun of the step does not replace the attempt whose outcome was unknown.
	if s := r.v.Step(id.StepID()); s != nil && s.Once && r.onceCalls[o.Call].StepID() != id.StepID() {
		r.onceCalls[o.Call] = id
	}
}

// unknownOutcomes returns records that resolve such calls to their earlier steps, unless those have
// returned or raised by themselves. If a user has rerun or repaired a step, that attempt counts.
func (r *replay) unknownOutcomes() (records []state.Observation) {
	for _, call := range slices.Sorted(maps.Keys(r.onceCalls)) {
		id := r.onceCalls[call]
		if hasKnownOutcome(Outcome(r.v, id)) {
			continue
		}
		latest := r.v.LatestAttempt(id.StepID())
		outcome := Outcome(r.v, latest.ID())
		if interruptedAttempt(r.v, latest) != nil || outcome != nil && outcome.Type == state.ResultValue {
			records = append(records, state.Observation{Kind: state.ObservedCall, Call: call, Key: firstAttempt(r.v, latest).ID().String()})
		}
	}
	return records
}
