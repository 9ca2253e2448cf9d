package once

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// The process of a function with once= claims its key before it calls the function. See "Keys of
// effects" in DESIGN.md.

const (
	// CodeOnceRefused means that a call must not run, and cannot have the result of the first one.
	CodeOnceRefused = "once_refused"
	// CodeOnceUnknown is like CodeOnceRefused, if the first call may or may not have had its effect.
	CodeOnceUnknown = "once_unknown"
)

// ClaimOnce asks whether an execution may call its function. If so, ClaimResponse.Key is its idempotency
// key. Otherwise the execution ends with the outcome of the first call, or the request is refused,
// possibly in ClaimResponse.Once. It is idempotent.
type ClaimOnce struct {
	Session, Execution string
	Key                string
	// Arguments is a hash of the arguments that are compared.
	Arguments string
	// Parameters has the name of each parameter, or "" for one that is not compared.
	Parameters []string `codec:",omitempty"`
	// ComparesSome reports that the function has once_compare=. AllArguments is then the hash that it
	// would have without that option.
	ComparesSome bool   `codec:",omitempty"`
	AllArguments string `codec:",omitempty"`
	// SimilarKeys differ from Key only in the trailing zeros of a number.
	SimilarKeys []string `codec:",omitempty"`
	// Window is the function's once_window= in milliseconds, or 0.
	Window int64 `codec:",omitempty"`
	// Digests has a hash for each parameter of Signature, or "" if it has its default or is not compared.
	Signature state.Signature `codec:",omitempty"`
	Digests   []string        `codec:",omitempty"`
	// StopsCallers is as in state.Facts.
	StopsCallers bool `codec:",omitempty"`
}

// ClaimResponse is the response to ClaimOnce.
type ClaimResponse struct {
	// Key is the idempotency key with which the function may run.
	Key  string        `codec:"ok,omitempty"`
	Once *OnceResponse `codec:"on,omitempty"`
}

// OnceResponse describes the keys of effects that a request has used.
type OnceResponse struct {
	// Generation is the current generation, or 0 if the mesh does not support generations.
	Generation int `codec:"g,omitempty"`
	// Repeats is state.OnceKey.Repeats.
	Repeats bool `codec:"r,omitempty"`
	// Warning is for the user who has made the request.
	Warning string `codec:"w,omitempty"`
	// Skipped has the status of each key that was left unchanged.
	Skipped map[string]state.OnceStatus `codec:"s,omitempty"`
	// Refusal is the error of a claim that has made its key unknown.
	Refusal *core.Error `codec:"e,omitempty"`
}

func (r *ClaimOnce) SessionField() *string { return &r.Session }

func (r *ClaimOnce) Decide(d *core.Decision) (ClaimResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return ClaimResponse{}, err
	}
	if !r.StopsCallers {
		return r.claim(d, e)
	}
	d.Put(e.WithFacts(func(f *state.Facts) { f.StopsCallers = true }))
	resp, err := r.claim(d, d.Execution(e.ID()))
	if refusal, ok := errors.AsType[*core.Error](err); ok && refusal.Code == CodeOnceUnknown { // an error would discard that fact
		noteStoppedRun(d, e, r.Key)
		return ClaimResponse{Once: &OnceResponse{Refusal: refusal}}, nil
	}
	return resp, err
}

