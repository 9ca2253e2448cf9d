package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The process of a function with once= claims its key before it calls the function. See "Keys of
// effects" in DESIGN.md.

const (
	// CodeOnceRefused means that a call must not run, and cannot have the result of the first one.
	CodeOnceRefused = "once_refused"
	// CodeOnceUnknown is like CodeOnceRefused, if the first call may or may not have had its effect.
	CodeOnceUnknown = "once_unknown"
)

const (
	// maxOnceKeyBytes is the maximum length of a key.
	maxOnceKeyBytes = 200
	// maxOnceKeys is the maximum number of keys in a mesh. All nodes keep them in memory.
	maxOnceKeys = 2_000_000
	// maxOnceValueBytes is the size from which a result is stored only in its run, so that it counts
	// toward the disk limit.
	maxOnceValueBytes = 64 << 10
)

// ClaimOnce asks whether an execution may call its function. If so, Response.Key is its idempotency
// key. Otherwise the execution ends with the outcome of the first call, or the request is refused. It
// is idempotent.
type ClaimOnce struct {
	Session, Execution string
	Key                string
	// Arguments is a hash of the arguments.
	Arguments string
}

func (r *ClaimOnce) session() *string { return &r.Session }

func (r *ClaimOnce) decide(d *decision) (Response, error) {
	e, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	if err := CheckOnceKey(r.Key); err != nil {
		return Response{}, err
	}
	k, arguments := d.OnceKey(e.Workspace, r.Key), deriveKey(e.Workspace+" "+r.Key, r.Arguments)
	if unknown := d.unknownOnceKey(e); unknown != nil { // whatever its key is now
		k, arguments = unknown, unknown.Arguments
	}
	switch {
	case k == nil && d.OnceKeyCount() >= maxOnceKeys:
		return Response{}, &Error{Code: CodeOnceRefused, Message: fmt.Sprintf("the mesh has %d keys of once=, which is the maximum", maxOnceKeys), Hint: onceQuotaRemedy}
	case k == nil:
		resp := d.claimOnce(e, &state.OnceKey{Workspace: e.Workspace, Key: r.Key, IdempotencyKey: d.usedIdempotencyKey(e)}, arguments)
		d.warnIfClaimedInBase(e, r.Key)
		return resp, nil
	case k.Execution == r.Execution, k.Resumes && k.Owner().Run == firstRunID(d.Run(e.Run)):
		if k.Status == state.OnceFailed { // a run that continues the owner was rerun
			d.putOnceStatus(k, state.OnceRunning, nil)
		}
		return Response{Key: onceIdempotencyKey(k)}, nil
	}
	isOwner := k.Owner().StepID() == e.ID().StepID()
	switch {
	case k.Arguments != arguments && !(isOwner && k.Status == state.OnceFailed && d.Step(e.ID().StepID()).Edited):
		return Response{}, refuseOnce(k, CodeOnceRefused, "was first used with different arguments")
	case k.Status == state.OnceErased:
		return Response{}, refuseOnce(k, CodeOnceRefused, "was used by a run that has been deleted, so its result is gone")
	case k.Status == state.OnceUnknown:
		return Response{}, refuseOnce(k, CodeOnceUnknown, "was used by a call that may or may not have had its effect")
	case isOwner && k.Resumes && k.Status == state.OnceSucceeded: // a replay, which repeats no call
		return Response{Key: onceIdempotencyKey(k)}, nil
	case isOwner && k.Status != state.OnceSucceeded && (!k.Partial || d.Run(e.Run).Durable):
		return d.claimOnce(e, k, arguments), nil
	case k.Status == state.OnceSucceeded:
		d.warnIfUndone(e, k)
		return Response{}, d.shareOnceResult(d.Execution(e.ID()), k)
	case k.Resumes:
		return Response{}, d.resumeOnceOwner(e, k)
	case !isOwner && d.Execution(k.Owner()) != nil && Outcome(&d.View, k.Owner()) == nil:
		return Response{}, d.joinOnce(e, k, d.Execution(k.Owner()), nil)
	case k.Partial:
		return Response{}, refuseOnce(k, CodeOnceUnknown, "was used by a call that failed after it had called other tasks, which this one would repeat")
	}
	return d.claimOnce(e, k, arguments), nil
}

