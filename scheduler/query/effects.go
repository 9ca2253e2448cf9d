package query

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Effect is a call that a strict run must not repeat.
type Effect struct {
	*state.Step
	// Declared reports that the run shows the effect: the call has restart=False or once=, has read its
	// idempotency key, or has failed without failing its caller. Other calls may only compute.
	Declared bool
	// Exclusive reports that it has restart=False or once=, and has not raised an exception.
	Exclusive bool
	KeyRead   bool
}

// effectOf reports whether a step may have had an effect by itself: it has a declared effect, has
// succeeded or is in progress, has recorded items of a batch, or has received an answer or an event.
func effectOf(v *state.View, s *state.Step) (e Effect, ok bool) {
	latest := v.LatestAttempt(s.ID())
	outcome := Outcome(v, latest.ID())
	keyRead, keyed := HasReadKey(v, s.ID()), UsesOnceKey(v, latest)
	e = Effect{Step: s, Declared: keyRead, KeyRead: keyRead}
	switch {
	case outcome == nil || outcome.Type == state.ResultValue:
		e.Exclusive = s.Once || keyed
		e.Declared = e.Declared || e.Exclusive
		return e, true
	case WasRefused(v, s.ID()) && !isInDoubt(v, Last(v, latest.ID())):
		e.Declared, e.KeyRead = false, false
	case !keyRead && hasFailedWithoutEffect(v, s.ID()):
	case s.Once || keyed && s.Type == state.TypeTask: // a workflow has its effects in its calls
		e.Exclusive = InterruptedAttempt(v, latest) != nil || keyed && isInDoubt(v, Last(v, latest.ID()))
		e.Declared = e.Declared || e.Exclusive || latest.Node != ""
	}
	if FoundKeyInDoubt(outcome) {
		e.Declared, e.Exclusive = true, true
	}
	e.Declared = e.Declared || outcome.ReasonCode() == state.ReasonEffectUnknown || wasSwallowed(v, s)
	return e, e.Declared || HasItemProgress(v, latest) || hasReceivedDecision(v, s.ID())
}

// UsesOnceKey reports whether e's step has claimed or joined a key of once=, or shares the outcome of
// a step that has.
func UsesOnceKey(v *state.View, e *state.Execution) bool {
	for e != nil {
		for attempt := range v.Attempts(e.ID().StepID()) {
			// A hit in the cache is never assigned to a node, unlike a call that joins a key.
			if facts := FactsOf(attempt); facts.Claimed || facts.Once != nil || hasSharedOnceResult(attempt) {
				return true
			}
		}
		if e = LastAttempt(v, e); e.Result == nil || e.Result.Link == "" {
			break
		}
		next, _ := state.ParseExecutionID(e.Result.Link)
		for range v.OnceKeysByStep(next.StepID()) { // its run may have been archived
			return true
		}
		e = v.Execution(next)
	}
	return false
}

// isInDoubt reports whether the failed execution e, which has claimed a key, may have had its effect.
func isInDoubt(v *state.View, e *state.Execution) bool {
	for k := range v.OnceKeysByStep(e.ID().StepID()) {
		if k.Status == state.OnceUnknown {
			return true
		}
	}
	return InterruptedAttempt(v, e) != nil
}

// FoundKeyInDoubt reports whether a call was not run because the outcome of its key is unknown. Unlike
// an EffectUnknown that the function raises, this one has no reason code.
func FoundKeyInDoubt(r *state.Result) bool {
	return r.Error != nil && strings.HasSuffix(r.Error.Type, ".EffectUnknown") && r.ReasonCode() != state.ReasonEffectUnknown
}

// WasRefused reports whether a step has run, and has raised coflux.EffectRefused each time.
func WasRefused(v *state.View, id state.StepID) (refused bool) {
	for e := range v.Attempts(id) {
		wasHeld := e.Result != nil && e.Result.Type == state.ResultSuspended && !FactsOf(e).Claimed && FactsOf(v.LatestAttempt(id)).Claimed
		if e.Node == "" || wasHeld {
			continue
		}
		if refused = Outcome(v, e.ID()).ReasonCode() == state.ReasonEffectRefused && e.Result.Retry == 0; !refused {
			break
		}
	}
	return refused
}

// hasFailedWithoutEffect reports whether a step has run, and each attempt is known to have had no effect.
func hasFailedWithoutEffect(v *state.View, id state.StepID) (hasRun bool) {
	for e := range v.Attempts(id) {
		if facts := FactsOf(e); e.Node != "" && facts.Raised != state.ErrorWithoutEffect && !facts.NoEffect {
			return false
		}
		hasRun = hasRun || e.Node != ""
	}
	return hasRun
}

// WasNotCalled reports whether a step was stopped before it started, because it might have repeated another.
func WasNotCalled(v *state.View, id state.StepID) bool {
	e := v.LatestAttempt(id)
	return e.Attempt == 1 && e.Node == "" && FactsOf(e).StopsCallers
}

// wasSwallowed reports whether the attempt that made a failed call has succeeded.
func wasSwallowed(v *state.View, s *state.Step) bool {
	caller, _ := state.ParseExecutionID(s.Parent)
	outcome := Outcome(v, caller)
	return outcome != nil && outcome.Type == state.ResultValue && caller.Step > 1
}

func hasReceivedDecision(v *state.View, id state.StepID) bool {
	for e := range v.Attempts(id) {
		for in := range v.InputsByExecution(e.ID()) {
			if IsDecided(in) {
				return true
			}
		}
	}
	return false
}