func (r *ClaimOnce) claim(d *core.Decision, e *state.Execution) (ClaimResponse, error) {
	if err := CheckOnceKey(r.Key); err != nil {
		return ClaimResponse{}, err
	}
	k, arguments := d.OnceKey(e.Workspace, r.Key), r.hash(e, r.Arguments)
	if unknown := UnknownOnceKey(d, e); unknown != nil { // whatever its key is now
		k, arguments = unknown, unknown.Arguments
	}
	if k == nil {
		if err := checkOnceQuota(d, e.Workspace, CodeOnceRefused); err != nil {
			return ClaimResponse{}, err
		}
		warnIfClaimedInBase(d, e, r.Key)
		warnAboutSimilarKeys(d, e, r)
		used := usedIdempotencyKey(d, e)
		k = &state.OnceKey{Workspace: e.Workspace, Key: r.Key, IdempotencyKey: used, Repeats: used != ""}
		if used != "" {
			inheritTries(d, e, k)
		}
		return claimOnce(d, e, k, arguments, r.Window)
	}
	isDuplicate := k.Execution == r.Execution && k.Status != state.OnceUnknown
	if isDuplicate || k.Resumes && k.Owner().Run == query.FirstRunID(d.Run(e.Run)) {
		if k.Execution != r.Execution && k.Status != state.OnceSucceeded && mustHoldOnce(d, e, k.Key) {
			return ClaimResponse{}, holdOnce(d, e, k.Key)
		}
		if k.Status == state.OnceFailed { // a run that continues the owner was rerun
			d.PutOnceStatus(k, state.OnceRunning, nil)
		}
		return permitCall(k), nil
	}
	if err := checkOnceOwner(&d.View, e, k); err != nil {
		return ClaimResponse{}, err
	}
	isOwner := k.Owner().StepID() == e.ID().StepID()
	isRepaired := isOwner && k.Status == state.OnceFailed && d.Step(e.ID().StepID()).Edited
	if k.Arguments != "" && k.Arguments != arguments && !isRepaired && !isUnused(&d.View, k) {
		if err := r.compareArguments(d, e, k); err != nil {
			return ClaimResponse{}, err
		}
	}
	switch {
	case k.IsOpen():
		return claimOnce(d, e, k, arguments, r.Window)
	case k.Status == state.OnceClosed:
		return ClaimResponse{}, refuseOnce(d, k, CodeOnceRefused, "was closed by a user")
	case k.Status == state.OnceErased:
		return ClaimResponse{}, refuseOnce(d, k, CodeOnceRefused,
			"was used by a run that has been deleted, so its result is gone")
	case k.Status == state.OnceUnknown:
		return ClaimResponse{}, RefuseUnknown(d, k)
	case isOwner && k.Resumes && k.Status == state.OnceSucceeded: // a replay, which repeats no call
		return permitCall(k), nil
	case isOwner && k.Status != state.OnceSucceeded && (!k.Partial || d.Run(e.Run).Durable):
		return claimOnce(d, e, k, arguments, r.Window)
	case k.Status == state.OnceSucceeded:
		d.WarnIfUndone(e, k)
		warnAboutPendingEvents(d, e, k)
		return ClaimResponse{}, shareOnceResult(d, e, k)
	case k.Resumes:
		return ClaimResponse{}, resumeOnceOwner(d, e, k)
	case !isOwner && d.Execution(k.Owner()) != nil && query.Outcome(&d.View, k.Owner()) == nil:
		noteStoppedRun(d, e, k.Key)
		return ClaimResponse{}, joinOnce(d, e, k, d.Execution(k.Owner()), nil)
	case k.Partial:
		return ClaimResponse{}, refuseOnce(d, k, CodeOnceUnknown,
			"was used by a call that failed after it had called other tasks, which this one would repeat")
	}
	return claimOnce(d, e, k, arguments, r.Window)
}

// checkOnceQuota returns an error with a code if the mesh has no room for another key.
func checkOnceQuota(d *core.Decision, workspace, code string) error {
	keys := d.OnceKeys(workspace, "", "")
	if query.ExceedsSecondaryShare(&d.View, workspace, int64(d.OnceKeyCount()), query.MaxOnceKeys, keys) {
		const format = "the mesh has over half of its %d keys of once=, and keeps the rest for the first workspace of its nodes"
		return &core.Error{Code: code, Message: fmt.Sprintf(format, query.MaxOnceKeys), Hint: OnceQuotaRemedy}
	}
	if d.OnceKeyCount() < query.MaxOnceKeys {
		return nil
	}
	return &core.Error{Code: code, Message: fmt.Sprintf("the mesh has %d keys of once=, which is the maximum", query.MaxOnceKeys), Hint: OnceQuotaRemedy}
}

// permitCall returns the response to the execution that owns a key.
func permitCall(k *state.OnceKey) ClaimResponse {
	once := &OnceResponse{Repeats: k.Repeats, Generation: k.Generation()}
	return ClaimResponse{Key: query.OnceIdempotencyKey(k), Once: once}
}

// CheckOnceKey returns an error if a key is invalid.
func CheckOnceKey(key string) error {
	if key == "" || len(key) > query.MaxOnceKeyBytes || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl) {
		return core.Refuse(core.CodeBadRequest, "%.250s is not a valid key for once=: use 1 to %d bytes without control characters", strconv.Quote(key), query.MaxOnceKeyBytes)
	}
	return nil
}

