package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// MaxBusyRuns is the number of runs that may have continued as new and still have unfinished calls.
const MaxBusyRuns = 100

// ContinueAsNew is the part of a ReportResult that restarts a workflow as a new run (../RULES.md 16).
type ContinueAsNew struct {
	Arguments []state.Value
	// Signature is that of the function that has run.
	Signature state.Signature `codec:",omitempty"`
}

// continueAsNew ends the root execution of a run successfully, and starts the run that follows it.
func (d *Decision) continueAsNew(e *state.Execution, r *ContinueAsNew) error {
	run := d.Run(e.Run)
	switch {
	case e.Step != 1:
		return Refuse(CodeBadRequest, "only a workflow can call continue_as_new(), and %s is a task", e.Target)
	case e.Workspace != run.Workspace:
		return Refuse(CodeBadRequest, "continue_as_new() is not available in a rerun in another workspace: submit %s in this workspace instead", e.Target)
	}
	if err := d.RequireFirstRunUnpacked(run); err != nil {
		return err
	}
	call, err := d.continuedCall(e, r)
	if err != nil {
		return err
	}
	first := FirstRun(&d.View, run)
	busy := d.busyRuns(first, run)
	if len(busy) > MaxBusyRuns {
		return Refuse(CodeTooLarge, "%d runs of %s have called continue_as_new() and still have unfinished calls: wait for the calls or cancel them first", MaxBusyRuns, e.Target)
	}
	link := d.LatestAttempt(state.StepID{Run: first.ID, Number: 1})
	followed := d.Spawned(link) != nil && Last(&d.View, link.ID()).ID() == e.ID()
	if !followed {
		link = d.newLinkAttempt(first)
	}
	next := d.createCalledRun(run, link, call)
	next.Code = e.Code
	d.UseCurrentCode(next)
	d.putContinuation(run.ID, state.Continuation{Next: next.Run})
	d.putContinuation(first.ID, state.Continuation{Next: next.Run, Busy: busy})
	// The link moves first, so that no waiter of the first run sees the result of e.
	link = linkedTo(link, next, d.Now)
	d.Put(link)
	d.Enqueue(next, 0)
	result := &state.Result{Type: state.ResultValue, Value: handleValue(next)}
	if run.ID == first.ID {
		result = &state.Result{Type: state.ResultRecurred, Retry: link.Attempt}
	}
	d.CloseEventWaits(e, nil)
	d.End(e, result, nil, 0)
	return nil
}

// continuedCall returns the call that starts the next run. It has the options of e's step, except
// for the cache: a run that continues has no value of its own to store.
func (d *Decision) continuedCall(e *state.Execution, r *ContinueAsNew) (_ *state.Step, err error) {
	call := *d.Step(e.ID().StepID())
	call.Cache, call.CacheKey, call.Memo = nil, "", d.Run(e.Run).Memo
	call.Trace = "" // otherwise the trace would grow forever
	d.SetSignature(&call, r.Signature)
	if call.Arguments, err = d.ResolveAll(e.Workspace, r.Arguments); err != nil {
		return nil, err
	}
	if size := SizeOf(call.Arguments) + SizeOf(ProgramOf(call.Sent)); size > MaxSpawnArguments {
		return nil, Refuse(CodeTooLarge, "the arguments of continue_as_new() total %d bytes: the maximum is %d. Combine them into one list or dict, with fewer files and handles", size, MaxSpawnArguments)
	}
	return &call, nil
}

// handleValue returns a value that is the handle of an execution.
func handleValue(e *state.Execution) *state.Value {
	return &state.Value{Data: []byte(`{"type":"ref","index":0}`),
		References: []state.Reference{{Kind: state.KindExecution, ID: e.ID().String(), Module: e.Module, Target: e.Target}}}
}

func (d *Decision) putContinuation(id string, c state.Continuation) {
	run := *d.Run(id)
	run.Continuation = &c
	d.Put(&run)
}

