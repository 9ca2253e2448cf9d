package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Effect is a call that a strict run must not repeat.
type Effect struct {
	*state.Step
	// Declared reports that the run shows the effect: the call has restart=False, has read its
	// idempotency key, or has failed without failing its caller. Other calls may only compute.
	Declared bool
	// Exclusive reports that it has restart=False, and has not raised an exception.
	Exclusive bool
	KeyRead   bool
}

// effectOf reports whether a step may have had an effect by itself: it has a declared effect, has
// succeeded or is in progress, has recorded items of a batch, or has received an answer or an event.
func effectOf(v *state.View, s *state.Step) (e Effect, ok bool) {
	latest := v.LatestAttempt(s.ID())
	outcome := Outcome(v, latest.ID())
	keyRead := HasReadKey(v, s.ID())
	e = Effect{Step: s, Declared: keyRead, KeyRead: keyRead}
	if outcome == nil || outcome.Type == state.ResultValue {
		e.Declared, e.Exclusive = e.Declared || s.Once, s.Once
		return e, true
	}
	if s.Once {
		e.Exclusive = InterruptedAttempt(v, latest) != nil
		e.Declared = e.Declared || e.Exclusive || latest.Node != ""
	}
	e.Declared = e.Declared || outcome.ReasonCode() == state.ReasonEffectUnknown || wasSwallowed(v, s)
	return e, e.Declared || hasItemProgress(v, latest) || hasReceivedDecision(v, s.ID())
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
		spawned := map[string]bool{}
		for e := range v.Attempts(step.ID()) {
			pending = slices.AppendSeq(pending, v.Children(e.ID()))
			if e.Result == nil || e.Result.Type != state.ResultSpawned {
				continue
			}
			run := state.ExtractRunID(e.Result.Link)
			if v.Run(run) == nil || HasContinued(v, run) { // its calls are no longer all in the tables
				effects = append(effects, Effect{Step: step, Exclusive: step.Once})
			}
			if v.Run(run) != nil && !spawned[run] {
				spawned[run], pending = true, append(pending, v.Step(state.StepID{Run: run, Number: 1}))
			}
		}
	}
	return effects
}

// IsDecided reports whether an input has an answer or an event.
func IsDecided(in *state.Input) bool {
	r := in.Response
	return r != nil && (r.Type == state.ResponseValue || r.Type == state.ResponseDismissed || r.Type == state.ResponseEvent && !in.HasUnconsumedEvent())
}

// InterruptedAttempt returns the last attempt of e's step that has started in e's workspace, unless
// there is none or it has returned or raised.
func InterruptedAttempt(v *state.View, e *state.Execution) (started *state.Execution) {
	for attempt := range v.Attempts(e.ID().StepID()) {
		if attempt.Workspace == e.Workspace && attempt.Node != "" && (attempt.Result == nil || attempt.Result.Link == "") { // not one that has joined a key
			started = attempt
		}
	}
	if started != nil && HasKnownOutcome(started.Result) {
		return nil
	}
	return started
}

// HasKnownOutcome reports whether the function has returned a result, which may be nil, or has
// raised it without doubting its effect.
func HasKnownOutcome(r *state.Result) bool {
	return r != nil && !r.Lost() && r.ReasonCode() != state.ReasonEffectUnknown && (r.Type == state.ResultValue || r.Type == state.ResultError || r.Type == state.ResultRecurred)
}
