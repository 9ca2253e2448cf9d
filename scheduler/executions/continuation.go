package executions

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
func continueAsNew(d *core.Decision, e *state.Execution, r *ContinueAsNew) error {
	run := d.Run(e.Run)
	switch {
	case e.Step != 1:
		return core.Refuse(core.CodeBadRequest, "only a workflow can call continue_as_new(), and %s is a task", e.Target)
	case e.Workspace != run.Workspace:
		return core.Refuse(core.CodeBadRequest, "continue_as_new() is not available in a rerun in another workspace: submit %s in this workspace instead", e.Target)
	}
	if err := d.RequireFirstRunUnpacked(run); err != nil {
		return err
	}
	call, err := continuedCall(d, e, r)
	if err != nil {
		return err
	}
	first := query.FirstRun(&d.View, run)
	busy := busyRuns(d, first, run)
	if len(busy) > MaxBusyRuns {
		return core.Refuse(core.CodeTooLarge, "%d runs of %s have called continue_as_new() and still have unfinished calls: wait for the calls or cancel them first", MaxBusyRuns, e.Target)
	}
	link := d.LatestAttempt(state.StepID{Run: first.ID, Number: 1})
	followed := d.Spawned(link) != nil && query.Last(&d.View, link.ID()).ID() == e.ID()
	if !followed {
		link = d.NewLinkAttempt(first)
	}
	next := d.CreateCalledRun(run, link, call)
	next.Code = e.Code
	d.UseCurrentCode(next)
	putContinuation(d, run.ID, state.Continuation{Next: next.Run})
	putContinuation(d, first.ID, state.Continuation{Next: next.Run, Busy: busy})
	// The link moves first, so that no waiter of the first run sees the result of e.
	link = core.LinkedTo(link, next, d.Now)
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
func continuedCall(d *core.Decision, e *state.Execution, r *ContinueAsNew) (_ *state.Step, err error) {
	call := *d.Step(e.ID().StepID())
	call.Cache, call.CacheKey, call.Memo = nil, "", d.Run(e.Run).Memo
	call.Trace = "" // otherwise the trace would grow forever
	d.SetSignature(&call, r.Signature)
	if call.Arguments, err = d.ResolveAll(e.Workspace, r.Arguments); err != nil {
		return nil, err
	}
	if size := query.SizeOf(call.Arguments) + query.SizeOf(query.ProgramOf(call.Sent)); size > core.MaxSpawnArguments {
		return nil, core.Refuse(core.CodeTooLarge, "the arguments of continue_as_new() total %d bytes: the maximum is %d. Combine them into one list or dict, with fewer files and handles", size, core.MaxSpawnArguments)
	}
	return &call, nil
}

// handleValue returns a value that is the handle of an execution.
func handleValue(e *state.Execution) *state.Value {
	return &state.Value{Data: []byte(`{"type":"ref","index":0}`),
		References: []state.Reference{{Kind: state.KindExecution, ID: e.ID().String(), Module: e.Module, Target: e.Target}}}
}

func putContinuation(d *core.Decision, id string, c state.Continuation) {
	run := *d.Run(id)
	run.Continuation = &c
	d.Put(&run)
}

// busyRuns returns the runs after first, up to and including ending, that have unfinished calls.
func busyRuns(d *core.Decision, first, ending *state.Run) []string {
	if first.ID == ending.ID || first.Continuation == nil {
		return nil
	}
	return slices.DeleteFunc(append(slices.Clone(first.Continuation.Busy), ending.ID), func(run string) bool {
		for e := range d.RunExecutions(run, 2) {
			if query.Outcome(&d.View, e.ID()) == nil || d.Streaming(e) {
				return false
			}
		}
		return true
	})
}
