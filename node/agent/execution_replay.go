package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// This file drives a replay.Attempt: it reports the events of an execution, and carries out the
// decisions. See scheduler/replay/DESIGN.md.

// holdTimeouts is how long an execution may hold back a new call or operation.
var holdTimeouts = map[replay.Timer]time.Duration{
	replay.TimerProgress:  30 * time.Second,
	replay.TimerReuse:     2 * time.Second,
	replay.TimerBlocked:   500 * time.Millisecond, // allows for a thread that was just being woken
	replay.TimerImmediate: 0,
}

// callLocked sends a call, subject to the execution's history.
func (e *execution) callLocked(r *calls.SubmitStep, hints replay.CallHints, done func(core.Reply)) {
	if e.history == nil {
		e.sendRequestLocked(r, done)
		return
	}
	e.applyLocked(e.history.attempt.Call(&replay.Call{SubmitStep: r, CallHints: hints, Done: done}))
}

// sendOperation is like callLocked for a question or an event.
func (e *execution) sendOperation(r core.Request, hints protocol.OperationHints, done func(core.Reply)) {
	if e.stopCleanup() {
		return
	}
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if e.history == nil {
		e.sendRequestLocked(r, e.stopIfMoved(done))
		return
	}
	e.applyLocked(e.history.attempt.Operation(&replay.Operation{Request: r, OperationHints: replay.OperationHints(hints), Done: done}))
}

// applyLocked sends the requests of a decision, and sets its timers. Its conflicts are left to the
// caller, because describing them blocks.
func (e *execution) applyLocked(d replay.Decision) {
	for _, r := range d.Send {
		switch r := r.(type) {
		case *replay.Call:
			e.sendRequestLocked(r.SubmitStep, func(p core.Reply) { e.handleCallReply(r, p) })
		case *replay.Operation:
			e.sendRequestLocked(r.Request, e.stopIfMoved(r.Done))
		}
	}
	if d.CallTimer != replay.TimerUnchanged {
		e.setHoldTimerLocked(&e.history.callTimer, d.CallTimer, e.handleCallTimeout)
	}
	if o := d.HeldOperation; d.OperationTimer != replay.TimerUnchanged {
		e.setHoldTimerLocked(&e.history.operationTimer, d.OperationTimer, func() {
			e.stopAtConflict(func(a *replay.Attempt) *replay.Conflict { return a.OperationTimeout(o, e.reported || e.ended) })
		})
	}
}

func (e *execution) setHoldTimerLocked(timer *Timer, change replay.Timer, expire func()) {
	if *timer != nil {
		(*timer).Stop()
	}
	if change != replay.TimerStopped {
		*timer = e.a.AfterFunc(holdTimeouts[change], func() { e.do(expire) })
	}
}

func (e *execution) handleCallReply(c *replay.Call, p core.Reply) {
	h := e.history
	e.a.mu.Lock()
	if id := p.Response.ExecutionID; id != "" {
		h.callsByExecution[id] = append(h.callsByExecution[id], c.Replay.Call)
		e.advanceOffersLocked(id)
	}
	d := h.attempt.CallReply(c, p)
	if d.Warning != nil {
		go e.do(func() { e.warnAbout(d.Warning) })
	}
	e.applyLocked(d)
	e.a.mu.Unlock()
	if d.Stop != nil {
		e.do(func() { e.stopAt(d.Stop) })
	} else if !d.Held {
		c.Done(p)
	}
}

// stopIfMoved returns a callback for the reply to an operation, which calls done unless the reply is a
// conflict.
func (e *execution) stopIfMoved(done func(core.Reply)) func(core.Reply) {
	return func(p core.Reply) {
		if found := replay.OperationReply(p); found != nil {
			e.do(func() { e.stopAt(found) })
		} else {
			done(p)
		}
	}
}

// stopWithCallee fails the execution if it must stop with a call that it waits for, and reports
// whether it did so.
func (e *execution) stopWithCallee(r *state.Result) bool {
	if r == nil || r.Error == nil || e.history == nil {
		return false
	}
	e.a.mu.Lock()
	stops := e.history.attempt.StopsWith(r) || query.StopOf(r).IsAtBadResult()
	e.a.mu.Unlock()
	if stops {
		e.do(func() { e.failChanged(e.describeCalleeStop(r.Error.Message)) })
	}
	return stops
}

