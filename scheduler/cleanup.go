package scheduler

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file lets a workflow clean up after a cancellation or a timeout (RULES.md 18).

const (
	// CodeInterrupted is the error code for an event that an interrupted workflow sends before its
	// clean-up.
	CodeInterrupted = "interrupted"
	// CodeCleanedUp is the error code for resuming a run whose clean-up may have undone its work.
	CodeCleanedUp = "cleaned_up"
)

// cleanupSchema is the schema number that the first workflow with the cleanup option requires.
const cleanupSchema = 4

// reasonNotStarted is the reason of a call that an interrupted workflow made before its clean-up.
const reasonNotStarted = "it was not started, because its workflow had been cancelled or had timed out"

// SyncCleanup records the cleanup option of a running workflow, and what has happened to its
// process. It sets Response.Interruption and Response.Ready. It is idempotent.
type SyncCleanup struct {
	Session, Execution string
	// Timeout is the option, in milliseconds.
	Timeout int64
	// TimedOut is the reason of the result if the execution has exceeded its own timeout, or "".
	TimedOut string
	// Raised reports that the interruption has reached the function.
	Raised bool
}

func (r *SyncCleanup) session() *string { return &r.Session }

func (r *SyncCleanup) decide(d *decision) (Response, error) {
	e, err := d.liveExecution(r.Session, r.Execution)
	switch {
	case err != nil:
		return Response{}, err
	case e.Step != 1 || e.Result != nil:
		return Response{}, refuse(CodeBadRequest, "only an unfinished workflow can clean up")
	case r.Timeout <= 0 || r.Timeout > maxBackoff:
		return Response{}, refuse(CodeBadRequest, "cleanup is %d ms: it must be positive, and at most 100 years", r.Timeout)
	}
	updated := *e
	if updated.CleanupTimeout = r.Timeout; r.Raised && e.Interruption != nil && !e.Interruption.Raised {
		updated.Interruption = new(*e.Interruption)
		updated.Interruption.Raised = true
	}
	if updated.CleanupTimeout != e.CleanupTimeout || updated.Interruption != e.Interruption {
		d.Put(&updated)
	}
	if r.TimedOut != "" {
		d.startCleanup(&updated, state.ResultTimeout, r.TimedOut)
	}
	e = d.Execution(e.ID())
	return Response{Interruption: e.Interruption, Ready: r.Raised && e.Interruption != nil && d.isReadyToCleanUp(e)}, nil
}

// cleansUp reports whether a cancellation starts a clean-up of e instead of ending it.
func cleansUp(e *state.Execution) bool { return e.CleanupTimeout > 0 && e.Result == nil }

// startCleanup interrupts a workflow, wakes it if necessary, and cancels its calls.
func (d *decision) startCleanup(old *state.Execution, outcome state.ResultType, reason string) {
	e := *old
	if earlier := e.Interruption; earlier != nil {
		if outcome == state.ResultCancelled && earlier.Outcome != outcome { // it is no longer retried
			e.Interruption = new(*earlier)
			e.Interruption.Outcome, e.Interruption.Reason = outcome, reason
			d.Put(&e)
		}
		return
	}
	e.Interruption = &state.Interruption{Outcome: outcome, Reason: reason, At: d.now, Deadline: d.now + e.CleanupTimeout}
	if e.Session == "" {
		e.Due, e.ExecuteAfter, e.Wait, e.DeferKey = true, 0, state.WaitNone, ""
		d.queue(&e, 0)
	} else {
		d.Put(&e)
		d.emit(EventInterrupted, e.Session, e.ID())
	}
	first := d.firstCaller(&e).ID()
	d.Put(&state.Sweep{ID: "interrupt " + e.ID().String(), Kind: state.SweepCancel, Subject: first.String(), LastAttempt: e.Attempt, NextStep: 2, SparesCleanup: true})
}

// inheritCleanup passes the option and any interruption to an attempt that continues e.
func inheritCleanup(e, next *state.Execution) {
	if next.CleanupTimeout, next.Interruption = e.CleanupTimeout, e.Interruption; e.Interruption != nil {
		next.DeferKey = ""
	}
}

// isReadyToCleanUp reports whether the cancelled calls of a workflow have stopped, so that they
// cannot redo what it undoes. It waits for them for at most half of its time.
func (d *decision) isReadyToCleanUp(root *state.Execution) bool {
	i := root.Interruption
	return d.now >= (i.At+i.Deadline)/2 || d.hasCleanupCalls(root) || d.hasStopped(root.Run, root.Workspace, 2)
}

// hasStopped reports whether the steps of a run from a number on, and the runs that they have
// called, have ended and have no processes.
func (d *decision) hasStopped(run, workspace string, fromStep int) bool {
	for e := range d.RunExecutions(run, fromStep) {
		if e.Workspace != workspace {
			continue
		}
		if e.Result == nil || e.Result.Type == state.ResultCancelled && !processesExited(&d.View, *d.soft, e) {
			return false
		}
		if root := d.spawned(e); root != nil && !d.hasStopped(root.Run, workspace, 1) {
			return false
		}
	}
	return true
}

