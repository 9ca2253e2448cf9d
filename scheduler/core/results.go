package core

import "github.com/coflux-mesh/coflux/consensus/state"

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
	RetryAfter *RetryAfter `codec:",omitempty"`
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

func (r *ReportResult) Decide(d *Decision) (Response, error) {
	if isLate, err := r.acceptLate(d); isLate {
		return Response{}, err
	}
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil {
		return Response{}, err
	}
	if e.Result != nil {
		return Response{}, nil // the first result wins; the agent may discard its own
	}
	if r.AfterSIGTERM && err == nil {
		d.distrustResult(e)
		e = d.Execution(e.ID())
	}
	e = d.withUsage(e, r.Used)
	if err != nil {
		// An ancestor was cancelled, and its sweep has not reached this execution yet. A result
		// that arrives after the cancellation is ignored.
		d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
		return Response{}, nil
	}
	if r.Reused != "" {
		d.finishChecked(e, r.Reused)
		return Response{}, nil
	}
	if (r.Continue != nil || r.Result.Type == state.ResultValue) && d.StopBeforeReturn(e) {
		return Response{}, nil
	}
	if r.Continue != nil && e.Interruption != nil {
		d.Finish(e, &state.Result{Type: state.ResultValue})
		return Response{}, nil
	}
	if r.Continue != nil {
		return Response{}, d.continueAsNew(e, r.Continue)
	}
	return Response{}, r.Record(d, e)
}

// Record ends an unfinished execution with the reported Result.
func (r *ReportResult) Record(d *Decision, e *state.Execution) error {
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
		return Refuse(CodeBadRequest, "%d is not a valid result type", result.Type)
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
		annotatedErr.Message += ". " + OOMMessage(&d.View, e)
		result.Error = &annotatedErr
	}
	d.finishWithDelay(d.withInputs(e, r.Inputs), &result, r.RetryAfter, r.Progressed)
	d.noticeBadResult(d.Execution(e.ID()))
	d.reportEndedGenerator(e.ID())
	if result.Type == state.ResultTimeout || result.Type == state.ResultCancelled {
		d.CancelDescendants(d.ResumedFrom(e).ID(), e.Attempt, false) // other results do not affect the children
	}
	if e.Step == 1 && result.ReasonCode() == state.ReasonUnknownCall {
		return d.Hooks.ContinueIfResolved(d, e)
	}
	return nil
}

// withUsage returns a copy of e with its resource usage, and updates the memory estimate of its
// target. It returns e itself if the usage is unchanged.
func (d *Decision) withUsage(e *state.Execution, used *state.Usage) *state.Execution {
	if used == nil || e.Usage != nil && *e.Usage == *used {
		return e
	}
	if e.Usage == nil || used.Memory >= e.Usage.Memory+state.MinTrackedMemory {
		d.recordPeak(e, used.Memory)
	}
	changed := *e
	changed.Usage = used
	return &changed
}

// ResumedFrom returns the earliest attempt that e resumes, following attempts that were suspended,
// or lost and resumed. Their calls count as calls of e.
func (d *Decision) ResumedFrom(e *state.Execution) *state.Execution {
	durable := d.Step(e.ID().StepID()).Durable
	for {
		prev := PredecessorOf(&d.View, e)
		if prev == nil || prev.Result.Type != state.ResultSuspended && !(durable && prev.Result.Lost()) {
			return e
		}
		e = prev
	}
}

// Finish records the only result of an execution and queues the next attempt, if any.
func (d *Decision) Finish(e *state.Execution, result *state.Result) {
	d.finishWithDelay(e, result, nil, false)
}

