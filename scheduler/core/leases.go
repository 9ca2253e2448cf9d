package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// EndLease records that no process of an execution is alive, and abandons the execution if it has
// no result.
func (d *Decision) EndLease(old *state.Execution, reason string) {
	e := *old
	e.Lease = state.LeaseEnded
	if e.Result != nil {
		lost := d.openStreams(&e)
		d.endStreams(&e, &state.StreamEnd{Reason: query.StreamAbandoned, Error: query.StreamError(reason)})
		d.Put(&e)
		for _, s := range lost {
			d.ReportUnfinishedGenerator(&e, s.ID())
		}
		return
	}
	result := &state.Result{Type: state.ResultAbandoned, Reason: reason}
	if d.IsBeingCancelled(&e) {
		result = &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"}
	}
	e.NodeLoss = d.nodeLoss(old)
	d.Finish(&e, result)
	d.reportSuspect(&e)
}

// isOutOfContact reports whether the session of an execution is out of contact.
func (d *Decision) isOutOfContact(e *state.Execution) bool {
	s := d.Session(e.Session)
	return s != nil && s.UnresponsiveSince != 0
}

// replaceUnclaimed returns the attempt that follows an abandoned call with once= that has not claimed
// its key, or was killed before it could have an effect. It returns nil for any other call.
func (d *Decision) replaceUnclaimed(e *state.Execution, result *state.Result) *state.Execution {
	if !d.isUnclaimed(e, result) {
		return nil
	}
	step := d.Step(e.ID().StepID())
	next := d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.Failures = e.Failures
	next.Losses = e.Losses + 1
	next.RecurrenceStart = e.RecurrenceStart
	next.DeferKey = ""
	result.Retry = next.Attempt
	return next
}

func (d *Decision) isUnclaimed(e *state.Execution, result *state.Result) bool {
	mayHaveHadEffect := query.FactsOf(e).Claimed && query.FactsOf(e).Raised != state.ErrorWithoutEffect
	if result.Type != state.ResultAbandoned || mayHaveHadEffect || e.Losses+1 >= MaxLosses {
		return false
	}
	s := d.Session(e.Session)
	if s == nil || d.Archived(e.Workspace) || query.WillRestart(&d.View, e) {
		return false
	}
	if d.Step(e.ID().StepID()).Items > 0 || query.HasCalled(&d.View, e) {
		return false
	}
	return slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
		isSameCode := t.Code == e.Code && (e.Code != "" || (t.Files != "" && t.Files == e.Files))
		return t.Once != "" && t.Module == e.Module && t.Name == e.Target && isSameCode
	})
}