// CheckOnceKey returns an error if a key is invalid.
func CheckOnceKey(key string) error {
	if key == "" || len(key) > maxOnceKeyBytes || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return refuse(CodeBadRequest, "%.250s is not a valid key for once=: use 1 to %d bytes without control characters", strconv.Quote(key), maxOnceKeyBytes)
	}
	return nil
}

func onceIdempotencyKey(k *state.OnceKey) string {
	return cmp.Or(k.IdempotencyKey, deriveKey(k.Workspace, "once "+k.Key))
}

// usedIdempotencyKey returns the key of a call that an earlier attempt has used before the function had
// this once= key, or "".
func (d *decision) usedIdempotencyKey(e *state.Execution) string {
	step := d.Step(e.ID().StepID())
	used := hasReadKey(&d.View, step.ID()) || d.hasCalled(e)
	if step.MemoKey != "" {
		for earlier := range d.Failed(e.Run, e.Workspace, step.MemoKey) {
			used = used || d.Step(earlier.ID().StepID()).Key == step.Key && hasReadKey(&d.View, earlier.ID().StepID())
		}
	}
	if !used || d.Step(e.ID().StepID()).Edited { // new arguments may be another effect
		return ""
	}
	return step.Key
}

// unknownOnceKey returns a key whose outcome is unknown, and that a task's step has claimed, or nil.
func (d *decision) unknownOnceKey(e *state.Execution) *state.OnceKey {
	for k := range d.OnceKeysByStep(e.ID().StepID()) {
		if k.Status == state.OnceUnknown && !k.Resumes && k.Workspace == e.Workspace {
			return k
		}
	}
	return nil
}

// warnIfClaimedInBase warns that a key does not keep a derived workspace from repeating an effect.
func (d *decision) warnIfClaimedInBase(e *state.Execution, key string) {
	for w := range d.Lineage(e.Workspace) {
		if k := d.OnceKey(w.ID, key); w.ID != e.Workspace && k != nil && k.Status != state.OnceFailed {
			d.warn(e, e.Target+" runs although workspace "+w.Name+" has used the key "+strconv.Quote(key)+", because each workspace has its own keys.")
			return
		}
	}
}

// checkNotJoined refuses to cancel an execution that only waits for the owner of its key.
func (d *decision) checkNotJoined(e *state.Execution) error {
	r := lastAttempt(&d.View, e).Result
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

// refuseOnce returns the error for a call that is not run.
func refuseOnce(k *state.OnceKey, code, problem string) *Error {
	err := &Error{Code: code, Message: "the key " + strconv.Quote(k.Key) + " " + problem,
		Hint: "To allow another call, even if that repeats the effect, run: coflux once forget " + shellQuote(k.Key)}
	if k.Execution != "" {
		err.Message += " (" + k.Target + ", step " + k.Owner().StepID().String() + ")"
	}
	if code == CodeOnceRefused && k.Status == state.OnceFailed && !k.Resumes {
		err.Hint = "That call has failed. To correct its arguments, use 'coflux runs repair " + k.Owner().StepID().String() + " --arg POSITION=VALUE'. " + err.Hint
	}
	if code == CodeOnceUnknown {
		err.Hint = "If it has had its effect, provide its result with 'coflux runs repair " + k.Owner().StepID().String() + " --value VALUE'. " + err.Hint
	}
	return err
}

func shellQuote(word string) string {
	quoted := "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	if strings.HasPrefix(word, "-") {
		return "-- " + quoted
	}
	return quoted
}

