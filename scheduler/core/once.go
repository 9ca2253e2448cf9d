package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// settleOnce updates the key that the step of e owns, once e has its result. continues reports that
// another attempt follows.
func (d *Decision) settleOnce(e *state.Execution, continues bool) {
	if d.OnceKeyCount() == 0 || e.Result.Link != "" || e.Step == 1 && query.HasContinued(&d.View, e.Run) {
		return
	}
	if e.Step == 1 && !continues {
		d.markUndoneKeys(e)
	}
	if e.Result.Type == state.ResultValue {
		d.confirmUndos(e)
	}
	steps := []state.StepID{e.ID().StepID()}
	if first := query.FirstRunID(d.Run(e.Run)); e.Step == 1 && first != "" { // it shares this outcome
		steps = append(steps, state.StepID{Run: first, Number: 1})
	}
	for _, step := range steps {
		var last *state.OnceKey
		for k := range d.OnceKeysByStep(step) {
			if k.Workspace == e.Workspace {
				last = k
			}
		}
		if last != nil {
			d.applyOnceResult(last, e, continues)
		}
	}
}

func (d *Decision) applyOnceResult(k *state.OnceKey, e *state.Execution, continues bool) {
	r, isClaimant := e.Result, k.Execution == e.ID().String()
	switch provided := e.Repair != nil && e.Repair.ResultProvided; {
	case r.Type == state.ResultValue && (isClaimant || provided || k.Owner().Run != e.Run):
		if owner := d.LatestAttempt(k.Owner().StepID()); !isClaimant && owner != nil { // the attempt that has this outcome
			k = new(*k)
			k.Execution = owner.ID().String()
		}
		if k.Resumes {
			k = new(*k)
			k.AwaitedEvent = lastAwaitedEvent(&d.View, e)
		}
		if provided {
			d.Put(d.WithGeneration(e, k))
		}
		d.PutOnceStatus(k, state.OnceSucceeded, r.Value)
	case k.Status != state.OnceRunning, continues && (k.Resumes || !isClaimant || r.Type == state.ResultSuspended):
	case r.ReasonCode() == state.ReasonEffectRefused && k.Repeats:
		d.PutOnceStatus(k, state.OnceUnknown, nil)
	case r.ReasonCode() == state.ReasonEffectRefused && isClaimant && d.acceptRefusal(k, e):
	case k.Resumes:
		d.PutOnceStatus(k, state.OnceFailed, nil)
	// Only a retry has the checkpoints that keep it from repeating what came before a suspension.
	case isClaimant && isSafeToRepeat(e) && (continues || !query.MayHaveActedBeforeSuspension(&d.View, e)):
		d.ReleaseOnceKey(k, e)
	default:
		d.PutOnceStatus(k, state.OnceUnknown, nil)
	}
}

// ReleaseOnceKey lets a key be claimed again after its owner e has failed.
func (d *Decision) ReleaseOnceKey(k *state.OnceKey, e *state.Execution) {
	k = new(*k)
	k.RaisedWithoutKey = !query.HasReadKey(&d.View, e.ID().StepID())
	k.Partial = slices.ContainsFunc(query.EffectsOf(&d.View, d.Step(e.ID().StepID())), func(nested query.Effect) bool {
		isProtected := nested.KeyRead && !nested.Once || query.UsesOnceKey(&d.View, d.LatestAttempt(nested.ID()))
		return nested.ID() != e.ID().StepID() && !isProtected
	})
	d.PutOnceStatus(k, state.OnceFailed, nil)
}

// delayWithinWindow shortens the delay of the retry after e, so that the call fails when the window
// of its key ends.
func (d *Decision) delayWithinWindow(e *state.Execution, delay int64) int64 {
	if delay == 0 || !query.FactsOf(e).Claimed {
		return delay
	}
	for k := range d.OnceKeysByStep(e.ID().StepID()) {
		if end := k.WindowEnd(); end != 0 && k.Owner() == e.ID() {
			return min(delay, max(end-d.Now, 0))
		}
	}
	return delay
}

// lastAwaitedEvent returns the key of the last wait for an event in the step of e, or "".
func lastAwaitedEvent(v *state.View, e *state.Execution) (key string) {
	for attempt := range v.Attempts(e.ID().StepID()) {
		for in := range v.InputsByExecution(attempt.ID()) {
			if in.Event != nil {
				key = in.Event.Key
			}
		}
	}
	return key
}

// isSafeToRepeat reports whether the function of a failed execution has raised an exception itself, has
// had no effect, or has read its idempotency key, with which the receiver recognizes a repetition.
func isSafeToRepeat(e *state.Execution) bool {
	if r := e.Result; r.ReasonCode() == state.ReasonEffectUnknown {
		return false
	} else if query.HasKnownOutcome(r) && r.Error != nil && r.Error.Type != errorInternal { // not a result that could not be stored
		return true
	}
	return query.WasKilledWithoutEffect(e) || (!e.Once && query.FactsOf(e).KeyRead)
}

// errorInternal is the type of the errors that no function has raised.
const errorInternal = "internal"

func (d *Decision) PutOnceStatus(old *state.OnceKey, status state.OnceStatus, result *state.Value) {
	k := *old
	if k.Status, k.UsedAt, k.Value = status, d.Now, nil; result != nil && query.IsSelfContained(result) {
		k.Value = result
	}
	d.Put(&k)
}

// The range of state.SettingOnceLifetime.
const MinOnceKeyLifetime, MaxOnceKeyLifetime = DayMillis, 36_500 * DayMillis
