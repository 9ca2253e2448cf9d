package calls

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// A replayed call keeps the outcome of its own generation, whatever has happened to its key since.

// matchRefused returns an earlier execution of a call with once= that its receiver has refused.
func matchRefused(d *core.Decision, c *stepCall) (found *state.Execution) {
	if !c.own || c.key == "" || c.caller.Attempt == 1 {
		return nil
	}
	replaysOther := replaysOtherStep(d, c.caller, c.key)
	anyWithMemoKey(d, c.caller, c.key, func(e *state.Execution) bool {
		if latest := d.LatestAttempt(e.ID().StepID()); latest.Workspace == c.caller.Workspace && isRefusal(&d.View, latest) && !replaysOther(latest) {
			found = core.FirstAttempt(&d.View, latest)
		}
		return found != nil
	})
	return found
}

// isRefusal reports whether the outcome of e is an EffectRefused that a function with once= has raised
// by itself. One that only passes on the refusal of a call resumes instead, because a user may have
// rerun that call.
func isRefusal(v *state.View, e *state.Execution) bool {
	last := core.Last(v, e.ID())
	return last != nil && last.Result.ReasonCode() == state.ReasonEffectRefused && core.FactsOf(last).Claimed && !core.HasRefusedCall(v, last.ID().StepID())
}

// warnAboutEarlierGeneration tells a retry or a rerun that a call was not made in the current
// generation of its key.
func warnAboutEarlierGeneration(d *core.Decision, c *stepCall, e *state.Execution) {
	if c.caller.Attempt == 1 || c.caller.ReplayFrom != 0 || d.OnceKeyCount() == 0 {
		return
	}
	outcome := core.Outcome(&d.View, e.ID())
	if k := core.UndoneKey(&d.View, e); k != nil && outcome != nil && outcome.Type == state.ResultValue {
		d.Warn(c.caller, fmt.Sprintf("Attempt %d has the earlier result of %s (step %s), but the effect of its key %q has been undone since. To have that effect again, submit a new run.",
			c.caller.Attempt, c.Target, e.ID().StepID(), k.Key))
	} else if c.Replay.Execution == "" && isRefusal(&d.View, e) { // otherwise the caller has handled it
		d.Warn(c.caller, fmt.Sprintf("Attempt %d did not call %s again, because it was refused. To try again, submit a new run, or run 'coflux runs rerun %s' and then rerun the workflow.",
			c.caller.Attempt, c.Target, e.ID().StepID()))
	}
}
