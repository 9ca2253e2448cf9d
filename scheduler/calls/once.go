package calls

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// The process of a function with once= claims its key before it calls the function. See "Keys of
// effects" in DESIGN.md.

const (
	// CodeOnceRefused means that a call must not run, and cannot have the result of the first one.
	CodeOnceRefused = "once_refused"
	// CodeOnceUnknown is like CodeOnceRefused, if the first call may or may not have had its effect.
	CodeOnceUnknown = "once_unknown"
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

func (r *ClaimOnce) SessionField() *string { return &r.Session }

func (r *ClaimOnce) Decide(d *core.Decision) (core.Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.Response{}, err
	}
	if err := CheckOnceKey(r.Key); err != nil {
		return core.Response{}, err
	}
	k, arguments := d.OnceKey(e.Workspace, r.Key), core.DeriveKey(e.Workspace+" "+r.Key, r.Arguments)
	if unknown := UnknownOnceKey(d, e); unknown != nil { // whatever its key is now
		k, arguments = unknown, unknown.Arguments
	}
	switch {
	case k == nil && d.OnceKeyCount() >= core.MaxOnceKeys:
		return core.Response{}, &core.Error{Code: CodeOnceRefused, Message: fmt.Sprintf("the mesh has %d keys of once=, which is the maximum", core.MaxOnceKeys), Hint: OnceQuotaRemedy}
	case k == nil:
		resp := claimOnce(d, e, &state.OnceKey{Workspace: e.Workspace, Key: r.Key, IdempotencyKey: usedIdempotencyKey(d, e)}, arguments)
		warnIfClaimedInBase(d, e, r.Key)
		return resp, nil
	case k.Execution == r.Execution, k.Resumes && k.Owner().Run == core.FirstRunID(d.Run(e.Run)):
		if k.Status == state.OnceFailed { // a run that continues the owner was rerun
			d.PutOnceStatus(k, state.OnceRunning, nil)
		}
		return core.Response{Key: onceIdempotencyKey(k)}, nil
	}
	isOwner := k.Owner().StepID() == e.ID().StepID()
	switch {
	case k.Arguments != arguments && !(isOwner && k.Status == state.OnceFailed && d.Step(e.ID().StepID()).Edited):
		return core.Response{}, refuseOnce(k, CodeOnceRefused, "was first used with different arguments")
	case k.Status == state.OnceErased:
		return core.Response{}, refuseOnce(k, CodeOnceRefused, "was used by a run that has been deleted, so its result is gone")
	case k.Status == state.OnceUnknown:
		return core.Response{}, refuseOnce(k, CodeOnceUnknown, "was used by a call that may or may not have had its effect")
	case isOwner && k.Resumes && k.Status == state.OnceSucceeded: // a replay, which repeats no call
		return core.Response{Key: onceIdempotencyKey(k)}, nil
	case isOwner && k.Status != state.OnceSucceeded && (!k.Partial || d.Run(e.Run).Durable):
		return claimOnce(d, e, k, arguments), nil
	case k.Status == state.OnceSucceeded:
		d.WarnIfUndone(e, k)
		return core.Response{}, shareOnceResult(d, d.Execution(e.ID()), k)
	case k.Resumes:
		return core.Response{}, resumeOnceOwner(d, e, k)
	case !isOwner && d.Execution(k.Owner()) != nil && core.Outcome(&d.View, k.Owner()) == nil:
		return core.Response{}, joinOnce(d, e, k, d.Execution(k.Owner()), nil)
	case k.Partial:
		return core.Response{}, refuseOnce(k, CodeOnceUnknown, "was used by a call that failed after it had called other tasks, which this one would repeat")
	}
	return claimOnce(d, e, k, arguments), nil
}

// CheckOnceKey returns an error if a key is invalid.
func CheckOnceKey(key string) error {
	if key == "" || len(key) > core.MaxOnceKeyBytes || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return core.Refuse(core.CodeBadRequest, "%.250s is not a valid key for once=: use 1 to %d bytes without control characters", strconv.Quote(key), core.MaxOnceKeyBytes)
	}
	return nil
}

func onceIdempotencyKey(k *state.OnceKey) string {
	return cmp.Or(k.IdempotencyKey, core.DeriveKey(k.Workspace, "once "+k.Key))
}

// usedIdempotencyKey returns the key of a call that an earlier attempt has used before the function had
// this once= key, or "".
func usedIdempotencyKey(d *core.Decision, e *state.Execution) string {
	step := d.Step(e.ID().StepID())
	used := core.HasReadKey(&d.View, step.ID()) || hasCalled(d, e)
	if step.MemoKey != "" {
		for earlier := range d.Failed(e.Run, e.Workspace, step.MemoKey) {
			used = used || d.Step(earlier.ID().StepID()).Key == step.Key && core.HasReadKey(&d.View, earlier.ID().StepID())
		}
	}
	if !used || d.Step(e.ID().StepID()).Edited { // new arguments may be another effect
		return ""
	}
	return step.Key
}

// UnknownOnceKey returns a key whose outcome is unknown, and that a task's step has claimed, or nil.
func UnknownOnceKey(d *core.Decision, e *state.Execution) *state.OnceKey {
	for k := range d.OnceKeysByStep(e.ID().StepID()) {
		if k.Status == state.OnceUnknown && !k.Resumes && k.Workspace == e.Workspace {
			return k
		}
	}
	return nil
}

