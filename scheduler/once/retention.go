package once

import (
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// OnceKeyLifetime is how long a key is kept by default after its call has ended, in milliseconds.
// It covers a yearly job that is a month late.
const OnceKeyLifetime = 400 * core.DayMillis

const OnceQuotaRemedy = "in the workspaces that use once=, shorten the lifetime of keys with 'coflux once lifetime DURATION', " +
	"or run 'coflux once forget --prefix PREFIX --older-than DURATION'"

// CheckOnceLifetime returns an error if a lifetime in milliseconds is out of range.
func CheckOnceLifetime(lifetime int64) error {
	if lifetime < core.MinOnceKeyLifetime || lifetime > core.MaxOnceKeyLifetime {
		return core.Refuse(core.CodeBadRequest, "the lifetime of once= keys must be from %dd to %dd", core.MinOnceKeyLifetime/core.DayMillis, core.MaxOnceKeyLifetime/core.DayMillis)
	}
	return nil
}

// OnceLifetime returns the lifetime of a workspace's keys, in milliseconds.
func OnceLifetime(v *state.View, workspace string) int64 {
	return v.ScopedSetting(state.SettingOnceLifetime, workspace, "", OnceKeyLifetime)
}

// OnceKeyExpiry returns the log time from which a key whose call has ended is deleted.
func OnceKeyExpiry(v *state.View, k *state.OnceKey) int64 {
	if w := v.Workspace(k.Workspace); w == nil || !w.Live() {
		return 1 // at once: no call can claim it again
	}
	lifetime := OnceLifetime(v, k.Workspace)
	if k.IsUnresolved() { // it waits for an operator's decision
		lifetime = max(lifetime, OnceKeyLifetime)
	}
	return k.UsedAt + lifetime
}

// OnceKeysPerDecision is how many keys one decision erases or expires.
const OnceKeysPerDecision = 200

// ForgetOnceKeys is an external request that deletes those of the keys that are still forgettable.
// It sets ForgetResponse.Deletion. A duplicate does nothing if Before is not in the future.
type ForgetOnceKeys struct {
	Workspace string
	Keys      []string
	Before    int64 // log time
}

// ForgetResponse is the response to ForgetOnceKeys.
type ForgetResponse struct {
	Deletion *core.EventDeletion `codec:"ed,omitempty"`
}

func (r *ForgetOnceKeys) Decide(d *core.Decision) (ForgetResponse, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return ForgetResponse{}, err
	}
	deletion := &core.EventDeletion{Done: true}
	for _, key := range r.Keys {
		if k := d.OnceKey(r.Workspace, key); k != nil && IsForgettable(k, r.Before) {
			forgetOnceKey(d, k)
			deletion.Count++
		}
	}
	return ForgetResponse{Deletion: deletion}, nil
}

// IsForgettable reports whether the call of a key has ended before a log time, with a known outcome
// that later calls depend on.
func IsForgettable(k *state.OnceKey, before int64) bool {
	return k.UsedAt < before && k.Status != state.OnceRunning && !k.IsUnresolved() && !k.IsOpen()
}

// OnceKeyNotFound returns the error for a key without a record.
func OnceKeyNotFound(key string) *core.Error {
	return &core.Error{Code: core.CodeNotFound, Message: "the key " + strconv.Quote(key) + " does not exist in this workspace", Hint: "'coflux once list' shows the keys"}
}

// EraseOnce removes everything but the key, its generation and the hash of the arguments from some of
// the keys that a deleted run has claimed. The leader repeats it until none is left.
type EraseOnce struct{ Run string }

func (r *EraseOnce) Decide(d *core.Decision) (core.NoResponse, error) {
	erased := 0
	for k := range d.OnceKeysByRun(r.Run) {
		remainder := k.WithoutCall(k.Status, k.UsedAt)
		if !k.IsOpen() {
			remainder.Status, remainder.Arguments = state.OnceErased, k.Arguments
		}
		d.Put(remainder)
		if erased++; erased == OnceKeysPerDecision {
			break
		}
	}
	return core.NoResponse{}, nil
}

func NextOnceKeyExpiry(v *state.View) (earliest int64) {
	for k := range v.OldestOnceKeys() {
		if at := OnceKeyExpiry(v, k); earliest == 0 || at < earliest {
			earliest = at
		}
	}
	return earliest
}

// ExpireOnceKeys deletes some of the keys whose lifetime has ended, or whose workspace is archived.
func ExpireOnceKeys(d *core.Decision) {
	n := 0
	for oldest := range d.OldestOnceKeys() {
		for k := range d.OnceKeysByAge(oldest) {
			if OnceKeyExpiry(&d.View, k) > d.Now {
				break
			}
			d.Delete(k)
			if n++; n == OnceKeysPerDecision {
				return
			}
		}
	}
}
