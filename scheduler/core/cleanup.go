package core

import (
	"cmp"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file lets a workflow clean up after a cancellation or a timeout (../RULES.md 18).

const (
	// CodeInterrupted is the error code for an event that an interrupted workflow sends before its
	// clean-up.
	CodeInterrupted = "interrupted"
	// CodeCleanedUp is the error code for resuming a run whose clean-up may have undone its work.
	CodeCleanedUp = "cleaned_up"
)

// SyncCleanup records the cleanup option of a running workflow, and what has happened to its
// process. It sets Response.Interruption, Ready and Stop. It is idempotent.
type SyncCleanup struct {
	Session, Execution string
	// Timeout is the option, in milliseconds.
	Timeout int64
	// TimedOut is the reason of the result if the execution has exceeded its own timeout, or "".
	TimedOut string
	// Raised reports that the interruption has reached the function.
	Raised bool
	// Default is as in state.Interruption.
	Default bool `codec:",omitempty"`
}

func (r *SyncCleanup) SessionField() *string { return &r.Session }

func (r *SyncCleanup) Decide(d *Decision) (Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	switch {
	case err != nil:
		return Response{}, err
	case e.Step != 1 || e.Result != nil:
		return Response{}, Refuse(CodeBadRequest, "only an unfinished workflow can clean up")
	case r.Timeout <= 0 || r.Timeout > MaxBackoff:
		return Response{}, Refuse(CodeBadRequest, "cleanup is %d ms: it must be positive, and at most 100 years", r.Timeout)
	}
	updated := *e
	if updated.CleanupTimeout = r.Timeout; r.Raised && e.Interruption != nil && !e.Interruption.Raised {
		updated.Interruption = new(*e.Interruption)
		updated.Interruption.Raised, updated.Interruption.Default = true, r.Default
	}
	if updated.CleanupTimeout != e.CleanupTimeout || updated.Interruption != e.Interruption {
		d.Put(&updated)
	}
	if r.TimedOut != "" {
		d.startCleanup(&updated, state.ResultTimeout, r.TimedOut)
	}
	e = d.Execution(e.ID())
	resp := Response{Interruption: e.Interruption, Ready: r.Raised && e.Interruption != nil && d.isReadyToCleanUp(e)}
	if resp.Ready {
		resp.Stop = cleanupStop(&d.View, e)
	}
	return resp, nil
}

// cleansUp reports whether a cancellation starts a clean-up of e instead of ending it.
func cleansUp(e *state.Execution) bool { return e.CleanupTimeout > 0 && e.Result == nil }

// startCleanup interrupts a workflow, wakes it if necessary, and cancels its calls.
func (d *Decision) startCleanup(old *state.Execution, outcome state.ResultType, reason string) {
	e := *old
	if earlier := e.Interruption; earlier != nil {
		if outcome == state.ResultCancelled && earlier.Outcome != outcome { // it is no longer retried
			e.Interruption = new(*earlier)
			e.Interruption.Outcome, e.Interruption.Reason = outcome, reason
			d.Put(&e)
		}
		return
	}
	e.Interruption = &state.Interruption{Outcome: outcome, Reason: reason, At: d.Now, Deadline: d.cleanupDeadline(&e)}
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

// InheritCleanup passes the option and any interruption to an attempt that continues e.
func InheritCleanup(e, next *state.Execution) {
	if next.CleanupTimeout, next.Interruption = e.CleanupTimeout, e.Interruption; e.Interruption != nil {
		next.DeferKey = ""
	}
}

// isReadyToCleanUp reports whether the cancelled calls of a workflow have stopped, so that they
// cannot redo what it undoes. It waits for them for at most half of its time.
func (d *Decision) isReadyToCleanUp(root *state.Execution) bool {
	i := root.Interruption
	return d.Now >= (i.At+i.Deadline)/2 || d.hasStopped(root.Run, root.Workspace, 2)
}

// hasStopped reports whether the cancelled steps of a run from a number on, and the runs that they
// have called, have ended and have no processes.
func (d *Decision) hasStopped(run, workspace string, fromStep int) bool {
	for e := range d.RunExecutions(run, fromStep) {
		if e.Workspace != workspace {
			continue
		}
		if e.CleaningUp() || Outcome(&d.View, e.ID()) == nil && d.IsBeingCancelled(e) {
			return false
		}
		if e.Result != nil && e.Result.Type == state.ResultCancelled && !ProcessesExited(&d.View, *d.soft, e) {
			return false
		}
		if root := d.Spawned(e); root != nil && !d.hasStopped(root.Run, workspace, 1) {
			return false
		}
	}
	return true
}

// cleanupCalls returns the clean-up calls of an interrupted workflow, in all attempts that lead to e.
func (d *Decision) cleanupCalls(e *state.Execution) (calls []*state.Step) {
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
	for prev := range EarlierAttempts(&d.View, e) {
		if ResumesCleanup(prev, e) {
			return prev
		}
		break
	}
	return PredecessorOf(&d.View, e)
}

// HasFailedCleanup reports whether a rerun of e can finish a clean-up that has begun.
func (d *Decision) HasFailedCleanup(e *state.Execution) bool {
	return e.Result != nil && FactsOf(e).CleanupFailed && d.Step(e.ID().StepID()).Durable
}

// resumeCleanup makes next replay e up to the clean-up call that failed, with a new time limit.
func (d *Decision) resumeCleanup(e, next *state.Execution) {
	markReplay(e, next)
	InheritCleanup(e, next)
	next.Interruption = new(*e.Interruption)
	next.Interruption.Deadline = d.cleanupDeadline(next)
	next.Warnings = append(next.Warnings, "This attempt only finishes the clean-up of "+e.Target+", so the run ends as before.")
}

// ResumesCleanup reports whether next was set up by resumeCleanup.
func ResumesCleanup(prev, next *state.Execution) bool {
	return next.ReplayFrom > 0 && next.Interruption != nil && prev.Interruption != nil && prev.Result != nil && prev.Result.Retry == 0
}

// IsRetriedCleanupCall reports whether the failed call e belongs to a clean-up that a rerun has
// resumed since, and that caller continues.
func (d *Decision) IsRetriedCleanupCall(e, caller *state.Execution) bool {
	if caller.Interruption == nil || !d.Step(e.ID().StepID()).Cleanup {
		return false
	}
	first, failedAt := FirstAttempt(&d.View, caller), Last(&d.View, e.ID()).CompletedAt
	return first.ReplayFrom > 0 && caller.Interruption.At <= failedAt && failedAt <= first.CreatedAt
}

// WasUndone reports whether another attempt would reuse results that e's clean-up may have undone.
func (d *Decision) WasUndone(e *state.Execution) bool {
	return len(d.cleanupCalls(e)) > 0 && (d.Run(e.Run).Durable || d.Run(e.Run).Memo)
}

// finishCleanup is finish for an interrupted workflow. Unless the clean-up resumes in another
// attempt, the interruption replaces the result.
func (d *Decision) finishCleanup(e *state.Execution, result *state.Result) {
	var next *state.Execution
	var delay int64
	if result.Lost() && WillRestart(&d.View, e) {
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
		if warnings = append(warnings, problem); len(d.cleanupCalls(e)) > 0 && d.onceKeysNote(e.Run) != "" {
			warnings = append(warnings, e.Target+" has cleaned up"+d.onceKeysNote(e.Run)+".")
		}
		if result.Type == state.ResultAbandoned || result.Type == state.ResultTimeout {
			d.Emit(EventAbort, e.Session, e.ID())
		}
		if result.Type != state.ResultCancelled {
			result = &state.Result{Type: e.Interruption.Outcome, Reason: e.Interruption.Reason}
		}
		if len(d.cleanupCalls(e)) == 0 {
			next, delay = d.retry(e, result)
		} else if result.Type.Failed() && retriesLeft(&d.View, d.Step(e.ID().StepID()), e) {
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
	calls := d.cleanupCalls(e)
	switch returned, raised := result.Type == state.ResultValue, e.Interruption.Raised; {
	case result.ReasonCode() == state.ReasonUnknownCall:
		return "The clean-up was stopped at an unknown outcome.\n" + result.Error.Message
	case returned && !raised:
		return e.Target + " had finished its work before it could be interrupted."
	case !raised:
		return fmt.Sprintf("%s ended before it could be interrupted, so it may not have cleaned up: %s", e.Target, describeFailure(result))
	case !returned:
		return fmt.Sprintf("The clean-up of %s did not finish: %s", e.Target, describeFailure(result))
	case len(calls) == 0 && !e.Interruption.Default:
		return e.Target + " made no clean-up call. If it was interrupted during its teardown, put that in 'with coflux.shield():'."
	}
	for _, s := range calls {
		switch last := Last(&d.View, d.LatestAttempt(s.ID()).ID()); {
		case last == nil, last.Result != nil && d.IsRetriedCleanupCall(d.LatestAttempt(s.ID()), e):
		case last.Result == nil:
			return fmt.Sprintf("%s did not wait for its clean-up call %s (step %s).", e.Target, s.Target, s.ID())
		case last.Result.Type != state.ResultValue && last.CompletedAt >= e.Interruption.At:
			return fmt.Sprintf("The clean-up call %s (step %s) did not succeed: %s", s.Target, s.ID(), describeFailure(last.Result))
		}
	}
	return ""
}

func describeFailure(r *state.Result) string {
	if r.Error != nil {
		return r.Error.Summary()
	}
	return r.Reason
}

func NextCleanupDeadline(v *state.View) int64 {
	if e := v.NextCleanupDeadline(); e != nil {
		return e.Interruption.Deadline
	}
	return 0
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
				"so first forget the keys whose effects were undone, as in: coflux " + UndoCommand(k)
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
	case cleansUp(e) && !d.Run(e.Run).Durable:
		return &Error{Code: CodeBadRequest, Message: "run " + e.Run + " is not durable, so it would start over without cleaning up", Hint: "cancel it first"}
	case d.WasUndone(e) && !confirmed:
		return &Error{Code: CodeCleanedUp, Message: "run " + e.Run + " would reuse results that its clean-up may have undone",
			Hint: "submit a new run; if those results are still valid, resume with 'coflux runs rerun --keep-failures=false " + e.Run + "'" + d.onceKeysNote(e.Run)}
	case !confirmed:
		return cmp.Or(d.checkNotUndone(e), d.checkNoEarlierUndo(e))
	}
	return nil
}
