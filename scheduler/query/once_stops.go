package query

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A task with on_unknown="stop" whose outcome is unknown ends its callers, so that no handler or clean-up
// acts on a guess. The leader attaches the reason to the outcome, and the agent ends the caller.

// ErrorEffectUnknown is the type of coflux.EffectUnknown.
const ErrorEffectUnknown = "coflux._errors.EffectUnknown"

// CallerStop returns why the callers of a call must stop instead of receiving its outcome, or "". last
// is the attempt that has that outcome.
func CallerStop(v *state.View, last *state.Execution) string {
	if last.Result.Type == state.ResultValue || wasCancelledForCleanup(v, last) {
		return ""
	}
	if k := KeyInDoubt(v, last); k != nil {
		return DescribeKeyInDoubt(v, k, k.Status == state.OnceFailed)
	}
	err := last.Result.Error
	wasNotRun := err != nil && err.Type == ErrorEffectUnknown && FactsOf(last).StopsCallers && !FactsOf(last).Claimed
	if wasNotRun && !isReplayedByCleanup(v, last) { // because of another call
		return err.Message
	}
	return ""
}

// isReplayedByCleanup reports whether a later attempt of an interrupted workflow receives the outcome of a
// call. It cannot make that call again, so a stop would be permanent. cleanupStop applies instead.
func isReplayedByCleanup(v *state.View, last *state.Execution) bool {
	root := v.LatestAttempt(state.StepID{Run: last.Run, Number: 1})
	return root != nil && root.Interruption != nil && root.CreatedAt > last.CompletedAt
}

// wasCancelledForCleanup reports whether the interruption of its workflow has ended a call. The workflow
// then receives the interruption, and cleanupStop applies.
func wasCancelledForCleanup(v *state.View, last *state.Execution) bool {
	if last.Result.Type != state.ResultCancelled || v.Step(last.ID().StepID()).Cleanup {
		return false
	}
	root := v.LatestAttempt(state.StepID{Run: last.Run, Number: 1})
	return root != nil && root.Interruption != nil && last.CompletedAt >= root.Interruption.At
}

// KeyInDoubt returns the key of a step with on_unknown="stop" if its outcome is unknown, or nil. A key that
// may be sent again counts too if an attempt may have had its effect: the receiver would recognize a
// repetition, but a handler cannot know the outcome.
func KeyInDoubt(v *state.View, last *state.Execution) *state.OnceKey {
	step := last.ID().StepID()
	for k := range v.OnceKeysByStep(step) {
		if k.Workspace != last.Workspace || k.Status != state.OnceUnknown && k.Status != state.OnceFailed {
			continue
		}
		stops, inDoubt := false, k.Status == state.OnceUnknown
		for attempt := range v.Attempts(step) {
			facts := FactsOf(attempt)
			stops = stops || facts.StopsCallers
			isOpen := facts.Raised == state.ErrorInDoubt ||
				(wasInterrupted(attempt.Result) && !WasKilledWithoutEffect(attempt))
			inDoubt = inDoubt || facts.Claimed && isOpen
		}
		if stops && inDoubt {
			return k
		}
	}
	return nil
}

func wasInterrupted(r *state.Result) bool {
	return r != nil && r.Type != state.ResultSuspended && !HasKnownOutcome(r)
}

// HasUnknownEffect reports whether a user has to find out if the call of a key has had its effect.
func HasUnknownEffect(v *state.View, k *state.OnceKey) bool {
	if k.Status != state.OnceFailed {
		return k.Status == state.OnceUnknown
	}
	last := v.LatestAttempt(k.Owner().StepID())
	return last != nil && last.Result != nil && KeyInDoubt(v, last) != nil
}

// ResolveAdvice returns the end of a sentence about the unknown outcome of a step. The command is
// refused once the outcome is known, so it does no harm in an old error.
func ResolveAdvice(step state.StepID) string {
	return "check that, and report it with 'coflux failures resolve " + step.String() + "'."
}

// StepToResolve returns the step of the ResolveAdvice in a message.
func StepToResolve(message string) (step state.StepID, ok bool) {
	_, rest, _ := strings.Cut(message, "'coflux failures resolve ")
	id, _, _ := strings.Cut(rest, "'")
	return state.ParseStepID(id)
}

func DescribeKeyInDoubt(v *state.View, k *state.OnceKey, canResend bool) string {
	text := fmt.Sprintf("%s, with the key %q, may or may not have had its effect", k.Target, k.Key)
	var furtherAdvice string
	// A later attempt has only been refused, so its error would repeat this one.
	if owner := v.Execution(k.Owner()); owner != nil && owner.Result != nil {
		if cause, _, _ := strings.Cut(DescribeFailure(owner.Result), "\n"); cause != "" {
			text += " (" + strings.TrimSuffix(strings.TrimPrefix(cause, "EffectUnknown: "), ".") + ")"
		}
		_, furtherAdvice, _ = strings.Cut(LossReason(owner.Result), " resolve "+k.Owner().StepID().String()+"'.")
	}
	text += ": "
	if canResend {
		text += "retry the run, which sends the same idempotency key, or "
	}
	return text + ResolveAdvice(k.Owner().StepID()) + DescribeEndedWindow(k) + furtherAdvice
}