// newLinkAttempt returns a new attempt of a first run's root. It never runs, and only links to the
// latest run.
func (d *Decision) newLinkAttempt(first *state.Run) *state.Execution {
	root := state.StepID{Run: first.ID, Number: 1}
	latest := d.LatestAttempt(root)
	e := d.NewAttempt(d.Step(root), first.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.Wait, e.DeferKey, e.CacheKey, e.Job = e.Attempt, state.WaitNone, "", "", state.Job{}
	return e
}

// linkedTo returns a copy of e that has the outcome of target.
func linkedTo(e, target *state.Execution, now int64) *state.Execution {
	linked := *e
	linked.Result, linked.CompletedAt = &state.Result{Type: state.ResultSpawned, Link: target.ID().String()}, now
	return &linked
}

// FollowInFirstRun gives a first run the outcome of a new attempt of the latest run's root. It
// returns the first run's new attempt, or e if it does not continue another run.
func (d *Decision) FollowInFirstRun(e *state.Execution) *state.Execution {
	run := d.Run(e.Run)
	first := FirstRun(&d.View, run)
	if e.Step != 1 || first.ID == run.ID || e.Workspace != first.Workspace {
		return e
	}
	link := linkedTo(d.newLinkAttempt(first), e, d.Now)
	d.Put(link)
	return link
}

// FirstRunID returns the ID of the first run that a run continues, or "" if it continues none.
func FirstRunID(run *state.Run) string {
	if parent, ok := state.ParseExecutionID(run.Parent); ok && parent.Step == 1 {
		return parent.Run
	}
	return ""
}

// FirstRun returns the run that was submitted or called, and that run continues. It returns run
// itself if there is none in the tables.
func FirstRun(v *state.View, run *state.Run) *state.Run {
	if id := FirstRunID(run); id != "" && v.Run(id) != nil {
		return v.Run(id)
	}
	return run
}

// HasContinued reports whether a run has continued as new, so that its end is not its workflow's.
func HasContinued(v *state.View, id string) bool {
	run := v.Run(id)
	return run != nil && run.Continuation != nil
}

func (d *Decision) RequireFirstRunUnpacked(run *state.Run) error {
	return d.RequireUnpacked(run.Workspace, FirstRunID(run))
}

// busyRuns returns the runs after first, up to and including ending, that have unfinished calls.
func (d *Decision) busyRuns(first, ending *state.Run) []string {
	if first.ID == ending.ID || first.Continuation == nil {
		return nil
	}
	return slices.DeleteFunc(append(slices.Clone(first.Continuation.Busy), ending.ID), func(run string) bool {
		for e := range d.RunExecutions(run, 2) {
			if Outcome(&d.View, e.ID()) == nil || d.Streaming(e) {
				return false
			}
		}
		return true
	})
}

// cancelContinuation cancels all runs of a workflow that has continued as new, if e is the root of
// any of them.
func (d *Decision) cancelContinuation(e *state.Execution, reason string, force bool) {
	run := d.Run(e.Run)
	if e.Step != 1 || run == nil || e.Workspace != run.Workspace {
		return
	}
	first := FirstRun(&d.View, run)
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
	if first := FirstRun(&d.View, run); first.Continuation != nil {
		latest = first.Continuation.Next
	}
	return &Error{Code: CodeBadRequest, Message: "run " + run.ID + " has called continue_as_new(), and its workflow continues as run " + latest,
		Hint: "rerun or repair " + latest + " instead; " + run.ID + " cannot run again", Details: map[string]string{"continuesAs": latest}}
}

// SubmittedRoot returns the execution that represents the root execution e to users: e itself, or
// the latest attempt in the first run that e continues.
func SubmittedRoot(v *state.View, e *state.Execution) *state.Execution {
	if run := v.Run(e.Run); run != nil {
		if first := FirstRun(v, run); first.ID != run.ID {
			return v.LatestAttempt(state.StepID{Run: first.ID, Number: 1})
		}
	}
	return e
}