// hasCleanupCalls reports whether e, or an attempt that it continues, has made a clean-up call.
func (d *decision) hasCleanupCalls(e *state.Execution) bool {
	for last := e.Interruption; e != nil && e.Interruption != nil && e.Interruption.At == last.At; e = predecessorOf(&d.View, e) {
		for s := range d.Children(e.ID()) {
			if s.Cleanup {
				return true
			}
		}
	}
	return false
}

// wasUndone reports whether another attempt would reuse results that e's clean-up may have undone.
func (d *decision) wasUndone(e *state.Execution) bool {
	return d.hasCleanupCalls(e) && (d.Run(e.Run).Durable || d.Run(e.Run).Memo)
}

// wasNotStarted reports whether a step is a call that its interrupted caller could no longer start.
func wasNotStarted(v *state.View, caller *state.Execution, s *state.Step) bool {
	if caller.Interruption == nil {
		return false
	}
	r := v.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}).Result
	return r != nil && r.Reason == reasonNotStarted
}

// finishCleanup is finish for an interrupted workflow. Unless the clean-up resumes in another
// attempt, the interruption replaces the result.
func (d *decision) finishCleanup(e *state.Execution, result *state.Result) {
	var next *state.Execution
	var delay int64
	if result.Lost() && d.willRestart(e) {
		next, delay = d.resume(e, result)
	}
	var warnings []string
	if next == nil {
		warnings = append(warnings, d.cleanupProblem(e, result))
		if result.Type == state.ResultAbandoned || result.Type == state.ResultTimeout {
			d.emit(EventAbort, e.Session, e.ID())
		}
		if result.Type != state.ResultCancelled {
			result = &state.Result{Type: e.Interruption.Outcome, Reason: e.Interruption.Reason}
		}
		if !d.wasUndone(e) {
			next, delay = d.retry(e, result)
		} else if result.Type.Failed() && retriesLeft(d.Step(e.ID().StepID()), e) {
			warnings = append(warnings, e.Target+" is not retried, because it would reuse results that its clean-up may have undone.")
		}
	}
	d.closeEventWaits(e, next)
	d.end(e, result, next, delay)
	d.passLimitsAfterResult(e, next, result, delay)
	for _, text := range warnings {
		d.warn(e, text)
	}
}

// cleanupProblem returns a warning if a clean-up that ends with the result is incomplete, or "".
func (d *decision) cleanupProblem(e *state.Execution, result *state.Result) string {
	switch {
	case result.Type == state.ResultValue && e.Interruption.Raised:
		if s := d.cancelledCall(e); s != nil && !d.hasCleanupCalls(e) { // it may have been its teardown
			return fmt.Sprintf("%s made no clean-up call after its call of %s (step %s) was cancelled.", e.Target, s.Target, s.ID())
		}
		return ""
	case result.Type == state.ResultValue:
		return e.Target + " did not clean up: it returned before it could be interrupted."
	}
	cause := result.Reason
	if result.Error != nil {
		cause = result.Error.Type + ": " + result.Error.Message
	}
	if !e.Interruption.Raised {
		return fmt.Sprintf("The clean-up of %s did not start: %s", e.Target, cause)
	}
	return fmt.Sprintf("The clean-up of %s did not finish: %s", e.Target, cause)
}

// cancelledCall returns the first step that the interruption of a workflow has cancelled, or nil.
func (d *decision) cancelledCall(root *state.Execution) *state.Step {
	for e := range d.RunExecutions(root.Run, 2) {
		if e.Workspace == root.Workspace && e.Result != nil && e.Result.Type == state.ResultCancelled && e.CompletedAt >= root.Interruption.At {
			return d.Step(e.ID().StepID())
		}
	}
	return nil
}

// expireCleanups ends the clean-ups whose deadline has passed.
func (b *batch) expireCleanups() {
	for range maxDue {
		e := b.scratch.View().NextCleanupDeadline()
		if e == nil || e.Interruption.Deadline > b.Now {
			return
		}
		err := b.try(func(d *decision) error {
			reason := fmt.Sprintf("its time limit of %s has passed", time.Duration(e.Interruption.Deadline-e.Interruption.At)*time.Millisecond)
			if e.Session == "" {
				reason += " while the workflow was queued"
			}
			d.finish(e, &state.Result{Type: state.ResultTimeout, Reason: reason})
			d.cancelDescendants(d.firstCaller(e).ID(), e.Attempt, false)
			return nil
		})
		if err != nil {
			break
		}
	}
	b.out.More = true
}

// checkCleanup refuses a new attempt after e if it would skip a clean-up, or build on work that one
// may have undone. confirmed reports that a user accepts the latter.
func (d *decision) checkCleanup(e *state.Execution, confirmed bool) error {
	switch {
	case e.CleaningUp():
		return &Error{Code: CodeCancelled, Message: "run " + e.Run + " is cleaning up", Hint: "wait for it, or end it with 'coflux runs cancel --force " + e.Run + "'"}
	case cleansUp(e) && !d.Run(e.Run).Durable:
		return &Error{Code: CodeBadRequest, Message: "run " + e.Run + " is not durable, so it would start over without cleaning up", Hint: "cancel it first"}
	case d.wasUndone(e) && !confirmed:
		return &Error{Code: CodeCleanedUp, Message: "run " + e.Run + " would reuse results that its clean-up may have undone",
			Hint: "submit a new run; if those results are still valid, resume with 'coflux runs rerun --keep-failures=false " + e.Run + "'"}
	}
	return nil
}