// EffectsOf returns the calls that may have had an effect, among a step and its descendants.
func EffectsOf(v *state.View, s *state.Step) (effects []Effect) {
	for pending := []*state.Step{s}; len(pending) > 0; pending = pending[1:] {
		step := pending[0]
		if e, ok := effectOf(v, step); ok {
			effects = append(effects, e)
		}
		spawned, attempts := map[string]bool{}, slices.Collect(v.Attempts(step.ID()))
		if reused := ReusedStep(v, step.ID()); reused != nil {
			attempts = slices.AppendSeq(attempts, v.Attempts(reused.ID()))
		}
		for _, e := range attempts {
			pending = slices.AppendSeq(pending, v.Children(e.ID()))
			if e.Result == nil || e.Result.Type != state.ResultSpawned {
				continue
			}
			run := state.ExtractRunID(e.Result.Link)
			if v.Run(run) == nil || HasContinued(v, run) { // its calls are no longer all in the tables
				effects = append(effects, Effect{Step: step, Exclusive: step.Once || hasUsedOnceKey(v, run)})
			}
			if v.Run(run) != nil && !spawned[run] {
				spawned[run], pending = true, append(pending, v.Step(state.StepID{Run: run, Number: 1}))
			}
		}
	}
	return effects
}

// hasUsedOnceKey reports whether a run, which may be archived, owns a key that may have had its effect.
func hasUsedOnceKey(v *state.View, run string) bool {
	for k := range v.OnceKeysByRun(run) {
		if k.Status != state.OnceFailed && !k.IsOpen() {
			return true
		}
	}
	return false
}

// IsDecided reports whether an input has an answer or an event.
func IsDecided(in *state.Input) bool {
	r := in.Response
	return r != nil && (r.Type == state.ResponseValue || r.Type == state.ResponseDismissed || r.Type == state.ResponseEvent && !in.HasUnconsumedEvent())
}

// InterruptedAttempt returns the last attempt of e's step that has started in e's workspace, unless
// there is none, it has returned or raised, or a user has reported that it has had no effect.
func InterruptedAttempt(v *state.View, e *state.Execution) (started *state.Execution) {
	for attempt := range v.Attempts(e.ID().StepID()) {
		if attempt.Workspace == e.Workspace && attempt.Node != "" && (attempt.Result == nil || attempt.Result.Link == "") { // not one that has joined a key
			started = attempt
		}
	}
	if started != nil && (HasKnownOutcome(started.Result) || FactsOf(started).NoEffect) {
		return nil
	}
	if started != nil && WasKilledWithoutEffect(started) {
		return nil
	}
	return started
}

// WasKilledWithoutEffect reports whether an attempt with once= was abandoned, and its agent has observed
// that it had done nothing to the outside.
func WasKilledWithoutEffect(e *state.Execution) bool {
	isAbandoned := e.Result != nil && e.Result.Type == state.ResultAbandoned
	return isAbandoned && FactsOf(e).Raised == state.ErrorWithoutEffect
}

// MayHaveActedBeforeSuspension reports whether an attempt of e's step has suspended after it had claimed a
// key, and without reading its idempotency key. Nobody has judged what that attempt has done.
func MayHaveActedBeforeSuspension(v *state.View, e *state.Execution) bool {
	step := e.ID().StepID()
	for attempt := range v.Attempts(step) {
		isSuspended := attempt.Result != nil && attempt.Result.Type == state.ResultSuspended
		if isSuspended && FactsOf(attempt).Claimed {
			return !HasReadKey(v, step)
		}
	}
	return false
}

// HasKnownOutcome reports whether the function has returned a result, which may be nil, or has
// raised it without doubting its effect.
func HasKnownOutcome(r *state.Result) bool {
	return r != nil && !r.Lost() && r.ReasonCode() != state.ReasonEffectUnknown && (r.Type == state.ResultValue || r.Type == state.ResultError || r.Type == state.ResultRecurred)
}

// MayHaveEffects reports whether a run has a call without once= that has not simply failed.
func MayHaveEffects(v *state.View, run *state.Run, includeMemoized bool) bool {
	for e := range v.RunExecutions(run.ID, 2) {
		if e.Workspace != run.Workspace || (e.MemoKey != "" && !includeMemoized) || FactsOf(e).Claimed {
			continue
		}
		outcome := Outcome(v, e.ID())
		if outcome == nil || outcome.Type == state.ResultValue || v.Step(e.ID().StepID()).Type == state.TypeWorkflow {
			return true
		}
	}
	return false
}

// hasSharedOnceResult reports whether the process of e has found the result of its once key.
func hasSharedOnceResult(e *state.Execution) bool {
	return e.Node != "" && e.Origin == nil && e.Result != nil && e.Result.Type == state.ResultCached
}

// FactsOf returns the facts of an execution. Older versions record none, so this is the one place
// that derives them from the text of a result.
func FactsOf(e *state.Execution) (facts state.Facts) {
	if e.Facts != nil {
		facts = *e.Facts
	}
	switch r := e.Result; {
	case r == nil:
	case r.Type == state.ResultCancelled && facts.CancelledBy == "":
		facts.CancelledBy = r.CancelledBy()
	case r.Error == nil || facts.Raised != "":
	case strings.HasSuffix(r.Error.Type, "TimeoutError"):
		facts.Raised = state.ErrorTimeout
	case strings.HasSuffix(r.Error.Type, "ExecutionCancelled"):
		facts.Raised = state.ErrorCancelled
	}
	return facts
}

// HasReadKey reports whether any attempt of a step, or of one that it has reused, has read its idempotency key.
func HasReadKey(v *state.View, id state.StepID) bool {
	for e := range v.Attempts(id) {
		if e.Facts != nil && e.Facts.KeyRead {
			return true
		}
	}
	reused := ReusedStep(v, id)
	return reused != nil && HasReadKey(v, reused.ID())
}