// claimOnce makes e the owner of a key.
func (d *decision) claimOnce(e *state.Execution, old *state.OnceKey, arguments string) Response {
	step := *d.Step(e.ID().StepID())
	for _, other := range slices.Collect(d.OnceKeysByStep(step.ID())) {
		// A repair or new code has changed the key, so resuming the step no longer serves the old one.
		if other.Key != old.Key && other.Workspace == e.Workspace && (other.Status == state.OnceRunning || other.Status == state.OnceFailed && other.Resumes) {
			d.putOnceStatus(other, state.OnceUnknown, nil)
		}
	}
	k := *old
	k.Arguments, k.Execution, k.Target, k.Resumes = arguments, e.ID().String(), e.Target, e.Step == 1 && step.Durable && !step.Recurrent
	k.Status, k.UsedAt, k.Partial = state.OnceRunning, d.now, false
	d.Put(&k)
	d.Put(e.WithFacts(func(f *state.Facts) { f.Claimed = true }))
	if key := onceIdempotencyKey(&k); step.Key != key {
		step.Key = key
		d.Put(&step)
	}
	return Response{Key: onceIdempotencyKey(&k)}
}

// shareOnceResult ends e with the result of a key.
func (d *decision) shareOnceResult(e *state.Execution, k *state.OnceKey) error {
	if k.Value == nil {
		if err := d.requireUnpacked(e.Workspace, k.Owner().Run); err != nil {
			return err
		}
	}
	first := &state.Execution{Run: k.Owner().Run, Step: k.Owner().Step, Attempt: k.Owner().Attempt}
	if k.Value != nil {
		return d.joinOnce(e, k, first, k.Value)
	}
	if run := d.Run(first.Run); run != nil && run.ValuesExpiredAt == 0 {
		if outcome := Outcome(&d.View, first.ID()); outcome == nil || outcome.Type == state.ResultValue && !outcome.Value.Expired() {
			return d.joinOnce(e, k, d.Execution(first.ID()), nil)
		}
	}
	return refuseOnce(k, CodeOnceRefused, "was used by a call that succeeded, but retention has removed its large result")
}

// resumeOnceOwner joins e to the workflow that owns a key, after resuming it if it has failed.
func (d *decision) resumeOnceOwner(e *state.Execution, k *state.OnceKey) error {
	if err := d.requireUnpacked(e.Workspace, k.Owner().Run); err != nil {
		return err
	}
	owner := d.LatestAttempt(k.Owner().StepID())
	if owner == nil || d.Run(owner.Run) == nil {
		return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and that retention has removed since")
	}
	if owner.Workspace != e.Workspace || Outcome(&d.View, owner.ID()) != nil {
		isGone := d.Workflow(e.Workspace, owner.Module, owner.Target) == nil && !state.IsSent(owner.Code)
		if isGone && owner.Code == "" {
			return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and whose workflow no longer exists")
		}
		if DiscardsHandledFailure(&d.View, owner) {
			return &Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " was used by run " + owner.Run + ", which has handled the failure of a step that has run again since",
				Hint: "It would now take another branch, and keep the calls that it made because of that failure. To accept that, run: coflux runs rerun " + owner.Run}
		}
		resumed, refusal, err := d.resumeRun(&RerunStep{Workspace: e.Workspace, SameVersion: isGone}, owner.Run)
		if err != nil {
			return err
		} else if refusal != nil {
			return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and cannot be resumed: "+asError(refusal).Message)
		}
		owner = resumed
	}
	return d.joinOnce(e, k, owner, nil)
}

