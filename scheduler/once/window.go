package once

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Receivers forget idempotency keys, so a key is sent again only within its window (once_window=).
// See "Windows" in DESIGN.md.

// withTries returns a copy of a key that has the tries of its generation so far, and the window for a
// claim by e. A function without the option keeps the window that the key has.
func withTries(d *core.Decision, e *state.Execution, old *state.OnceKey, window int64) *state.OnceKey {
	k := *old
	k.Window = window
	if e.Type == state.TypeTask {
		k.Window = cmp.Or(window, old.Window)
	}
	if old.Status == "" || old.IsOpen() {
		k.FirstTryAt = cmp.Or(old.FirstTryAt, d.Now)
		return &k
	}
	k.SentEarlier = old.HasSentKey()
	if old.Status == state.OnceRunning { // its owner was suspended
		k.SentEarlier = k.SentEarlier || query.HasReadKey(&d.View, old.Owner().StepID())
	}
	if k.FirstTryAt == 0 {
		k.FirstTryAt = onlyTryTime(d, old)
	}
	if k.FirstTryAt == 0 && k.Window > 0 && old.Repeats { // nothing is known about its earlier tries
		k.SentEarlier = true
	}
	return &k
}

// onlyTryTime returns the log time at which the owner of a key was started, or 0 unless it is known
// to be the only try of its generation. Versions before 0.5.0 record neither Repeats nor Facts.Once.
func onlyTryTime(d *core.Decision, k *state.OnceKey) int64 {
	owner := d.Execution(k.Owner())
	if k.Repeats || owner == nil || query.FactsOf(owner).Once == nil {
		return 0
	}
	return owner.AssignedAt
}

// inheritTries adds the tries from before a function had this once= key to a new record, which
// continues with their idempotency key.
func inheritTries(d *core.Decision, e *state.Execution, k *state.OnceKey) {
	step := d.Step(e.ID().StepID())
	steps := []state.StepID{step.ID()}
	if step.MemoKey != "" {
		for earlier := range d.Failed(e.Run, e.Workspace, step.MemoKey) {
			if id := earlier.ID().StepID(); d.Step(id).Key == step.Key {
				steps = append(steps, id)
			}
		}
	}
	k.FirstTryAt = d.Now
	for _, id := range steps {
		for attempt := range d.Attempts(id) {
			if query.FactsOf(attempt).KeyRead {
				k.FirstTryAt, k.SentEarlier = min(k.FirstTryAt, attempt.AssignedAt), true
			}
		}
		for former := range d.OnceKeysByStep(id) { // the template has changed
			if former.FirstTryAt != 0 && query.OnceIdempotencyKey(former) == k.IdempotencyKey {
				k.FirstTryAt = min(k.FirstTryAt, former.FirstTryAt)
				k.SentEarlier = k.SentEarlier || former.SentEarlier
			}
		}
	}
}

// refuseLateClaim makes a key unknown. It returns the error in a response, because a refused request
// would store nothing.
func refuseLateClaim(d *core.Decision, e *state.Execution, k *state.OnceKey) ClaimResponse {
	if k.Execution == "" {
		k.Execution, k.Target = e.ID().String(), e.Target
		k.Module = e.Module
	}
	endWindow(d, k)
	return ClaimResponse{Once: &OnceResponse{Refusal: RefuseUnknown(d, d.OnceKey(k.Workspace, k.Key))}}
}

// endWindow makes a key unknown, and wakes the calls that are held for it, which then fail.
func endWindow(d *core.Decision, old *state.OnceKey) {
	k := *old
	k.SentEarlier = true
	d.PutOnceStatus(&k, state.OnceUnknown, nil)
	d.WakeOnceKey(k.Workspace, k.Key)
}

// NextOnceWindowEnd returns the log time at which a failed key becomes unknown, or 0 for never.
func NextOnceWindowEnd(v *state.View) int64 {
	if k := v.NextOnceWindow(); k != nil {
		return k.WindowEnd()
	}
	return 0
}

// EndOnceWindow makes the key unknown whose window ends first.
func EndOnceWindow(d *core.Decision) { endWindow(d, d.NextOnceWindow()) }