// usedIdempotencyKey returns the key of a call that an earlier attempt has used before the function had
// this once= key, or "".
func usedIdempotencyKey(d *core.Decision, e *state.Execution) string {
	step := d.Step(e.ID().StepID())
	used := query.HasReadKey(&d.View, step.ID()) || query.HasCalled(&d.View, e)
	if step.MemoKey != "" {
		for earlier := range d.Failed(e.Run, e.Workspace, step.MemoKey) {
			used = used || d.Step(earlier.ID().StepID()).Key == step.Key && query.HasReadKey(&d.View, earlier.ID().StepID())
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

// RefuseUnknown returns the error for a call whose key is unknown.
func RefuseUnknown(d *core.Decision, k *state.OnceKey) *core.Error {
	return refuseOnce(d, k, CodeOnceUnknown, "was used by a call that may or may not have had its effect")
}

// refuseOnce returns the error for a call that is not run.
func refuseOnce(d *core.Decision, k *state.OnceKey, code, problem string) *core.Error {
	err := &core.Error{Code: code, Message: "the key " + strconv.Quote(k.Key) + " " + problem}
	step := k.Owner().StepID().String()
	undo := "run: coflux " + query.UndoCommand(k)
	if k.Execution != "" {
		err.Message += " (" + k.Target + ", step " + step + ")"
	}
	switch {
	case k.Status == state.OnceClosed:
		err.Hint = "To open it again, run: coflux once forget " + query.ShellQuote(k.Key)
	case k.Status == state.OnceRunning:
		err.Hint = "That call is still running. Wait for its outcome, and then try again."
	case k.Resumes && k.Status != state.OnceSucceeded:
		err.Hint = "That workflow has not succeeded. To finish it, use 'coflux runs rerun " + k.Owner().Run + "'. If its calls have had no effect, or you have undone them, " + undo
	case query.HasUnknownEffect(&d.View, k):
		err.Message += ": " + query.ResolveAdvice(k.Owner().StepID()) + query.DescribeEndedWindow(k)
	case k.InDoubt():
		err.Hint = "Find out what has happened. " +
			"If it has had its effect, provide its result with 'coflux runs repair " + step +
			" --value VALUE'. If it has had none, " + undo
	case k.Status == state.OnceFailed:
		err.Hint = "That call has raised an exception. Find out what has happened. If it has had its effect, provide its result with 'coflux runs repair " + step +
			" --value VALUE'. If it has had none, " + undo
	default:
		err.Hint = "Only if its effect has been undone, as by a refund, " + undo
	}
	return err
}

// claimOnce makes e the owner of a key.
func claimOnce(
	d *core.Decision,
	e *state.Execution,
	old *state.OnceKey,
	arguments string,
	window int64,
) (ClaimResponse, error) {
	if err := checkOwnGeneration(d, e, old); err != nil {
		return ClaimResponse{}, err
	}
	old = withTries(d, e, old, window)
	if query.HasWindowEnded(old, d.Now) {
		return refuseLateClaim(d, e, old), nil
	}
	if mustHoldOnce(d, e, old.Key) {
		return ClaimResponse{}, holdOnce(d, e, old.Key)
	}
	if suspended, err := awaitUndo(d, e, old); suspended {
		return ClaimResponse{}, err
	}
	if err := checkUndoSucceeded(d, old); err != nil {
		return ClaimResponse{}, err
	}
	step := *d.Step(e.ID().StepID())
	for _, other := range slices.Collect(d.OnceKeysByStep(step.ID())) {
		// A repair or new code has changed the key, so resuming the step no longer serves the old one.
		if other.Key != old.Key && other.Workspace == e.Workspace && (other.Status == state.OnceRunning || other.Status == state.OnceFailed && other.Resumes) {
			d.PutOnceStatus(other, state.OnceUnknown, nil)
		}
	}
	k := *old
	k.Arguments, k.Execution, k.Target, k.Resumes = arguments, e.ID().String(), e.Target, e.Step == 1 && step.Durable && !step.Recurrent
	k.Module = e.Module
	k.Repeats = !k.Resumes && mayHaveHadEffect(&d.View, old)
	k.Status, k.UsedAt, k.Partial, k.RaisedWithoutKey, k.UndoneBy = state.OnceRunning, d.Now, false, false, ""
	d.Put(&k)
	d.Put(d.WithGeneration(e, &k).WithFacts(func(f *state.Facts) { f.Claimed = true }))
	if key := query.OnceIdempotencyKey(&k); step.Key != key {
		step.Key = key
		d.Put(&step)
	}
	return permitCall(&k), nil
}

// mayHaveHadEffect reports whether any attempt so far may have had the effect of a key's generation.
func mayHaveHadEffect(v *state.View, k *state.OnceKey) bool {
	if k.Repeats || k.Status != state.OnceFailed {
		return k.Repeats || k.Status == state.OnceRunning
	}
	last := v.Execution(k.Owner())
	return last == nil || query.FactsOf(last).Raised != state.ErrorWithoutEffect || query.HasCalled(v, last)
}

// isUnused reports whether a task has ended without the effect of its key, and without reading its
// idempotency key. Nothing then depends on its arguments.
func isUnused(v *state.View, k *state.OnceKey) bool {
	hasFailed := k.Status == state.OnceFailed && !k.Resumes && !mayHaveHadEffect(v, k)
	return hasFailed && k.RaisedWithoutKey && !k.SentEarlier && query.Outcome(v, k.Owner()) != nil
}

// checkOwnGeneration refuses a step that would replay the calls that it made in a generation that has
// been undone, and so complete a new generation without their effects.
func checkOwnGeneration(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if k.LastUndone == 0 || !d.Run(e.Run).Durable || !query.HasCalled(&d.View, e) {
		return nil
	}
	for earlier := range query.EarlierAttempts(&d.View, e) {
		if earlier.Result != nil && earlier.Result.Type == state.ResultCached {
			continue // it has only joined another step
		}
		if undone := query.UndoneKey(&d.View, earlier); undone != nil && undone.Key == k.Key {
			return &core.Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " has been undone since this step used it, but the step would reuse its earlier calls",
				Hint: "Submit a new run."}
		}
	}
	return nil
}

// shareOnceResult ends e with the result of a key.
func shareOnceResult(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if k.Execution == "" {
		endWithoutCall(d, e, k, &state.Result{Type: state.ResultValue, Value: k.Value, Reason: "a user has recorded this result for the key " + strconv.Quote(k.Key)})
		return nil
	}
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
		if outcome := query.Outcome(&d.View, first.ID()); outcome == nil || outcome.Type == state.ResultValue && !outcome.Value.Expired() {
			return joinOnce(d, e, k, d.Execution(first.ID()), nil)
		}
	}
	return refuseOnce(d, k, CodeOnceRefused, "was used by a call that succeeded, but retention has removed its large result")
}

// resumeOnceOwner joins e to the workflow that owns a key, after resuming it if it has failed.
func resumeOnceOwner(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if err := d.RequireUnpacked(e.Workspace, k.Owner().Run); err != nil {
		return err
	}
	owner := d.LatestAttempt(k.Owner().StepID())
	if owner == nil || d.Run(owner.Run) == nil {
		return refuseOnce(d, k, CodeOnceRefused, "was used by a run that failed, and that retention has removed since")
	}
	if owner.Workspace != e.Workspace || query.Outcome(&d.View, owner.ID()) != nil {
		isGone := d.Workflow(e.Workspace, owner.Module, owner.Target) == nil && !state.IsSent(owner.Code)
		if isGone && owner.Code == "" {
			return refuseOnce(d, k, CodeOnceRefused, "was used by a run that failed, and whose workflow no longer exists")
		}
		if d.Hooks.DiscardsHandledFailure(&d.View, owner) {
			return &core.Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " was used by run " + owner.Run + ", which has handled the failure of a step that has run again since",
				Hint: "It would now take another branch, and keep the calls that it made because of that failure. To accept that, run: coflux runs rerun " + owner.Run}
		}
		resumed, refusal, err := runs.ResumeRun(d, &runs.RerunStep{Workspace: e.Workspace, SameVersion: isGone},
			owner.Run)
		if err != nil {
			return err
		} else if refusal != nil {
			stop := refuseOnce(d, k, CodeOnceRefused, "was used by a run that failed, and cannot be resumed: "+core.AsError(refusal).Message)
			stop.Hint = "If nothing remains of its work, run this and submit again: coflux " + query.UndoCommand(k)
			return stop
		}
		warnAboutResumption(d, e, k, owner, resumed)
		owner = resumed
	}
	return joinOnce(d, e, k, owner, nil)
}

