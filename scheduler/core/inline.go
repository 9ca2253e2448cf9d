package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// An inline attempt runs in the process of its caller, so it has no session and is never placed. See
// ../RULES.md 27.

// CheckNotRunningInline refuses to rerun a step whose function may be running in a live caller. The new
// attempt cannot wait for that process to exit, because the caller may wait for the attempt.
func (d *Decision) CheckNotRunningInline(workspace string, id state.StepID) error {
	for e := range d.Attempts(id) {
		host := query.InlineHost(&d.View, e)
		if host != nil && e.Workspace == workspace && (host.Result == nil || d.Streaming(host)) {
			return &Error{
				Code:    CodeBadRequest,
				Message: "step " + id.String() + " may still be running in its caller's process",
				Hint:    "wait for its caller, or rerun that: 'coflux runs rerun " + host.ID().StepID().String() + "'",
			}
		}
	}
	return nil
}

// QueueInline turns an inline attempt that has not started into an ordinary one.
func (d *Decision) QueueInline(e *state.Execution) {
	queued := *e
	queued.InlineIn = 0
	d.Hooks.FollowMove(d, &queued)
	d.Put(&queued)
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
