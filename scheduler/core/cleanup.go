package core

import (
	"cmp"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file lets a workflow clean up after a cancellation or a timeout (../RULES.md 18).

const (
	// CodeInterrupted is the error code for an event that an interrupted workflow sends before its
	// clean-up.
	CodeInterrupted = "interrupted"
	// CodeCleanedUp is the error code for resuming a run whose clean-up may have undone its work.
	CodeCleanedUp = "cleaned_up"
)

// CleansUp reports whether a cancellation starts a clean-up of e instead of ending it.
func CleansUp(e *state.Execution) bool { return e.CleanupTimeout > 0 && e.Result == nil }

// StartCleanup interrupts a workflow, wakes it if necessary, and cancels its calls.
func (d *Decision) StartCleanup(old *state.Execution, outcome state.ResultType, reason string) {
	e := *old
	if earlier := e.Interruption; earlier != nil {
		if outcome == state.ResultCancelled && earlier.Outcome != outcome { // it is no longer retried
			e.Interruption = new(*earlier)
			e.Interruption.Outcome, e.Interruption.Reason = outcome, reason
			d.Put(&e)
		}
		return
	}
	e.Interruption = &state.Interruption{Outcome: outcome, Reason: reason, At: d.Now, Deadline: d.CleanupDeadline(&e)}
	if e.Session == "" {
		e.Due, e.ExecuteAfter, e.Wait, e.DeferKey = true, 0, state.WaitNone, ""
		d.Enqueue(&e, 0)
	} else {
		d.Put(&e)
		d.Emit(EventInterrupted, e.Session, e.ID())
	}
	first := d.firstCaller(&e).ID()
	d.Put(&state.Sweep{ID: "interrupt " + e.ID().String(), Kind: state.SweepCancel, Subject: first.String(), LastAttempt: e.Attempt, NextStep: 2, SparesCleanup: true})
}

// CleanupCalls returns the clean-up calls of an interrupted workflow, in all attempts that lead to e.
func (d *Decision) CleanupCalls(e *state.Execution) (calls []*state.Step) {
	if e.Interruption == nil {
		return nil
	}
	for start := e.RecurrenceStart; e != nil && e.RecurrenceStart == start; e = d.cleanupPredecessor(e) {
		for s := range d.Children(e.ID()) {
			if s.Cleanup {
				calls = append(calls, s)
			}
		}
	}
	return calls
}

// cleanupPredecessor is like PredecessorOf, but also returns the attempt whose clean-up e resumes.
func (d *Decision) cleanupPredecessor(e *state.Execution) *state.Execution {
	for prev := range query.EarlierAttempts(&d.View, e) {
		if query.ResumesCleanup(prev, e) {
			return prev
		}
		break
	}
	return query.PredecessorOf(&d.View, e)
}

// HasFailedCleanup reports whether a rerun of e can finish a clean-up that has begun.
func (d *Decision) HasFailedCleanup(e *state.Execution) bool {
	return e.Result != nil && query.FactsOf(e).CleanupFailed && d.Step(e.ID().StepID()).Durable
}

// IsRetriedCleanupCall reports whether the failed call e belongs to a clean-up that a rerun has
// resumed since, and that caller continues.
func (d *Decision) IsRetriedCleanupCall(e, caller *state.Execution) bool {
	if caller.Interruption == nil || !d.Step(e.ID().StepID()).Cleanup {
		return false
	}
	first, failedAt := query.FirstAttempt(&d.View, caller), query.Last(&d.View, e.ID()).CompletedAt
	return first.ReplayFrom > 0 && caller.Interruption.At <= failedAt && failedAt <= first.CreatedAt
}

// WasUndone reports whether another attempt would reuse results that e's clean-up may have undone.
func (d *Decision) WasUndone(e *state.Execution) bool {
	return len(d.CleanupCalls(e)) > 0 && (d.Run(e.Run).Durable || d.Run(e.Run).Memo)
}

// finishCleanup is finish for an interrupted workflow. Unless the clean-up resumes in another
// attempt, the interruption replaces the result.
func (d *Decision) finishCleanup(e *state.Execution, result *state.Result) {
	var next *state.Execution
	var delay int64
	if result.Lost() && query.WillRestart(&d.View, e) {
		next, delay = d.resume(e, result)
	}
	var warnings []string
	if next == nil {
		problem := d.cleanupProblem(e, result)
		isDue := e.Interruption.Raised || result.ReasonCode() == state.ReasonUnknownCall
		if isDue && result.Type != state.ResultValue && result.Type != state.ResultCancelled && d.Step(e.ID().StepID()).Durable {
			e = e.WithFacts(func(f *state.Facts) { f.CleanupFailed = true })
			problem += "\nTo finish it, run 'coflux runs rerun " + e.Run + "'."
		}
		if warnings = append(warnings, problem); len(d.CleanupCalls(e)) > 0 && d.onceKeysNote(e.Run) != "" {
			warnings = append(warnings, e.Target+" has cleaned up"+d.onceKeysNote(e.Run)+".")
		}
		if result.Type == state.ResultAbandoned || result.Type == state.ResultTimeout {
			d.Emit(EventAbort, e.Session, e.ID())
		}
		if result.Type != state.ResultCancelled {
			result = &state.Result{Type: e.Interruption.Outcome, Reason: e.Interruption.Reason}
		}
		if len(d.CleanupCalls(e)) == 0 {
			next, delay = d.retry(e, result)
		} else if result.Type.Failed() && query.RetriesLeft(&d.View, d.Step(e.ID().StepID()), e) {
			warnings = append(warnings, e.Target+" is not retried, because it would reuse the results or idempotency keys of calls that its clean-up may have undone.")
		}
	}
	if next == nil {
		d.reportKeysInDoubt(e)
	}
	d.CloseEventWaits(e, next)
	d.End(e, result, next, delay)
	d.passLimitsAfterResult(e, next, result, delay)
	for _, text := range warnings {
		d.Warn(e, text)
	}
}

// cleanupProblem returns a warning if a clean-up that ends with the result may be incomplete, or "".
func (d *Decision) cleanupProblem(e *state.Execution, result *state.Result) string {
	calls := d.CleanupCalls(e)
	switch returned, raised := result.Type == state.ResultValue, e.Interruption.Raised; {
	case result.ReasonCode() == state.ReasonUnknownCall:
		return "The clean-up was stopped at an unknown outcome.\n" + result.Error.Message
	case returned && !raised:
		return e.Target + " had finished its work before it could be interrupted."
	case !raised:
		return fmt.Sprintf("%s ended before it could be interrupted, so it may not have cleaned up: %s", e.Target, query.DescribeFailure(result))
	case !returned:
		return fmt.Sprintf("The clean-up of %s did not finish: %s", e.Target, query.DescribeFailure(result))
	case len(calls) == 0 && !e.Interruption.Default:
		return e.Target + " made no clean-up call. If it was interrupted during its teardown, put that in 'with coflux.shield():'."
	}
	for _, s := range calls {
		switch last := query.Last(&d.View, d.LatestAttempt(s.ID()).ID()); {
		case last == nil, last.Result != nil && d.IsRetriedCleanupCall(d.LatestAttempt(s.ID()), e):
		case last.Result == nil:
			return fmt.Sprintf("%s did not wait for its clean-up call %s (step %s).", e.Target, s.Target, s.ID())
		case last.Result.Type != state.ResultValue && last.CompletedAt >= e.Interruption.At:
			return fmt.Sprintf("The clean-up call %s (step %s) did not succeed: %s", s.Target, s.ID(), query.DescribeFailure(last.Result))
		}
	}
	return ""
}

// ExpireCleanup ends the first clean-up whose deadline has passed.
func (d *Decision) ExpireCleanup() {
	e := d.NextCleanupDeadline()
	reason := fmt.Sprintf("its time limit of %s has passed", time.Duration(e.CleanupTimeout)*time.Millisecond)
	if e.Session == "" {
		reason += " while the workflow was queued"
	}
	d.Finish(e, &state.Result{Type: state.ResultTimeout, Reason: reason})
	d.CancelDescendants(d.firstCaller(e).ID(), e.Attempt, false)
}

// onceKeysNote returns a sentence to append if a run that has cleaned up owns keys of effects, or "".
func (d *Decision) onceKeysNote(run string) string {
	for k := range d.OnceKeysByRun(run) {
		if k.Status == state.OnceSucceeded && !d.Step(k.Owner().StepID()).Cleanup {
			return ". A new run does not repeat calls with once=, " +
				"so first forget the keys whose effects were undone, as in: coflux " + query.UndoCommand(k)
		}
	}
	return ""
}

// CheckCleanup refuses a new attempt after e if it would skip a clean-up, or build on work that one
// may have undone. confirmed reports that a user accepts the latter.
func (d *Decision) CheckCleanup(e *state.Execution, confirmed bool) error {
	switch {
	case e.CleaningUp():
		return &Error{Code: CodeCancelled, Message: "run " + e.Run + " is cleaning up", Hint: "wait for it, or end it with 'coflux runs cancel --force " + e.Run + "'"}
	case CleansUp(e) && !d.Run(e.Run).Durable:
		return &Error{Code: CodeBadRequest, Message: "run " + e.Run + " is not durable, so it would start over without cleaning up", Hint: "cancel it first"}
	case d.WasUndone(e) && !confirmed:
		return &Error{Code: CodeCleanedUp, Message: "run " + e.Run + " would reuse results that its clean-up may have undone",
			Hint: "submit a new run; if those results are still valid, resume with 'coflux runs rerun --keep-failures=false " + e.Run + "'" + d.onceKeysNote(e.Run)}
	case !confirmed:
		return cmp.Or(d.checkNotUndone(e), d.checkNoEarlierUndo(e))
	}
	return nil
}
