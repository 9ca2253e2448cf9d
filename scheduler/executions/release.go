package executions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
func resumption(d *core.Decision, e *state.Execution, release *Release) *state.Resumption {
	r := &state.Resumption{QueuedAt: query.WaitingSince(e), OpenBlock: release.OpenBlock}
	if earlier := e.Resumption; earlier != nil {
		r.QueuedAt, r.TimeoutAt = earlier.QueuedAt, earlier.TimeoutAt
	} else if timeout := d.Step(e.ID().StepID()).Timeout; timeout > 0 {
		r.TimeoutAt = e.AssignedAt + min(timeout, core.MaxBackoff)
	}
	if release.WakeAfter > 0 {
		r.WakeAt = d.Now + min(release.WakeAfter, core.MaxBackoff)
	}
	return r
}

// FireResumptionTimer wakes or times out the first released workflow whose time has come.
func FireResumptionTimer(d *core.Decision) {
	e := *d.NextResumptionTimer()
	reason := query.TimeoutReason(e.Target, d.Step(e.ID().StepID()).Timeout)
	switch {
	case e.ResumptionTimer() != e.Resumption.TimeoutAt:
		e.Wait = state.WaitNone
		d.Put(&e)
		d.OnDue(e.ID())
	case core.CleansUp(&e):
		d.StartCleanup(&e, state.ResultTimeout, reason)
	case d.IsBeingCancelled(&e):
		d.Finish(&e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
	default:
		d.Finish(&e, &state.Result{Type: state.ResultTimeout, Reason: reason})
		d.CancelDescendants(d.ResumedFrom(&e).ID(), e.Attempt, false)
	}
}
