package calls

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// derivedInputKey matches the keys that the SDK derives from a question's content. With any other
// key, the user has chosen to share the answer.
var derivedInputKey = regexp.MustCompile(`^[0-9a-f]{16}$`)

// warnIfApprovalIsShared warns, once for each input, if a second call gets the answer to a
// confirmation or a yes-or-no question. Other answers are often settings, which are shared on
// purpose. The SDK detects a step that asks twice.
func warnIfApprovalIsShared(d *core.Decision, in *state.Input, caller *state.Execution) {
	isApproval := in.Schema == "" || strings.Contains(in.Schema, `"boolean"`)
	if in.ReusedBy != "" || !isApproval || !derivedInputKey.MatchString(in.Key) {
		return
	}
	id, _ := state.ParseExecutionID(in.Execution)
	if !areSeparateCalls(&d.View, d.Execution(id), caller) {
		return
	}
	updated := *in
	updated.ReusedBy = caller.ID().String()
	d.Put(&updated)
	d.WarnRun(caller, fmt.Sprintf("Steps %d and %d asked equal questions, so one answer (%s) applies to both. "+
		"To ask each time, use Prompt(..., reuse_answer=False). To share the answer on purpose, give the prompt a key with with_key().",
		id.Step, caller.Step, in.ID()))
}

// areSeparateCalls reports whether second is known to be an additional call, and not a repetition
// of first. A caller that restarts may repeat its calls as new steps, so both must stem from one
// attempt of their closest common step.
func areSeparateCalls(v *state.View, first, second *state.Execution) bool {
	if first == nil || first.Step == second.Step {
		return false
	}
	run := first.Run
	var branch *state.Execution // the call of first that leads to the question
	for first.Step != second.Step {
		if first.Step > second.Step { // a step has a higher number than its caller
			if mayBeCalledAgain(v, first) {
				return false
			}
			branch, first = first, core.ParentOf(v, first.ID().StepID())
		} else {
			if v.Step(second.ID().StepID()).Item != nil { // it repeats an item of a batch
				return false
			}
			second = core.ParentOf(v, second.ID().StepID())
		}
		if first == nil || second == nil || first.Run != run || second.Run != run {
			return false
		}
	}
	return first.Attempt == second.Attempt || branch != nil && hasReplayed(v, second, branch.ID().StepID())
}

// mayBeCalledAgain reports whether e has ended without a value, so that its caller may retry it.
func mayBeCalledAgain(v *state.View, e *state.Execution) bool {
	outcome := core.Outcome(v, e.ID())
	return outcome != nil && outcome.Type != state.ResultValue
}

// hasReplayed reports whether one of the calls of e has reused a step.
func hasReplayed(v *state.View, e *state.Execution, step state.StepID) bool {
	parent := e.ID().String()
	for attempt := range v.Attempts(step) {
		for hit := range v.HitsByExecution(attempt.ID()) {
			if hit.Parent == parent {
				return true
			}
		}
	}
	return false
}
