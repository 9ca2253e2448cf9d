package once

import (
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Users report what only they can know about a key. See undo.go too.

// checkNotRunning refuses to change a key whose call has not ended.
func checkNotRunning(d *core.Decision, k *state.OnceKey) error {
	if !isInUse(d, k) {
		return nil
	}
	return &core.Error{Code: core.CodeBadRequest, Message: "the key " + strconv.Quote(k.Key) + " is in use by step " + k.Owner().StepID().String(),
		Hint: "wait for it, or run 'coflux runs cancel " + k.Owner().StepID().String() + "'"}
}

// ForgetOnce is an external request that forgets the call of a key, so that the next call runs in the
// same generation.
type ForgetOnce struct {
	// RequestID is a ULID. A duplicate request with the same ID does nothing.
	RequestID, Workspace, Key string
}

func (r *ForgetOnce) Decide(d *core.Decision) (core.NoResponse, error) {
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return core.NoResponse{}, err
	}
	k := d.OnceKey(r.Workspace, r.Key)
	if k == nil {
		return core.NoResponse{}, OnceKeyNotFound(r.Key)
	}
	if err := checkNotRunning(d, k); err != nil {
		return core.NoResponse{}, err
	}
	forgetOnceKey(d, k)
	d.RecordResponse(r.RequestID, "forgotten")
	return core.NoResponse{}, nil
}

func forgetOnceKey(d *core.Decision, k *state.OnceKey) {
	if k.Generation() == 1 {
		d.Delete(k)
	} else {
		d.Put(k.WithoutCall(state.OnceForgotten, d.Now))
	}
}

// RecordOnce is an external request that sets keys as succeeded or closed. It skips those whose call
// is running or has succeeded, and lists them in ChangeResponse.Once unless they have that result already.
type RecordOnce struct {
	// RequestID is a ULID. A duplicate request with the same ID changes nothing.
	RequestID, Workspace string
	Keys                 []RecordedKey
}

// RecordedKey is a key with its result, which is nil to close the key.
type RecordedKey struct {
	Key   string
	Value *state.Value `codec:",omitempty"`
}

func (r *RecordOnce) Decide(d *core.Decision) (ChangeResponse, error) {
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return ChangeResponse{}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return ChangeResponse{}, err
	}
	resp := &OnceResponse{Skipped: map[string]state.OnceStatus{}}
	for _, entry := range r.Keys {
		if k := d.OnceKey(r.Workspace, entry.Key); k != nil && !isRecordable(d, k, entry) {
			if !confirms(entry, k) {
				resp.Skipped[k.Key] = k.Status
			}
		} else if recorded == "" {
			if err := RecordKey(d, r.Workspace, entry); err != nil {
				return ChangeResponse{}, err
			}
		}
	}
	if recorded == "" {
		d.RecordResponse(r.RequestID, "recorded")
	}
	return ChangeResponse{Once: resp}, nil
}

// isRecordable reports whether a user may set the status of a key. A user can correct an earlier
// report, and close a key that may have been undone, but not replace the result of a call.
func isRecordable(d *core.Decision, k *state.OnceKey, entry RecordedKey) bool {
	return !isInUse(d, k) && (k.Status != state.OnceSucceeded || k.Execution == "" || k.MaybeUndone && entry.Value == nil)
}

// confirms reports whether a key has already succeeded with the result of entry, or entry has none.
func confirms(entry RecordedKey, k *state.OnceKey) bool {
	if entry.Value == nil || k.Status != state.OnceSucceeded {
		return false
	}
	return string(entry.Value.Data) == "null" || k.Value != nil && isSameArgument([]state.Value{*entry.Value}, []state.Value{*k.Value}, 0)
}

// CheckRecordedKey returns an error if a key or its result is invalid.
func CheckRecordedKey(entry RecordedKey) error {
	if entry.Value != nil && !query.IsSelfContained(entry.Value) {
		return core.Refuse(core.CodeTooLarge, "the result of the key %.250s is too large: it must be smaller than 64 KiB", strconv.Quote(entry.Key))
	}
	return CheckOnceKey(entry.Key)
}

// RecordKey sets a key as succeeded or closed.
func RecordKey(d *core.Decision, workspace string, entry RecordedKey) error {
	if err := CheckRecordedKey(entry); err != nil {
		return err
	}
	k := d.OnceKey(workspace, entry.Key)
	if k == nil {
		if err := checkOnceQuota(d, workspace, core.CodeBadRequest); err != nil {
			return err
		}
		k = &state.OnceKey{Workspace: workspace, Key: entry.Key}
	}
	if undoer, ok := state.ParseStepID(k.UndoneBy); ok {
		if err := d.RequireUnpacked(workspace, undoer.Run); err != nil {
			return err
		}
	}
	next := k.WithoutCall(state.OnceClosed, d.Now)
	if entry.Value != nil {
		next.Status, next.Value, next.Arguments = state.OnceSucceeded, entry.Value, k.Arguments
		if hasUndoFailed(d, k) { // so that a rerun of that task undoes this generation again
			next.EndedGenerations, next.LastUndone = k.EndedGenerations-1, k.LastUndone-1
		}
	}
	d.Put(next)
	d.WakeOnceKey(workspace, entry.Key)
	return nil
}