// joinOnce ends e with the outcome of first. value is that outcome if first may no longer exist.
func (d *decision) joinOnce(e *state.Execution, k *state.OnceKey, first *state.Execution, value *state.Value) error {
	if value == nil {
		waiting, _ := transitiveWaiters(&d.View, e)
		if last := Last(&d.View, first.ID()); last != nil && last.Result == nil && waiting[last.ID()] {
			return &Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " is in use by step " + first.ID().StepID().String() + ", which waits for this call",
				Hint: "Give the two functions different keys."}
		}
	}
	if first.ID().StepID() == e.ID().StepID() {
		d.warn(e, e.Target+" did not run again, because it has once=. To repeat it, first run: coflux once forget "+shellQuote(k.Key))
		e = d.Execution(e.ID())
	}
	d.finish(e, &state.Result{Type: state.ResultCached, Link: first.ID().String(), Value: value})
	d.emit(EventAbort, e.Session, e.ID())
	return nil
}

// settleOnce updates the key that the step of e owns, once e has its result. continues reports that
// another attempt follows.
func (d *decision) settleOnce(e *state.Execution, continues bool) {
	if d.OnceKeyCount() == 0 || e.Result.Link != "" || e.Step == 1 && hasContinued(&d.View, e.Run) {
		return
	}
	if e.Step == 1 && !continues {
		d.markUndoneKeys(e)
	}
	steps := []state.StepID{e.ID().StepID()}
	if first := firstRunID(d.Run(e.Run)); e.Step == 1 && first != "" { // it shares this outcome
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

func (d *decision) applyOnceResult(k *state.OnceKey, e *state.Execution, continues bool) {
	r, isClaimant := e.Result, k.Execution == e.ID().String()
	switch provided := e.Repair != nil && e.Repair.ResultProvided; {
	case r.Type == state.ResultValue && (isClaimant || provided || k.Owner().Run != e.Run):
		if owner := d.LatestAttempt(k.Owner().StepID()); !isClaimant && owner != nil { // the attempt that has this outcome
			k = new(*k)
			k.Execution = owner.ID().String()
		}
		d.putOnceStatus(k, state.OnceSucceeded, r.Value)
	case k.Status != state.OnceRunning, continues && (k.Resumes || !isClaimant || r.Type == state.ResultSuspended):
	case k.Resumes:
		d.putOnceStatus(k, state.OnceFailed, nil)
	case isClaimant && isSafeToRepeat(e):
		k = new(*k)
		k.Partial = slices.ContainsFunc(effectsOf(&d.View, d.Step(e.ID().StepID())), func(nested effect) bool {
			isProtected := nested.keyRead && !nested.Once || factsOf(d.LatestAttempt(nested.ID())).Claimed
			return nested.ID() != e.ID().StepID() && !isProtected
		})
		d.putOnceStatus(k, state.OnceFailed, nil)
	default:
		d.putOnceStatus(k, state.OnceUnknown, nil)
	}
}

// isSafeToRepeat reports whether the function of a failed execution has raised an exception itself, or
// else has read its idempotency key, with which the receiver recognizes a repetition.
func isSafeToRepeat(e *state.Execution) bool {
	if r := e.Result; r.ReasonCode() == state.ReasonEffectUnknown {
		return false
	} else if hasKnownOutcome(r) && r.Error != nil && r.Error.Type != errorInternal { // not a result that could not be stored
		return true
	}
	return !e.Once && factsOf(e).KeyRead
}

// errorInternal is the type of the errors that no function has raised.
const errorInternal = "internal"

func (d *decision) putOnceStatus(old *state.OnceKey, status state.OnceStatus, result *state.Value) {
	k := *old
	if k.Status, k.UsedAt, k.Value = status, d.now, nil; result != nil && isSelfContained(result) {
		k.Value = result
	}
	d.Put(&k)
}

// isSelfContained reports whether a value is small, and refers to no run, file or stream.
func isSelfContained(v *state.Value) bool {
	size := v.Size + int64(storedSize(*v))
	for _, r := range v.References {
		if size += r.Size; r.Kind != "fragment" {
			return false
		}
	}
	return size < maxOnceValueBytes && len(v.HeldIDs()) == 0 && len(streamsIn([]state.Value{*v})) == 0
}
