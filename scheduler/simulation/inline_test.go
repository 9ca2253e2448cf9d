package simulation

import (
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// makeInlineCall calls a task that the replays of the execution may call with or without the option.
func (b *simExecution) makeInlineCall() {
	b.number++
	r := &calls.SubmitStep{Session: b.session, Parent: b.id, Number: b.number, Module: "m", Target: "a"}
	r.Type = state.TypeTask
	r.Arguments = []state.Value{program(b.depth-1, 1)}
	r.Inline = true
	r.FollowsObservation = b.rng.IntN(4) == 0
	if b.rng.IntN(2) == 0 {
		r.Retries = b.randomRetries()
	}
	b.countIdenticalCalls(r)
	b.request = r
	b.onReply = func(reply core.Reply) { b.continueInline(r, reply) }
}

// continueInline runs an attempt, asks for the next one, or ends the call, as the reply demands.
func (b *simExecution) continueInline(r *calls.SubmitStep, reply core.Reply) {
	b.exitIfRefused(reply)
	next := reply.As[calls.StepResponse]().Response.Inline
	if next == nil || next.ReturnedAt != 0 {
		b.children = append(b.children, reply.Response.IDs().ExecutionID)
		b.calls[reply.Response.IDs().ExecutionID] = r
		return
	}
	record := &calls.RecordInline{Session: b.session, Call: *r, Attempt: next.Attempt}
	b.request = record
	switch n := b.rng.IntN(10); {
	case n == 0 && !b.faultsDisabled:
		b.crash()
	case !next.Run:
		b.sleepsUntil = b.now + next.Delay
	case n < 4:
		record.KeyRead = true
	case n < 7:
		failure := &state.Error{Type: "ValueError", Message: b.id}
		record.Report = &executions.ReportResult{Result: state.Result{Type: state.ResultError, Error: failure}}
	default:
		value := &state.Value{Data: []byte("null")}
		record.Report = &executions.ReportResult{Result: state.Result{Type: state.ResultValue, Value: value}}
	}
}

// recordInline records the start or the outcome of an inline attempt, and creates the step of a new call.
func (o *oracle) recordInline(r *calls.RecordInline, reply core.Reply, now int64) error {
	caller, code := o.authorize(r.Session, r.Call.Parent)
	if err := expectRefusal(reply, code); err != nil || code != "" {
		return err
	}
	handle := caller.handleOf(r.Call.Number)
	if handle == "" {
		handle = reply.Response.IDs().ExecutionID
		if err := o.addCall(caller, &r.Call, handle, now); err != nil {
			return err
		}
		o.execs[handle].host = caller
	} else if handle != reply.Response.IDs().ExecutionID {
		return fmt.Errorf("the call already has the handle %s", handle)
	}
	e := o.execs[handle]
	if r.Attempt != "" {
		e = o.execs[r.Attempt]
	}
	if r.Report != nil && e.host != nil {
		o.recordResult(e, &r.Report.Result, now)
	}
	if next := reply.As[calls.StepResponse]().Response.Inline; next != nil && next.ReturnedAt != 0 {
		if !strings.HasPrefix(e.result, "value") {
			return fmt.Errorf("the caller gets a value, although %s has the result %q", e.id, e.result)
		}
		return nil
	}
	return o.checkInlineReply(caller, e, reply.As[calls.StepResponse]().Response.Inline, now)
}

// handleOf returns the execution that a request has received, or "".
func (e *oracleExec) handleOf(number int64) string {
	for _, c := range e.children {
		if c.number == number {
			return c.id
		}
	}
	return e.hits[number]
}

// isLeftTo reports whether only the caller can run the attempt.
func (e *oracleExec) isLeftTo(caller *oracleExec) bool {
	return e.result == "" && e.inlineIn == step(caller.id) && e.workspace == caller.workspace
}

// checkInlineCall checks the part of a reply that concerns inline attempts, for a caller that is running.
func (o *oracle) checkInlineCall(caller *oracleExec, r *calls.SubmitStep, resp calls.StepResponse, now int64) error {
	e := o.execs[resp.ExecutionID]
	switch {
	case e == nil:
		if !r.Inline || r.FollowsObservation || resp.Inline == nil || !resp.Inline.Run {
			return errors.New("the call has no step")
		}
	case r.Inline:
		return o.checkInlineReply(caller, e, resp.Inline, now)
	case o.lastAttempt(e).isLeftTo(caller):
		o.lastAttempt(e).inlineIn = ""
	}
	return nil
}

// checkInlineReply checks what the caller is told to do about the attempts that follow from e.
func (o *oracle) checkInlineReply(caller, e *oracleExec, next *calls.InlineResponse, now int64) error {
	e = o.lastAttempt(e)
	switch {
	case (next != nil) != (e.isLeftTo(caller) && !e.markedCancelled):
		return fmt.Errorf("the caller is told %+v about %s, which has the result %q", next, e.id, e.result)
	case next == nil:
	case !next.Run:
		if e.host != nil || now+next.Delay < e.due || now+next.Delay > e.latestDue {
			return fmt.Errorf("%s is delayed by %d, but is due from %d to %d", e.id, next.Delay, e.due, e.latestDue)
		}
	case next.Attempt != e.id || e.due > now:
		return fmt.Errorf("%s starts at %d, want %s at %d", next.Attempt, now, e.id, e.due)
	case e.host != nil && e.host != caller:
		return fmt.Errorf("%s has already started in %s", e.id, e.host.id)
	default:
		e.host = caller
	}
	return nil
}

// endInlineCalls settles the inline attempts of the callers that have ended since its last call.
func (o *oracle) endInlineCalls(now int64) {
	for _, id := range o.order {
		caller := o.execs[id]
		if caller.result == "" || caller.hasEndedInlineCalls {
			continue
		}
		caller.hasEndedInlineCalls = true
		continues := caller.retry != nil && caller.result != "timeout" && caller.result != "recurred"
		for _, id := range o.order {
			switch e := o.execs[id]; {
			case !e.isLeftTo(caller):
			case !continues:
				e.result = "cancelled"
			case e.host != nil:
				o.recordResult(e, &state.Result{Type: state.ResultAbandoned, Reason: "its caller was interrupted"}, now)
			}
		}
	}
}

// activeHost returns the attempt whose process may still run the function of e, or nil.
func (e *oracleExec) activeHost() *oracleExec {
	if e.host == nil || strings.HasPrefix(e.result, "value") {
		return nil
	}
	isHostLost := e.host.result != "" && !strings.HasPrefix(e.host.result, "value")
	if strings.HasPrefix(e.result, "error") && !isHostLost {
		return nil
	}
	return e.host
}

// mayBeRunningInline reports whether a running caller may be in the function of a step.
func (o *oracle) mayBeRunningInline(stepID, workspace string) bool {
	for _, e := range o.execs {
		host := e.activeHost()
		if host != nil && host.result == "" && step(e.id) == stepID && e.workspace == workspace {
			return true
		}
	}
	return false
}

// processOf returns the execution whose process has to exit before a later attempt than e starts.
func (o *oracle) processOf(v *state.View, e *state.Execution) *state.Execution {
	if host := o.execs[e.ID().String()].activeHost(); host != nil {
		return execution(v, host.id)
	}
	return e
}
