package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// An inline attempt runs in the process of its caller, so it has no session and is never placed. See
// ../RULES.md 27.

// InlineResponse tells a caller how to continue with an inline call. Unless it has Run or Delay, the
// caller waits for the outcome as for any other call.
type InlineResponse struct {
	// Run reports that the caller runs the function now.
	Run bool `codec:"r,omitempty"`
	// Attempt is the execution that has started, and Key its idempotency key. Both are "" for a call
	// that has no step yet.
	Attempt string `codec:"a,omitempty"`
	Key     string `codec:"k,omitempty"`
	// Delay is the time until the caller may start the next attempt, in milliseconds.
	Delay int64 `codec:"d,omitempty"`
	// ReturnedAt is the log time at which the reported value has become the call's result, or 0.
	ReturnedAt int64 `codec:"t,omitempty"`
	// StartsUnchecked is the result of that function for the caller.
	StartsUnchecked bool `codec:"u,omitempty"`
}

// StartsUnchecked reports whether every call that e makes now is new, and nothing can hold it back: its
// step and those of its callers are in their first attempts.
func StartsUnchecked(v *state.View, e *state.Execution) bool {
	isMarked := e.Facts != nil && e.Facts.FollowsBadResult
	if e.Interruption != nil || isMarked || !state.FeatureInline.Committed(v) {
		return false
	}
	for ; e != nil; e = ParentOf(v, e.ID().StepID()) {
		if v.LatestAttempt(e.ID().StepID()).Attempt > 1 {
			return false
		}
	}
	return true
}

// endInlineCalls settles the inline attempts of a caller that has ended. next is its next attempt, or nil.
func (d *Decision) endInlineCalls(caller, next *state.Execution) {
	var continues bool
	switch caller.Result.Type {
	case state.ResultAbandoned, state.ResultSuspended, state.ResultError:
		continues = next != nil
	}
	for _, e := range slices.Collect(d.UnfinishedInline(caller.ID().StepID())) {
		switch {
		case e.Workspace != caller.Workspace:
		case !continues:
			d.End(e, &state.Result{Type: state.ResultCancelled, Reason: "its caller has ended"}, nil, 0)
		case e.HasStarted():
			d.Finish(e, &state.Result{Type: state.ResultAbandoned, Reason: "its caller was interrupted"})
		}
	}
}
