package executions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// ReportResult is an agent's report of how an execution ended.
type ReportResult struct {
	Session, Execution string
	Result             state.Result
	// Used is the execution's resource usage so far, or nil if it is unknown.
	Used *state.Usage `codec:",omitempty"`
	// FailedItems is as in state.Execution.
	FailedItems int `codec:",omitempty"`
	// Raised is as in state.Facts.
	Raised state.ErrorKind `codec:",omitempty"`
	// RetryAfter is nil unless the function has raised that exception.
	RetryAfter *core.RetryAfter `codec:",omitempty"`
	// Continue, if non-nil, replaces Result.
	Continue *ContinueAsNew `codec:",omitempty"`
	// AfterSIGTERM reports that the function has returned after the SIGTERM that ends its job.
	AfterSIGTERM bool `codec:",omitempty"`
	// Progressed reports that a stopping worker has abandoned it after it changed a checkpoint.
	Progressed bool `codec:",omitempty"`
	// Inputs has the variables and checks that the process has recorded, or is nil.
	Inputs *state.CacheInputs `codec:",omitempty"`
	// Reused, unless it is "", replaces Result. It is the entry of Execution.Unchecked whose checks have passed.
	Reused string `codec:",omitempty"`
}

func (r *ReportResult) SessionField() *string { return &r.Session }

func (r *ReportResult) Decide(d *core.Decision) (core.NoResponse, error) {
	if isLate, err := r.acceptLate(d); isLate {
		return core.NoResponse{}, err
	}
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil {
		return core.NoResponse{}, err
	}
	if e.Result != nil {
		return core.NoResponse{}, nil // the first result wins; the agent may discard its own
	}
	if r.AfterSIGTERM && err == nil {
		d.DistrustResult(e)
		e = d.Execution(e.ID())
	}
	e = d.WithUsage(e, r.Used)
	if err != nil {
		// An ancestor was cancelled, and its sweep has not reached this execution yet. A result
		// that arrives after the cancellation is ignored.
		d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
		return core.NoResponse{}, nil
	}
	if r.Reused != "" {
		finishChecked(d, e, r.Reused)
		return core.NoResponse{}, nil
	}
	if (r.Continue != nil || r.Result.Type == state.ResultValue) && StopBeforeReturn(d, e) {
		return core.NoResponse{}, nil
	}
	if r.Continue != nil && e.Interruption != nil {
		d.Finish(e, &state.Result{Type: state.ResultValue})
		return core.NoResponse{}, nil
	}
	if r.Continue != nil {
		return core.NoResponse{}, continueAsNew(d, e, r.Continue)
	}
	return core.NoResponse{}, r.Record(d, e)
}

// Record ends an unfinished execution with the reported Result.
func (r *ReportResult) Record(d *core.Decision, e *state.Execution) error {
	if r.FailedItems > 0 {
		updated := *e
		updated.FailedItems, e = r.FailedItems, &updated
	}
	if r.Raised == state.ErrorWithoutEffect || (r.Raised != "" && d.Run(e.Run).Durable) {
		e = e.WithFacts(func(f *state.Facts) { f.Raised = r.Raised })
	}
	result := r.Result
	result.Link, result.Retry = "", 0 // only the scheduler sets these
	if result.Type == state.ResultNone || result.Type > state.ResultCancelled {
		return core.Refuse(core.CodeBadRequest, "%d is not a valid result type", result.Type)
	}
	if result.Value != nil {
		value, err := d.Resolve(e.Workspace, *result.Value)
		if err != nil {
			return err
		}
		result.Value = &value
	}
	if result.Error != nil && e.Usage != nil && e.Usage.OOMKilled {
		annotatedErr := *result.Error
		annotatedErr.Message += ". " + query.OOMMessage(&d.View, e)
		result.Error = &annotatedErr
	}
	d.FinishWithDelay(withInputs(d, e, r.Inputs), &result, r.RetryAfter, r.Progressed)
	noticeBadResult(d, d.Execution(e.ID()))
	reportEndedGenerator(d, e.ID())
	if result.Type == state.ResultTimeout || result.Type == state.ResultCancelled {
		d.CancelDescendants(d.ResumedFrom(e).ID(), e.Attempt, false) // other results do not affect the children
	}
	if e.Step == 1 && result.ReasonCode() == state.ReasonUnknownCall {
		return d.Hooks.ContinueIfResolved(d, e)
	}
	return nil
}