// warnIfClaimedInBase warns that a key does not keep a derived workspace from repeating an effect.
func warnIfClaimedInBase(d *core.Decision, e *state.Execution, key string) {
	for w := range d.Lineage(e.Workspace) {
		if k := d.OnceKey(w.ID, key); w.ID != e.Workspace && k != nil && k.Status != state.OnceFailed {
			d.Warn(e, e.Target+" runs although workspace "+w.Name+" has used the key "+strconv.Quote(key)+", because each workspace has its own keys.")
			return
		}
	}
}

// refuseOnce returns the error for a call that is not run.
func refuseOnce(k *state.OnceKey, code, problem string) *core.Error {
	err := &core.Error{Code: code, Message: "the key " + strconv.Quote(k.Key) + " " + problem,
		Hint: "To allow another call, even if that repeats the effect, run: coflux once forget " + core.ShellQuote(k.Key)}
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

// claimOnce makes e the owner of a key.
func claimOnce(d *core.Decision, e *state.Execution, old *state.OnceKey, arguments string) core.Response {
	step := *d.Step(e.ID().StepID())
	for _, other := range slices.Collect(d.OnceKeysByStep(step.ID())) {
		// A repair or new code has changed the key, so resuming the step no longer serves the old one.
		if other.Key != old.Key && other.Workspace == e.Workspace && (other.Status == state.OnceRunning || other.Status == state.OnceFailed && other.Resumes) {
			d.PutOnceStatus(other, state.OnceUnknown, nil)
		}
	}
	k := *old
	k.Arguments, k.Execution, k.Target, k.Resumes = arguments, e.ID().String(), e.Target, e.Step == 1 && step.Durable && !step.Recurrent
	k.Status, k.UsedAt, k.Partial = state.OnceRunning, d.Now, false
	d.Put(&k)
	d.Put(e.WithFacts(func(f *state.Facts) { f.Claimed = true }))
	if key := onceIdempotencyKey(&k); step.Key != key {
		step.Key = key
		d.Put(&step)
	}
	return core.Response{Key: onceIdempotencyKey(&k)}
}

// shareOnceResult ends e with the result of a key.
func shareOnceResult(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if k.Value == nil {
		if err := d.RequireUnpacked(e.Workspace, k.Owner().Run); err != nil {
			return err
		}
	}
	first := &state.Execution{Run: k.Owner().Run, Step: k.Owner().Step, Attempt: k.Owner().Attempt}
	if k.Value != nil {
		return joinOnce(d, e, k, first, k.Value)
	}
	if run := d.Run(first.Run); run != nil && run.ValuesExpiredAt == 0 {
		if outcome := core.Outcome(&d.View, first.ID()); outcome == nil || outcome.Type == state.ResultValue && !outcome.Value.Expired() {
			return joinOnce(d, e, k, d.Execution(first.ID()), nil)
		}
	}
	return refuseOnce(k, CodeOnceRefused, "was used by a call that succeeded, but retention has removed its large result")
}

// resumeOnceOwner joins e to the workflow that owns a key, after resuming it if it has failed.
func resumeOnceOwner(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if err := d.RequireUnpacked(e.Workspace, k.Owner().Run); err != nil {
		return err
	}
	owner := d.LatestAttempt(k.Owner().StepID())
	if owner == nil || d.Run(owner.Run) == nil {
		return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and that retention has removed since")
	}
	if owner.Workspace != e.Workspace || core.Outcome(&d.View, owner.ID()) != nil {
		isGone := d.Workflow(e.Workspace, owner.Module, owner.Target) == nil && !state.IsSent(owner.Code)
		if isGone && owner.Code == "" {
			return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and whose workflow no longer exists")
		}
		if DiscardsHandledFailure(&d.View, owner) {
			return &core.Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " was used by run " + owner.Run + ", which has handled the failure of a step that has run again since",
				Hint: "It would now take another branch, and keep the calls that it made because of that failure. To accept that, run: coflux runs rerun " + owner.Run}
		}
		resumed, refusal, err := d.ResumeRun(&core.RerunStep{Workspace: e.Workspace, SameVersion: isGone}, owner.Run)
		if err != nil {
			return err
		} else if refusal != nil {
			return refuseOnce(k, CodeOnceRefused, "was used by a run that failed, and cannot be resumed: "+core.AsError(refusal).Message)
		}
		owner = resumed
	}
	return joinOnce(d, e, k, owner, nil)
}

// joinOnce ends e with the outcome of first. value is that outcome if first may no longer exist.
func joinOnce(d *core.Decision, e *state.Execution, k *state.OnceKey, first *state.Execution, value *state.Value) error {
	if value == nil {
		waiting, _ := core.TransitiveWaiters(&d.View, e)
		if last := core.Last(&d.View, first.ID()); last != nil && last.Result == nil && waiting[last.ID()] {
			return &core.Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " is in use by step " + first.ID().StepID().String() + ", which waits for this call",
				Hint: "Give the two functions different keys."}
		}
	}
	if first.ID().StepID() == e.ID().StepID() {
		d.Warn(e, e.Target+" did not run again, because it has once=. To repeat it, first run: coflux once forget "+core.ShellQuote(k.Key))
		e = d.Execution(e.ID())
	}
	d.Finish(e, &state.Result{Type: state.ResultCached, Link: first.ID().String(), Value: value})
	d.Emit(core.EventAbort, e.Session, e.ID())
	return nil
}
