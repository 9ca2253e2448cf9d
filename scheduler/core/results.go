package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// WithUsage returns a copy of e with its resource usage, and updates the memory estimate of its
// target. It returns e itself if the usage is unchanged.
func (d *Decision) WithUsage(e *state.Execution, used *state.Usage) *state.Execution {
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
		prev := query.PredecessorOf(&d.View, e)
		if prev == nil || prev.Result.Type != state.ResultSuspended && !(durable && prev.Result.Lost()) {
			return e
		}
		e = prev
	}
}

// Finish records the only result of an execution and queues the next attempt, if any.
func (d *Decision) Finish(e *state.Execution, result *state.Result) {
	d.FinishWithDelay(e, result, nil, false)
}

// FinishWithDelay is like finish. If requested is not nil, it applies to the retry. progressed is
// as in ReportResult.
func (d *Decision) FinishWithDelay(e *state.Execution, result *state.Result, requested *RetryAfter, progressed bool) {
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
	if result.Lost() && d.Step(e.ID().StepID()).Durable && e.Step == 1 && query.HasOpenedStream(&d.View, e) {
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
		released = d.ReleaseJoined(e, e.Inputs)
		d.settleItemProgress(e, result)
		if lost && CleansUp(e) {
			appendToFailure(result, "; its clean-up has not run")
		}
	}
	d.CloseEventWaits(e, next)
	d.End(e, result, next, delay)
	d.RequeueJoined(released)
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
	if result.Lost() && !query.WillRestart(&d.View, e) {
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
	if done.Result.Type.Failed() && !query.IsResumed(&d.View, done) {
		d.RecordFailure(done)
	}
}
