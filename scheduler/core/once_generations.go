package core

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A key gets a new generation, with a new idempotency key, only when the last one is known to have
// no effect. See "Generations" in ../once/DESIGN.md.

// WithGeneration returns the stored version of e, which uses the current generation of a key.
func (d *Decision) WithGeneration(e *state.Execution, k *state.OnceKey) *state.Execution {
	e = d.Execution(e.ID())
	return e.WithFacts(func(f *state.Facts) { f.Once = &state.OnceGeneration{Key: k.Key, Number: k.Generation()} })
}

// acceptRefusal starts a new generation after the owner of a key has raised EffectRefused. It reports
// false if the refusal does not cover everything that the function has done.
func (d *Decision) acceptRefusal(k *state.OnceKey, e *state.Execution) bool {
	if reason := uncoveredEffect(&d.View, e); reason != "" {
		d.WarnRun(e, fmt.Sprintf("%s was refused, but the key %q keeps its arguments and its idempotency key, because %s. If nothing remains of its work, run: coflux %s",
			e.Target, k.Key, reason, query.UndoCommand(k)))
		return false
	}
	next := k.WithoutCall(state.OnceRefused, d.Now)
	next.Execution, next.Target, next.IdempotencyKey = k.Execution, k.Target, query.DeriveKey(query.OnceIdempotencyKey(k), "refused")
	next.EndedGenerations++
	d.Put(next)
	return true
}

// uncoveredEffect says what a refused function may have done that a new generation would repeat, or
// returns "".
func uncoveredEffect(v *state.View, e *state.Execution) string {
	step := v.Step(e.ID().StepID())
	for _, nested := range query.EffectsOf(v, step) {
		if outcome := query.Outcome(v, v.LatestAttempt(nested.ID()).ID()); outcome != nil && query.FoundKeyInDoubt(outcome) && !nested.KeyRead {
			continue // its own key has kept it from running
		}
		if nested.ID() != step.ID() && !query.WasRefused(v, nested.ID()) && !query.UsesOnceKey(v, v.LatestAttempt(nested.ID())) {
			return "it has called " + nested.Target + ", which has no once="
		}
	}
	if query.HasReadKey(v, step.ID()) && query.HasRefusedCall(v, step.ID()) {
		return "it has read that idempotency key, and the refusal may be that of one of its calls"
	}
	return ""
}

// checkNotUndone refuses a new attempt after e if it would reuse a result whose effect a user or
// another run has undone. A workflow that has undone an effect itself knows about that.
func (d *Decision) checkNotUndone(e *state.Execution) error {
	if d.OnceKeyCount() == 0 || !d.Run(e.Run).Durable && !d.Run(e.Run).Memo {
		return nil
	}
	for _, call := range query.EffectsOf(&d.View, d.Step(e.ID().StepID())) {
		latest := d.LatestAttempt(call.ID())
		k, outcome := query.UndoneKey(&d.View, latest), query.Outcome(&d.View, latest.ID())
		if k == nil || call.ID() == e.ID().StepID() || outcome == nil || outcome.Type != state.ResultValue {
			continue
		}
		if used := query.FactsOf(latest).Once; used == nil || used.UndoneBy == "" {
			startOver := "submit a new run"
			for own := range d.OnceKeysByStep(state.StepID{Run: e.Run, Number: 1}) {
				startOver = "to start over, run this and submit again: coflux " + query.UndoCommand(own)
			}
			return &Error{Code: CodeCleanedUp, Message: fmt.Sprintf("run %s would reuse the result of %s, but the effect of its key %q has been undone", e.Run, call.Target, k.Key),
				Hint: fmt.Sprintf("%s. Or first repeat that effect with 'coflux runs rerun %s'. To continue although it is undone, use 'coflux runs rerun --keep-failures=false %s'", startOver, call.ID(), e.Run)}
		}
	}
	return nil
}

// checkNoEarlierUndo refuses a new attempt after the call e if an effect that preceded it has since been
// undone, as when a shipment is repaired after the refund. The undo itself may run again.
func (d *Decision) checkNoEarlierUndo(e *state.Execution) error {
	if d.OnceKeyCount() == 0 || e.Step == 1 {
		return nil
	}
	step := d.Step(e.ID().StepID())
	for _, call := range query.EffectsOf(&d.View, d.Step(state.StepID{Run: e.Run, Number: 1})) {
		latest := d.LatestAttempt(call.ID())
		k, outcome := query.UndoneKey(&d.View, latest), query.Outcome(&d.View, latest.ID())
		if k == nil || outcome == nil || outcome.Type != state.ResultValue || call.CreatedAt >= step.CreatedAt {
			continue
		}
		if used := query.FactsOf(latest).Once; used != nil && used.UndoneBy != "" {
			undoer, _ := state.ParseStepID(used.UndoneBy)
			if s := d.Step(undoer); s != nil && s.CreatedAt <= step.CreatedAt || query.IsWithin(&d.View, undoer, step.ID()) {
				continue
			}
		}
		return &Error{Code: CodeCleanedUp, Message: fmt.Sprintf("%s was called after %s, but the effect of the key %q has been undone since", e.Target, call.Target, k.Key),
			Hint: fmt.Sprintf("submit a new run. If the step does not depend on that effect, use 'coflux runs rerun --keep-failures=false %s'", step.ID())}
	}
	return nil
}

// confirmUndos records that a task that has undone keys has succeeded, because they outlive its run.
func (d *Decision) confirmUndos(e *state.Execution) {
	for _, k := range slices.Collect(d.OnceKeysUndoneBy(e.ID().StepID())) {
		if confirmed := *k; k.Workspace == e.Workspace {
			confirmed.UndoneBy = ""
			d.Put(&confirmed)
		}
	}
}