// joinOnce ends e with the outcome of first. value is that outcome if first may no longer exist.
func joinOnce(d *core.Decision, e *state.Execution, k *state.OnceKey, first *state.Execution, value *state.Value) error {
	if value == nil {
		waiting, _ := query.TransitiveWaiters(&d.View, e)
		if last := query.Last(&d.View, first.ID()); last != nil && last.Result == nil && waiting[last.ID()] {
			return &core.Error{Code: CodeOnceRefused, Message: "the key " + strconv.Quote(k.Key) + " is in use by step " + first.ID().StepID().String() + ", which waits for this call",
				Hint: "Give the two functions different keys."}
		}
	}
	if first.ID().StepID() == e.ID().StepID() {
		d.Warn(e, e.Target+" did not run again, because it has once=. "+
			"If its effect has been undone, first run: coflux "+query.UndoCommand(k))
	}
	endWithoutCall(d, e, k, &state.Result{Type: state.ResultCached, Link: first.ID().String(), Value: value})
	return nil
}

// endWithoutCall ends e with the outcome of the current generation of a key.
func endWithoutCall(d *core.Decision, e *state.Execution, k *state.OnceKey, result *state.Result) {
	d.Finish(d.WithGeneration(e, k), result)
	d.Emit(core.EventAbort, e.Session, e.ID())
}
