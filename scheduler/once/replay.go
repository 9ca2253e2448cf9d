package once

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A replayed call keeps the outcome of its own generation, whatever has happened to its key since.

// MatchedCall is a call that has resolved to an existing execution.
type MatchedCall struct {
	Caller *state.Execution
	Target string
	// IsRecorded reports whether the caller's history has the call.
	IsRecorded bool
}

// IsRefusal reports whether the outcome of e is an EffectRefused that a function with once= has raised
// by itself. One that only passes on the refusal of a call resumes instead, because a user may have
// rerun that call.
func IsRefusal(v *state.View, e *state.Execution) bool {
	last := query.Last(v, e.ID())
	return last != nil && last.Result.ReasonCode() == state.ReasonEffectRefused && query.FactsOf(last).Claimed && !query.HasRefusedCall(v, last.ID().StepID())
}

// WarnAboutEarlierGeneration tells a retry or a rerun that a call was not made in the current
// generation of its key.
func WarnAboutEarlierGeneration(d *core.Decision, c MatchedCall, e *state.Execution) {
	if c.Caller.Attempt == 1 || c.Caller.ReplayFrom != 0 || d.OnceKeyCount() == 0 {
		return
	}
	outcome := query.Outcome(&d.View, e.ID())
	if k := query.UndoneKey(&d.View, e); k != nil && outcome != nil && outcome.Type == state.ResultValue {
		d.Warn(
			c.Caller,
			fmt.Sprintf(
				"Attempt %d has the earlier result of %s (step %s), but the effect of its key %q has been undone since. To have that effect again, submit a new run.",
				c.Caller.Attempt,
				c.Target,
				e.ID().StepID(),
				k.Key,
			),
		)
	} else if !c.IsRecorded && IsRefusal(&d.View, e) { // otherwise the caller has handled it
		d.Warn(
			c.Caller,
			fmt.Sprintf(
				"Attempt %d did not call %s again, because it was refused. To try again, submit a new run, or run 'coflux runs rerun %s' and then rerun the workflow.",
				c.Caller.Attempt,
				c.Target,
				e.ID().StepID(),
			),
		)
	}
}
