package core

import (
	"fmt"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A task with on_unknown="stop" whose outcome is unknown ends its callers, so that no handler or clean-up
// acts on a guess. The leader attaches the reason to the outcome, and the agent ends the caller.

// ErrorEffectUnknown is the type of coflux.EffectUnknown.
const ErrorEffectUnknown = "coflux._errors.EffectUnknown"

// CallerStop returns why the callers of a call must stop instead of receiving its outcome, or "". last
// is the attempt that has that outcome.
func CallerStop(v *state.View, last *state.Execution) string {
	if last.Result.Type == state.ResultValue || v.OnceKeyCount() == 0 {
		return ""
	}
	if reason := keyStop(v, last); reason != "" {
		return reason
	}
	if err := last.Result.Error; err != nil && err.Type == ErrorEffectUnknown && FactsOf(last).StopsCallers && !FactsOf(last).Claimed {
		return err.Message // it was not run, because of another call with its key
	}
	return ""
}

// keyStop is like CallerStop, for a step that owns its key. A key that may be sent again counts too if an
// attempt was interrupted: the receiver would recognize a repetition, but a handler cannot know the outcome.
func keyStop(v *state.View, last *state.Execution) string {
	step := last.ID().StepID()
	for k := range v.OnceKeysByStep(step) {
		if k.Workspace != last.Workspace || k.Status != state.OnceUnknown && k.Status != state.OnceFailed {
			continue
		}
		stops, inDoubt := false, k.Status == state.OnceUnknown
		for attempt := range v.Attempts(step) {
			facts := FactsOf(attempt)
			stops = stops || facts.StopsCallers
			inDoubt = inDoubt || facts.Claimed && wasInterrupted(attempt.Result)
		}
		if stops && inDoubt {
			return describeKeyInDoubt(v, k, last)
		}
	}
	return ""
}

func wasInterrupted(r *state.Result) bool {
	return r != nil && r.Type != state.ResultSuspended && !HasKnownOutcome(r)
}

func describeKeyInDoubt(v *state.View, k *state.OnceKey, last *state.Execution) string {
	step, cause := last.ID().StepID(), describeFailure(last.Result)
	if cause != "" {
		cause = " (" + cause + ")"
	}
	text := fmt.Sprintf("%s, step %s, with the key %s, may or may not have had its effect%s.\n", last.Target, step, strconv.Quote(k.Key), cause)
	if k.Status == state.OnceFailed {
		text += "It has read its idempotency key, so a rerun can safely send it again. Otherwise:\n"
	}
	return text + fmt.Sprintf("Find out what has happened. If it has had its effect, provide its result with 'coflux runs repair %s --value VALUE'. If it has had none, run: coflux %s",
		step, UndoCommand(v, k))
}

// cleanupStop is like CallerStop, for all calls of a run and of the runs that it has called.
func cleanupStop(v *state.View, run, workspace string) string {
	if v.OnceKeyCount() == 0 {
		return ""
	}
	for e := range v.RunExecutions(run, 2) {
		reason := ""
		if root := SpawnedRoot(v, e); root != nil {
			reason = cleanupStop(v, root.Run, workspace)
		} else if e.Workspace == workspace && e.Result != nil && e.Result.Retry == 0 {
			reason = keyStop(v, e)
		}
		if reason != "" {
			return reason
		}
	}
	return ""
}
