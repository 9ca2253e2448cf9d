package core

import (
	"bytes"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// recur turns a null value of a recurrent step into a recurred result, and creates the next attempt
// in the same log entry. It returns that attempt and its delay in milliseconds, or nil if none
// follows. The interval counts from the end of the previous attempt. Any other value ends the
// recurrence.
func (d *Decision) recur(e *state.Execution, result *state.Result) (next *state.Execution, delay int64) {
	if result.Type != state.ResultValue || !isNull(result.Value) {
		return nil, 0
	}
	step := d.Step(e.ID().StepID())
	if !step.Recurrent {
		return nil, 0
	}
	if root := d.LatestAttempt(state.StepID{Run: e.Run, Number: 1}); root.Result != nil && root.Result.Type.Failed() {
		*result = state.Result{Type: state.ResultCancelled, Reason: "its run has failed, so it no longer recurs"} // otherwise it could recur forever
		return nil, 0
	}
	next = d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.RecurrenceStart = next.Attempt
	d.UseCurrentCode(next) // each recurrence uses the version current at that time
	*result = state.Result{Type: state.ResultRecurred, Retry: next.Attempt}
	return next, step.Delay
}

// isNull reports whether v is the null value itself, as opposed to a handle or any other value.
func isNull(v *state.Value) bool {
	if v == nil {
		return true
	}
	return v.BlobKey == "" && len(v.References) == 0 && bytes.Equal(bytes.TrimSpace(v.Data), []byte("null"))
}