// HasDiverged implements protocol.StrictCaller.
func (e *execution) HasDiverged() bool { return e.diverged.Load() }

// The remaining functions are called only from the effects queue.

func (e *execution) handleCallTimeout() {
	e.a.mu.Lock()
	d, ended := e.history.attempt.CallTimeout(), e.ended
	e.applyLocked(d)
	e.a.mu.Unlock()
	if d.Warning != nil {
		e.warnAbout(d.Warning)
	}
	if d.Stop != nil && !ended {
		e.stopAt(d.Stop)
	}
}

// failIfHeld fails the execution if it is holding back a call, and reports whether it did so.
func (e *execution) failIfHeld() bool {
	return e.stopAtConflict(func(a *replay.Attempt) *replay.Conflict {
		if e.ended {
			return nil
		}
		return a.HeldConflict()
	})
}

// stopIfEarly fails an execution that ends before it has replayed its history, and reports whether it
// did so.
func (e *execution) stopIfEarly(r protocol.Result) bool {
	if r.NextArguments != nil {
		return e.stopAtConflict((*replay.Attempt).ContinueAsNew)
	}
	hasReturned := r.Error == nil && !r.Timeout
	return hasReturned && e.hasMadeAllCalls(r) && e.stopAtConflict((*replay.Attempt).Return)
}

// hasMadeAllCalls reports whether a function that has returned has reached its end. A generator continues
// afterward, and a failed item or a SIGTERM may have cut it short.
func (e *execution) hasMadeAllCalls(r protocol.Result) bool {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	return len(e.writes) == 0 && r.FailedItems == 0 && !e.returnedAfterSIGTERM
}

// stopAtConflict fails the execution if find returns a conflict, and reports whether it did so. It
// calls find with a.mu held.
func (e *execution) stopAtConflict(find func(*replay.Attempt) *replay.Conflict) bool {
	if e.history == nil {
		return false
	}
	e.a.mu.Lock()
	found := find(e.history.attempt)
	e.a.mu.Unlock()
	if found != nil {
		e.stopAt(found)
	}
	return found != nil
}

func (e *execution) stopAt(c *replay.Conflict) {
	if c.StopsCallers() {
		e.failChanged(e.describeStop(c))
	} else {
		e.failStrict(e.describeStop(c))
	}
}

// failStrict ends the execution with an error that its code cannot catch and that is not retried.
func (e *execution) failStrict(message string) { e.stop(message, "") }

// failChanged is like failStrict, and also stops the execution's strict callers.
func (e *execution) failChanged(message string) { e.stop(message, state.ReasonChangedCode.Text()) }

func (e *execution) stop(message, reason string) {
	e.abortWith(query.ErrorNondeterminism, message, reason)
}

// abortWith reports an error of the given type that is not retried, and kills the process.
func (e *execution) abortWith(errorType, message, reason string) {
	e.report(state.Result{
		Type:   state.ResultError,
		Reason: reason,
		Error: &state.Error{
			Type:      errorType,
			Message:   e.scope.Mask().Text(message),
			Retryable: new(false),
			Location:  e.location(),
		},
	})
	e.diverged.Store(true)
	e.a.Runner.Kill(e.id)
}

// warnIfDiverged logs the warnings of an execution that ends or suspends. returned is as in
// replay.Attempt.Warnings.
func (e *execution) warnIfDiverged(returned bool) {
	if e.history == nil {
		return
	}
	e.a.mu.Lock()
	for c := range e.history.attempt.Warnings(returned) {
		if !e.reported {
			e.a.mu.Unlock()
			e.warnAbout(c)
			e.a.mu.Lock()
		}
	}
	e.a.mu.Unlock()
}

func (e *execution) warnAbout(c *replay.Conflict) {
	if msg := e.describeWarning(c); msg != "" {
		e.warn(msg)
	}
}
