package core

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file continues the timeout and the deadlines of a workflow that has released its process
// under the release-waiting setting.

// Release marks a suspension that the function has not asked for, and so must not notice.
type Release struct {
	// WakeAfter is the time until the deadline of the wait, in milliseconds, or 0 if it has none.
	WakeAfter int64 `codec:",omitempty"`
	// OpenBlock is as in state.Resumption.
	OpenBlock string `codec:",omitempty"`
}

// resumption returns what the attempt after e inherits.
func (d *Decision) resumption(e *state.Execution, release *Release) *state.Resumption {
	r := &state.Resumption{QueuedAt: WaitingSince(e), OpenBlock: release.OpenBlock}
	if earlier := e.Resumption; earlier != nil {
		r.QueuedAt, r.TimeoutAt = earlier.QueuedAt, earlier.TimeoutAt
	} else if timeout := d.Step(e.ID().StepID()).Timeout; timeout > 0 {
		r.TimeoutAt = e.AssignedAt + min(timeout, MaxBackoff)
	}
	if release.WakeAfter > 0 {
		r.WakeAt = d.Now + min(release.WakeAfter, MaxBackoff)
	}
	return r
}

// warnIfBlockSkipped warns if a workflow has ended without the process that would have run its
// finally and with blocks.
func (d *Decision) warnIfBlockSkipped(e *state.Execution, result *state.Result) {
	interrupted := result.Type == state.ResultCancelled || result.Type == state.ResultTimeout
	if r := e.Resumption; interrupted && r != nil && r.OpenBlock != "" && e.Session == "" {
		d.Warn(e, fmt.Sprintf("%s had released its process (release-waiting), so the finally, with or except blocks around %s have not run. "+
			`To run them after a cancellation or a timeout, add an option such as cleanup="1m" to the workflow.`, e.Target, r.OpenBlock))
	}
}

// TimeoutLeft returns the milliseconds that an assigned attempt has left of an inherited timeout, or 0
// if it has inherited none.
func TimeoutLeft(e *state.Execution) int64 {
	if e.Resumption == nil || e.Resumption.TimeoutAt == 0 || e.Interruption != nil {
		return 0
	}
	return max(e.Resumption.TimeoutAt-e.AssignedAt, 1)
}

// CountReleases returns how often a workflow has released its process before the attempt e, in the
// same recurrence.
func CountReleases(v *state.View, e *state.Execution) (n int) {
	if e.Resumption != nil {
		n++
	}
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.RecurrenceStart != e.RecurrenceStart {
			break
		}
		if earlier.Resumption != nil {
			n++
		}
	}
	return n
}

// NextResumptionTimer returns when FireResumptionTimer is due, or 0 for never.
func NextResumptionTimer(v *state.View) int64 {
	if e := v.NextResumptionTimer(); e != nil {
		return e.ResumptionTimer()
	}
	return 0
}

// FireResumptionTimer wakes or times out the first released workflow whose time has come.
func (d *Decision) FireResumptionTimer() {
	e := *d.NextResumptionTimer()
	reason := TimeoutReason(e.Target, d.Step(e.ID().StepID()).Timeout)
	switch {
	case e.ResumptionTimer() != e.Resumption.TimeoutAt:
		e.Wait = state.WaitNone
		d.Put(&e)
		d.OnDue(e.ID())
	case cleansUp(&e):
		d.startCleanup(&e, state.ResultTimeout, reason)
	case d.IsBeingCancelled(&e):
		d.Finish(&e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
	default:
		d.Finish(&e, &state.Result{Type: state.ResultTimeout, Reason: reason})
		d.CancelDescendants(d.ResumedFrom(&e).ID(), e.Attempt, false)
	}
}

// TimeoutReason returns the reason of a result for a timeout, given in milliseconds.
func TimeoutReason(target string, timeout int64) string {
	return fmt.Sprintf("%s took longer than its timeout of %s", target, time.Duration(timeout)*time.Millisecond)
}
