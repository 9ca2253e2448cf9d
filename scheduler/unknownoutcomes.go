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

// warnIfNotRepeated explains why a caller that was restarted gets the timeout or cancellation of e
// again.
func (d *decision) warnIfNotRepeated(c *stepCall, e *state.Execution) {
	if !c.own || !c.Once || c.caller.ReplayFrom != 0 || c.Replay.Execution != "" {
		return
	}
	outcome := Outcome(&d.View, e.ID())
	if outcome == nil || hasKnownOutcome(outcome) || outcome.Lost() {
		return
	}
	d.record(c.caller, &Observed{Warning: fmt.Sprintf("%s has restart=False, and was stopped after it had started, so it may have had its effect and is not called again. "+
		"If it had none, run 'coflux runs rerun %s', and then rerun the workflow. Otherwise, provide its result with 'coflux runs repair %[2]s --value VALUE'.", c.Target, e.ID().StepID())})
}
