package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// effect is a call that a strict run must not repeat.
type effect struct {
	*state.Step
	// declared reports that the run shows the effect: the call has restart=False, has read its
	// idempotency key, or has failed without failing its caller. Other calls may only compute.
	declared bool
	// exclusive reports that it has restart=False, and has not raised an exception.
	exclusive bool
	keyRead   bool
}

// effectOf reports whether a step may have had an effect by itself: it has a declared effect, has
// succeeded or is in progress, has recorded items of a batch, or has received an answer or an event.
func effectOf(v *state.View, s *state.Step) (e effect, ok bool) {
	latest := v.LatestAttempt(s.ID())
	outcome := Outcome(v, latest.ID())
	keyRead := hasReadKey(v, s.ID())
	e = effect{Step: s, declared: keyRead, keyRead: keyRead}
	if outcome == nil || outcome.Type == state.ResultValue {
		e.declared, e.exclusive = e.declared || s.Once, s.Once
		return e, true
	}
	if s.Once {
		e.exclusive = interruptedAttempt(v, latest) != nil
		e.declared = e.declared || e.exclusive || latest.Node != ""
	}
	e.declared = e.declared || outcome.ReasonCode() == state.ReasonEffectUnknown || wasSwallowed(v, s)
	return e, e.declared || hasItemProgress(v, latest) || hasReceivedDecision(v, s.ID())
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
			if isDecided(in) {
				return true
			}
		}
	}
	return false
}

// failedTargetsOf returns the targets of the descendants of a step whose failure may have caused its
// own.
func failedTargetsOf(v *state.View, s *state.Step) (targets []string) {
	for pending := []*state.Step{s}; len(pending) > 0; pending = pending[1:] {
		for child := range v.Children(v.LatestAttempt(pending[0].ID()).ID()) {
			if outcome := Outcome(v, v.LatestAttempt(child.ID()).ID()); outcome != nil && outcome.Type != state.ResultValue && !isMeantToRepeat(v, child) {
				if pending = append(pending, child); !slices.Contains(targets, child.Target) {
					targets = append(targets, child.Target)
				}
			}
		}
	}
	return targets
}

// effectsOf returns the calls that may have had an effect, among a step and its descendants.
func effectsOf(v *state.View, s *state.Step) (effects []effect) {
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
			if v.Run(run) == nil || hasContinued(v, run) { // its calls are no longer all in the tables
				effects = append(effects, effect{Step: step, exclusive: step.Once})
			}
			if v.Run(run) != nil && !spawned[run] {
				spawned[run], pending = true, append(pending, v.Step(state.StepID{Run: run, Number: 1}))
			}
		}
	}
	return effects
}