// finishWithDelay is like finish. If requested is not nil, it applies to the retry. progressed is
// as in ReportResult.
func (d *Decision) finishWithDelay(e *state.Execution, result *state.Result, requested *RetryAfter, progressed bool) {
	if result.Type.Failed() {
		e = d.withFreeRetries(e, requested)
	}
	if e.Interruption != nil {
		d.finishCleanup(e, result)
		return
	}
	reportedType, lost := result.Type, result.Lost()
	if result.Type == state.ResultAbandoned && result.Reason != "" && d.lacksLossPolicy(e) &&
		!d.isUnclaimed(e, result) {
		result.Reason += "; with retries=, or durable=True on the workflow, it would have been retried"
	}
	if result.Lost() && d.Step(e.ID().StepID()).Durable && e.Step == 1 && HasOpenedStream(&d.View, e) {
		appendToFailure(result, "; the workflow is not resumed, because it has opened a stream. Open streams in tasks")
	}
	next, delay := d.createNextAttempt(e, result, progressed)
	if requested != nil && result.Type == state.ResultError {
		delay = d.applyRetryAfter(e, result, requested, next != nil, delay)
	}
	if next != nil && result.Type != state.ResultRecurred {
		next.ExpectedMemory = d.ExpectedMemoryAfter(e)
	}
	var released []state.ExecutionID
	if next == nil {
		released = d.releaseJoined(e, e.Inputs)
		d.settleItemProgress(e, result)
		if lost && cleansUp(e) {
			appendToFailure(result, "; its clean-up has not run")
		}
	}
	d.CloseEventWaits(e, next)
	d.End(e, result, next, delay)
	d.requeueJoined(released)
	d.passLimitsAfterResult(e, next, result, delay)
	d.warnIfBlockSkipped(e, result)
	if reportedType == state.ResultAbandoned && result.Type != reportedType && e.Session != "" { // the abandonment was turned into an error
		d.Emit(EventAbort, e.Session, e.ID())
	}
}

// createNextAttempt creates the attempt that follows a result. It returns nil if no attempt
// follows.
func (d *Decision) createNextAttempt(e *state.Execution, result *state.Result, progressed bool) (next *state.Execution, delay int64) {
	if progressed {
		if next = d.continueAfterStop(e, result); next != nil {
			return next, 0
		}
	}
	if result.Lost() && !WillRestart(&d.View, e) {
		return d.replaceUnclaimed(e, result), 0
	}
	if next, delay = d.resume(e, result); next == nil {
		next, delay = d.retry(e, result)
	}
	if next == nil {
		next, delay = d.recur(e, result)
	}
	return next, delay
}

// End records the only result of an execution and queues next, if non-nil, with a delay in
// milliseconds. An assigned execution that did not end on its own is killed.
func (d *Decision) End(e *state.Execution, result *state.Result, next *state.Execution, delay int64) {
	if next == nil {
		e = d.withUnrequested(e, result)
	}
	done := *e
	done.Result, done.CompletedAt, done.Job = result, d.Now, state.Job{}
	if e.HasStarted() {
		d.updateTargetHistory(e, &done)
	}
	if e.Step == 1 && next == nil {
		done.CodeHash = d.codeHashOf(&done)
	}
	d.DropKeptLimits(&done)
	d.settleStreams(&done)
	d.settleVariables(&done)
	d.Put(&done)
	d.settleOnce(&done, next != nil)
	d.Emit(EventFinished, "", e.ID())
	if e.Session != "" {
		switch result.Type {
		case state.ResultCancelled, state.ResultAbandoned, state.ResultSuspended:
			d.Emit(EventAbort, e.Session, e.ID())
		}
	}
	if e.InlineIn == 0 && !d.Streaming(&done) {
		d.endInlineCalls(&done, next)
	}
	if next != nil {
		next.InlineIn = e.InlineIn
		d.Enqueue(next, d.delayWithinWindow(&done, delay))
	} else {
		d.recordReplacement(&done)
		d.Hooks.EndPeriod(d, &done)
		d.Hooks.FireTriggers(d, &done)
		d.recordCeleryCancellation(&done)
		d.warnIfNotRefreshed(&done)
		d.Hooks.KeepVersion(d, &done)
	}
	d.wake(e.ID())
}

// updateTargetHistory records that the assigned execution e has ended as done.
func (d *Decision) updateTargetHistory(e, done *state.Execution) {
	served := d.TargetHistory(e.Workspace, e.Module, e.Target)
	recovered := served.FailedAttempts > 0 && done.Result.Type == state.ResultValue
	if recovered {
		served.FailedAttempts, served.FailingSince = 0, 0
	}
	if served.ExtendTurn(e, d.Now) || recovered {
		d.Put(&served)
	}
	if done.Result.Type.Failed() && !IsResumed(&d.View, done) {
		d.RecordFailure(done)
	}
}
