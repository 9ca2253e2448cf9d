package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// NewLinkAttempt returns a new attempt of a first run's root. It never runs, and only links to the
// latest run.
func (d *Decision) NewLinkAttempt(first *state.Run) *state.Execution {
	root := state.StepID{Run: first.ID, Number: 1}
	latest := d.LatestAttempt(root)
	e := d.NewAttempt(d.Step(root), first.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.Wait, e.DeferKey, e.CacheKey, e.Job = e.Attempt, state.WaitNone, "", "", state.Job{}
	return e
}

// LinkedTo returns a copy of e that has the outcome of target.
func LinkedTo(e, target *state.Execution, now int64) *state.Execution {
	linked := *e
	linked.Result, linked.CompletedAt = &state.Result{Type: state.ResultSpawned, Link: target.ID().String()}, now
	return &linked
}

// FollowInFirstRun gives a first run the outcome of a new attempt of the latest run's root. It
// returns the first run's new attempt, or e if it does not continue another run.
func (d *Decision) FollowInFirstRun(e *state.Execution) *state.Execution {
	run := d.Run(e.Run)
	first := query.FirstRun(&d.View, run)
	if e.Step != 1 || first.ID == run.ID || e.Workspace != first.Workspace {
		return e
	}
	link := LinkedTo(d.NewLinkAttempt(first), e, d.Now)
	d.Put(link)
	return link
}

func (d *Decision) RequireFirstRunUnpacked(run *state.Run) error {
	return d.RequireUnpacked(run.Workspace, query.FirstRunID(run))
}

// CancelContinuation cancels all runs of a workflow that has continued as new, if e is the root of
// any of them.
func (d *Decision) CancelContinuation(e *state.Execution, reason string, force bool) {
	run := d.Run(e.Run)
	if e.Step != 1 || run == nil || e.Workspace != run.Workspace {
		return
	}
	first := query.FirstRun(&d.View, run)
	if first.Continuation == nil {
		return
	}
	for _, id := range append([]string{first.Continuation.Next, first.ID}, first.Continuation.Busy...) {
		if d.Run(id) != nil {
			d.cancelOneRun(d.Execution(state.ExecutionID{Run: id, Step: 1, Attempt: 1}), reason, force)
		}
	}
}

// CheckNotContinued refuses to run the root of a run again after it has continued as new, because
// two runs would then follow it.
func (d *Decision) CheckNotContinued(id state.StepID) error {
	run := d.Run(id.Run)
	if id.Number != 1 {
		return nil
	}
	if err := d.RequireFirstRunUnpacked(run); err != nil || run.Continuation == nil {
		return err
	}
	latest := run.Continuation.Next
	if first := query.FirstRun(&d.View, run); first.Continuation != nil {
		latest = first.Continuation.Next
	}
	return &Error{Code: CodeBadRequest, Message: "run " + run.ID + " has called continue_as_new(), and its workflow continues as run " + latest,
		Hint: "rerun or repair " + latest + " instead; " + run.ID + " cannot run again", Details: map[string]string{"continuesAs": latest}}
}
