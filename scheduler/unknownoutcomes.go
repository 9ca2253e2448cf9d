package scheduler

import (
	"fmt"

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
