package core

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// MaxOnceKeyBytes is the maximum length of a key.
	MaxOnceKeyBytes = 200
	// MaxOnceKeys is the maximum number of keys in a mesh. All nodes keep them in memory.
	MaxOnceKeys = 2_000_000
	// maxOnceValueBytes is the size from which a result is stored only in its run, so that it counts
	// toward the disk limit.
	maxOnceValueBytes = 64 << 10
)

// checkNotJoined refuses to cancel an execution that only waits for the owner of its key.
func (d *Decision) checkNotJoined(e *state.Execution) error {
	r := LastAttempt(&d.View, e).Result
	if r == nil || r.Type != state.ResultCached || Outcome(&d.View, e.ID()) != nil {
		return nil
	}
	owner, _ := state.ParseExecutionID(r.Link)
	for k := range d.OnceKeysByStep(owner.StepID()) {
		return &Error{Code: CodeBadRequest, Message: "step " + e.ID().StepID().String() + " only waits for step " + owner.StepID().String() + ", which has the key " + strconv.Quote(k.Key),
			Hint: "to cancel both, run 'coflux runs cancel " + owner.StepID().String() + "'"}
	}
	return nil
}

func ShellQuote(word string) string {
	quoted := "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	if strings.HasPrefix(word, "-") {
		return "-- " + quoted
	}
	return quoted
}

// settleOnce updates the key that the step of e owns, once e has its result. continues reports that
// another attempt follows.
func (d *Decision) settleOnce(e *state.Execution, continues bool) {
	if d.OnceKeyCount() == 0 || e.Result.Link != "" || e.Step == 1 && HasContinued(&d.View, e.Run) {
		return
	}
	if e.Step == 1 && !continues {
		d.markUndoneKeys(e)
	}
	if e.Result.Type == state.ResultValue {
		d.confirmUndos(e)
	}
	steps := []state.StepID{e.ID().StepID()}
	if first := FirstRunID(d.Run(e.Run)); e.Step == 1 && first != "" { // it shares this outcome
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
	case isClaimant && isSafeToRepeat(e):
		k = new(*k)
		k.RaisedWithoutKey = !HasReadKey(&d.View, e.ID().StepID())
		k.Partial = slices.ContainsFunc(EffectsOf(&d.View, d.Step(e.ID().StepID())), func(nested Effect) bool {
			isProtected := nested.KeyRead && !nested.Once || usesOnceKey(&d.View, d.LatestAttempt(nested.ID()))
			return nested.ID() != e.ID().StepID() && !isProtected
		})
		d.PutOnceStatus(k, state.OnceFailed, nil)
	default:
		d.PutOnceStatus(k, state.OnceUnknown, nil)
	}
}

// delayWithinWindow shortens the delay of the retry after e, so that the call fails when the window
// of its key ends.
func (d *Decision) delayWithinWindow(e *state.Execution, delay int64) int64 {
	if delay == 0 || !FactsOf(e).Claimed {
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

// isSafeToRepeat reports whether the function of a failed execution has raised an exception itself, or
// else has read its idempotency key, with which the receiver recognizes a repetition.
func isSafeToRepeat(e *state.Execution) bool {
	if r := e.Result; r.ReasonCode() == state.ReasonEffectUnknown {
		return false
	} else if HasKnownOutcome(r) && r.Error != nil && r.Error.Type != errorInternal { // not a result that could not be stored
		return true
	}
	return !e.Once && FactsOf(e).KeyRead
}

// errorInternal is the type of the errors that no function has raised.
const errorInternal = "internal"

func (d *Decision) PutOnceStatus(old *state.OnceKey, status state.OnceStatus, result *state.Value) {
	k := *old
	if k.Status, k.UsedAt, k.Value = status, d.Now, nil; result != nil && IsSelfContained(result) {
		k.Value = result
	}
	d.Put(&k)
}

// IsSelfContained reports whether a value is small, and refers to no run, file or stream.
func IsSelfContained(v *state.Value) bool {
	size := v.Size + int64(storedSize(*v))
	for _, r := range v.References {
		if size += r.Size; r.Kind != "fragment" {
			return false
		}
	}
	return size < maxOnceValueBytes && len(v.HeldIDs()) == 0 && len(StreamsIn([]state.Value{*v})) == 0
}

// The range of state.SettingOnceLifetime.
const MinOnceKeyLifetime, MaxOnceKeyLifetime = DayMillis, 36_500 * DayMillis
