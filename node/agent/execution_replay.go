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

// replayer records the history of a durable execution, and starts, holds back or refuses its calls
// as replay.Attempt decides. Its state is in history.
type replayer struct {
	*assignment
	status    *status
	history   *history
	cleanup   *cleanup
	effects   *effects
	values    *executionValues
	log       *runLog
	offers    *offerGate
	outbox    *outbox
	buffer    *checkpointBuffer
	stopper   *stopper
	explainer *explainer
}

// callLocked sends a call, subject to the execution's history.
func (rp *replayer) callLocked(
	r *calls.SubmitStep, hints replay.CallHints, done func(core.ReplyOf[calls.StepResponse]),
) {
	if rp.history == nil {
		rp.outbox.sendRequestLocked(r, func(p core.Reply) { done(p.To(r)) })
		return
	}
	rp.applyLocked(rp.history.attempt.Call(&replay.Call{SubmitStep: r, CallHints: hints, Done: done}))
}

// sendOperation is like callLocked for a question or an event.
func (rp *replayer) sendOperation(r core.Request, hints protocol.OperationHints, done func(core.Reply)) {
	if rp.stopper.stopCleanup() {
		return
	}
	rp.mu.Lock()
	defer rp.mu.Unlock()
	if rp.history == nil {
		rp.outbox.sendRequestLocked(r, rp.stopIfMoved(done))
		return
	}
	rp.applyLocked(rp.history.attempt.Operation(&replay.Operation{Request: r, OperationHints: replay.OperationHints(hints), Done: done}))
}

// applyLocked sends the requests of a decision, and sets its timers. Its conflicts are left to the
// caller, because describing them blocks.
func (rp *replayer) applyLocked(d replay.Decision) {
	for _, r := range d.Send {
		switch r := r.(type) {
		case *replay.Call:
			rp.outbox.sendRequestLocked(r.SubmitStep, func(p core.Reply) { rp.handleCallReply(r, p.To(r.SubmitStep)) })
		case *replay.Operation:
			rp.outbox.sendRequestLocked(r.Request, rp.stopIfMoved(r.Done))
		}
	}
	if d.CallTimer != replay.TimerUnchanged {
		rp.setHoldTimerLocked(&rp.history.callTimer, d.CallTimer, rp.handleCallTimeout)
	}
	if o := d.HeldOperation; d.OperationTimer != replay.TimerUnchanged {
		rp.setHoldTimerLocked(&rp.history.operationTimer, d.OperationTimer, func() {
			rp.stopAtConflict(func(a *replay.Attempt) *replay.Conflict {
				return a.OperationTimeout(o, rp.status.reported || rp.status.ended)
			})
		})
	}
}

func (rp *replayer) setHoldTimerLocked(timer *Timer, change replay.Timer, expire func()) {
	if *timer != nil {
		(*timer).Stop()
	}
	if change != replay.TimerStopped {
		*timer = rp.cfg.AfterFunc(holdTimeouts[change], func() { rp.effects.do(expire) })
	}
}

func (rp *replayer) handleCallReply(c *replay.Call, p core.ReplyOf[calls.StepResponse]) {
	h := rp.history
	rp.mu.Lock()
	if id := p.Response.ExecutionID; id != "" {
		h.callsByExecution[id] = append(h.callsByExecution[id], c.Replay.Call)
		rp.offers.advanceOffersLocked(id)
	}
	d := h.attempt.CallReply(c, p)
	if d.Warning != nil {
		go rp.effects.do(func() { rp.warnAbout(d.Warning) })
	}
	rp.applyLocked(d)
	rp.mu.Unlock()
	if d.Stop != nil {
		rp.effects.do(func() { rp.stopAt(d.Stop) })
	} else if !d.Held {
		c.Done(p)
	}
}

// stopIfMoved returns a callback for the reply to an operation, which calls done unless the reply is a
// conflict.
func (rp *replayer) stopIfMoved(done func(core.Reply)) func(core.Reply) {
	return func(p core.Reply) {
		if found := replay.OperationReply(p); found != nil {
			rp.effects.do(func() { rp.stopAt(found) })
		} else {
			done(p)
		}
	}
}

// stopWithCallee fails the execution if it must stop with a call that it waits for, and reports
// whether it did so.
func (rp *replayer) stopWithCallee(r *state.Result) bool {
	if r == nil || r.Error == nil || rp.history == nil {
		return false
	}
	rp.mu.Lock()
	stops := rp.history.attempt.StopsWith(r) || query.StopOf(r).IsAtBadResult()
	rp.mu.Unlock()
	if stops {
		rp.effects.do(func() { rp.stopper.failChanged(rp.explainer.describeCalleeStop(r.Error.Message)) })
	}
	return stops
}

// The remaining functions are called only from the effects queue.

func (rp *replayer) handleCallTimeout() {
	rp.mu.Lock()
	d, ended := rp.history.attempt.CallTimeout(), rp.status.ended
	rp.applyLocked(d)
	rp.mu.Unlock()
	if d.Warning != nil {
		rp.warnAbout(d.Warning)
	}
	if d.Stop != nil && !ended {
		rp.stopAt(d.Stop)
	}
}

// failIfHeld fails the execution if it is holding back a call, and reports whether it did so.
func (rp *replayer) failIfHeld() bool {
	return rp.stopAtConflict(func(a *replay.Attempt) *replay.Conflict {
		if rp.status.ended {
			return nil
		}
		return a.HeldConflict()
	})
}

// stopAtConflict fails the execution if find returns a conflict, and reports whether it did so. It
// calls find with mu held.
func (rp *replayer) stopAtConflict(find func(*replay.Attempt) *replay.Conflict) bool {
	if rp.history == nil {
		return false
	}
	rp.mu.Lock()
	found := find(rp.history.attempt)
	rp.mu.Unlock()
	if found != nil {
		rp.stopAt(found)
	}
	return found != nil
}

func (rp *replayer) stopAt(c *replay.Conflict) {
	if c.StopsCallers() {
		rp.stopper.failChanged(rp.explainer.describeStop(c))
	} else {
		rp.stopper.failStrict(rp.explainer.describeStop(c))
	}
}

// warnIfDiverged logs the warnings of an execution that ends or suspends. returned is as in
// replay.Attempt.Warnings.
func (rp *replayer) warnIfDiverged(returned bool) {
	if rp.history == nil {
		return
	}
	rp.mu.Lock()
	for c := range rp.history.attempt.Warnings(returned) {
		if !rp.status.reported {
			rp.mu.Unlock()
			rp.warnAbout(c)
			rp.mu.Lock()
		}
	}
	rp.mu.Unlock()
}

func (rp *replayer) warnAbout(c *replay.Conflict) {
	if msg := rp.explainer.describeWarning(c); msg != "" {
		rp.warn(msg)
	}
}
