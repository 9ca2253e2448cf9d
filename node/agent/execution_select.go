package agent

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// pendingSelect is an execution's pending wait.
type pendingSelect struct {
	e       *execution
	request protocol.SelectRequest
	handles []string
	// polling reports that the leader has not yet reported which handles are final. Until then,
	// only the first handle can win.
	polling bool
	// suspending reports that the wait has timed out and the execution is being suspended.
	suspending bool
	cleansUp   bool                  // the workflow has the cleanup option
	found      map[int]*wire.Outcome // by handle index
	timer      Timer
	reply      func(*protocol.Outcome, error) // nil once the wait has ended
}

// Select waits for the first of several executions and inputs to become final. Among final handles,
// the lowest index wins. Without handles, it sleeps until its timeout and uses no slot.
func (e *execution) Select(req protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	e.do(func() {
		if len(req.Handles) == 1 && req.Handles[0].Type == state.KindStream {
			e.selectItem(req, reply)
			return
		}
		handles, err := selectHandles(req.Handles)
		if err == nil && len(handles) == 0 && (req.Timeout == nil || req.Suspend) {
			err = &protocol.RequestError{Code: "select_error", Message: "select needs at least one handle"}
		}
		if req.Interruptible && e.cleanup.interruption != nil {
			err = errInterrupted
		}
		if err != nil {
			reply(nil, err)
			return
		}
		q := &pendingSelect{e: e, request: req, handles: handles, reply: reply, polling: true, cleansUp: e.cleanup.timeoutMS > 0, found: map[int]*wire.Outcome{}}
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		if e.ended || e.timedOut || q.resolveLocked() {
			return
		}
		q.polling = q.needsPoll()
		e.selects[req.Number] = q
		for _, h := range handles {
			if e.a.waiting[h] == nil {
				e.a.waiting[h] = map[*execution]bool{}
			}
			e.a.waiting[h][e] = true
		}
		q.startTimer()
		q.sendLocked()
	})
}

// nonBlocking reports whether the wait ends immediately if no handle is final.
func (q *pendingSelect) nonBlocking() bool {
	return q.request.Timeout != nil && *q.request.Timeout <= 0
}

// needsPoll reports whether the agent must first query the leader for the handles that are final.
func (q *pendingSelect) needsPoll() bool { return q.nonBlocking() || len(q.handles) > 1 }

func (q *pendingSelect) sendLocked() {
	frame := &wire.Select{Execution: q.e.id, Number: q.request.Number, Handles: q.handles, Poll: q.polling}
	frame.Endless = q.request.Timeout == nil || q.request.Repeats
	q.e.a.sendLocked(&wire.Frame{Select: frame})
}

// resendSelectsLocked sends the execution's waits to a new leader. The caller must hold a.mu.
func (e *execution) resendSelectsLocked() {
	for _, q := range e.selects {
		if !q.suspending {
			q.polling = q.needsPoll()
			q.sendLocked()
		}
	}
	for number := range e.idleWaits {
		e.a.sendLocked(&wire.Frame{Select: e.idleWaitLocked(number)})
	}
}

// blockedLocked reports whether the execution is blocked in a wait. The caller must hold a.mu.
func (e *execution) blockedLocked() bool { return len(e.selects)+len(e.idleWaits) > 0 }

// resolveLocked completes the wait if the winning handle is known. The caller must hold a.mu.
func (q *pendingSelect) resolveLocked() bool {
	if q.suspending {
		return false
	}
	if c := q.e.a.runs[q.e.run]; c != nil {
		for i, h := range q.handles {
			if o := c.outcomes[h]; o != nil {
				q.found[i] = o
			}
		}
	}
	winner := -1
	for i, o := range q.found {
		if o.Unknown && !q.polling { // the whole wait is invalid
			winner = i
			break
		}
		if winner < 0 || i < winner {
			winner = i
		}
	}
	if winner < 0 || q.polling && winner > 0 {
		return false
	}
	o, reply := q.found[winner], q.reply
	if h := q.handles[winner]; o.Result != nil && o.Result.Type.Failed() && !q.e.seenFailures[h] {
		q.e.sendRequestLocked(&calls.AddDependency{Execution: q.e.id, Requested: []string{h}}, nil) // the failure is handled
	}
	if o.Result != nil && o.Result.Type != state.ResultValue {
		q.e.recordSeenFailureLocked(q.handles[winner])
	}
	q.e.withdrawLocked(q)
	go q.deliver(winner, o, reply)
	return true
}

// deliver sends the outcome to the process. It may have to fetch values first.
func (q *pendingSelect) deliver(winner int, o *wire.Outcome, reply func(*protocol.Outcome, error)) {
	stack.Grow()
	if q.request.CancelRemaining && len(q.handles) > 1 && !o.Unknown {
		var rest []string
		for i, h := range q.handles {
			if _, isInput := state.ParseInputID(h); i != winner && !isInput { // inputs stay open
				rest = append(rest, h)
			}
		}
		q.e.cancelHandles(rest, func(error) { q.respond(winner, o, reply) }) // the function observes the outcome and the cancellations together
		return
	}
	q.respond(winner, o, reply)
}

func (q *pendingSelect) respond(winner int, o *wire.Outcome, reply func(*protocol.Outcome, error)) {
	if o.Unknown {
		_, isInput := state.ParseInputID(o.Execution)
		reply(nil, unknownHandle(o.Execution, isInput))
		return
	}
	if q.e.stopWithUnknown(o) || q.e.stopWithCallee(o.Result) {
		return
	}
	var out *protocol.Outcome
	var err error
	if r := o.Response; r != nil && r.Type == state.ResponseEvent { // like a result, it may contain secrets
		out, err = q.e.outcome(winner, &state.Result{Type: state.ResultValue, Value: r.Value})
	} else if o.Response != nil {
		out, err = q.e.a.responseToPython(q.e.ctx, winner, o.Response)
	} else if q.request.OmitValue && o.Result.Type == state.ResultValue {
		null := &state.Value{Data: []byte("null")}
		out, err = q.e.outcome(winner, &state.Result{Type: state.ResultValue, Value: null})
	} else {
		out, err = q.e.outcome(winner, o.Result)
	}
	if err != nil {
		reply(nil, &protocol.RequestError{Code: "select_error", Message: err.Error()})
		return
	}
	if q.e.history != nil || q.cleansUp {
		out.At = o.At
	}
	q.e.a.Trace.Record(o.Execution, "outcome_delivered")
	reply(out, nil)
}

// withdrawLocked ends a wait. The caller must hold a.mu.
func (e *execution) withdrawLocked(q *pendingSelect) {
	delete(e.selects, q.request.Number)
	q.reply = nil
	if q.timer != nil {
		q.timer.Stop()
	}
	for _, h := range q.handles {
		stillAwaited := false
		for _, other := range e.selects {
			for _, oh := range other.handles {
				stillAwaited = stillAwaited || oh == h
			}
		}
		if !stillAwaited {
			delete(e.a.waiting[h], e)
			if len(e.a.waiting[h]) == 0 {
				delete(e.a.waiting, h)
			}
		}
	}
}

// expire ends a wait that has timed out, either without a winner or by suspending the execution.
func (q *pendingSelect) expire() {
	a := q.e.a
	a.mu.Lock()
	reply := q.reply
	switch {
	case reply == nil:
	case q.request.Suspend:
		reply = nil // the reply is sent once the suspension is decided
		q.suspendLocked()
	default:
		q.e.withdrawLocked(q)
		a.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: q.e.id, Number: q.request.Number}})
	}
	a.mu.Unlock()
	if reply != nil {
		reply(nil, nil)
	}
}

// handleOutcome caches the final result of an execution or input. It resolves the current waits for
// that result, and the cache serves later ones.
func (a *Agent) handleOutcome(o *wire.Outcome) {
	id, ok := state.ParseExecutionID(o.Execution)
	a.mu.Lock()
	defer a.mu.Unlock()
	for e := range a.waiting[o.Execution] {
		if c := a.runs[e.run]; c != nil {
			c.outcomes[o.Execution] = o
		}
		for _, q := range e.selects {
			q.recordOutcomeLocked(o)
		}
	}
	if c := a.runs[id.Run]; ok && c != nil && !o.Unknown {
		c.outcomes[o.Execution] = o
		for name := range c.outcomes {
			if len(c.outcomes) <= maxOutcomes {
				break
			}
			delete(c.outcomes, name)
		}
	}
}

// maxOutcomes is the maximum number of outcomes cached per run. The agent requests evicted ones
// from the leader again.
const maxOutcomes = 10_000

// recordOutcomeLocked records the outcome if it belongs to one of the handles. The caller must hold
// a.mu.
func (q *pendingSelect) recordOutcomeLocked(o *wire.Outcome) {
	for i, h := range q.handles {
		if h == o.Execution {
			q.found[i] = o
		}
	}
	q.resolveLocked()
}

// handleSelectDone is called when the leader has sent all outcomes that were final. A non-blocking
// wait then ends, or suspends the execution if Suspend is set. Any other wait starts blocking.
func (a *Agent) handleSelectDone(n *wire.SelectDone) {
	a.mu.Lock()
	var reply func(*protocol.Outcome, error)
	if e := a.executions[n.Execution]; e != nil {
		if q := e.selects[n.Number]; q != nil && q.polling {
			q.polling = false
			switch {
			case q.resolveLocked():
			case !q.nonBlocking():
				q.sendLocked()
			case q.request.Suspend:
				q.suspendLocked()
			default:
				reply = q.reply
				e.withdrawLocked(q)
			}
		}
	}
	a.mu.Unlock()
	if reply != nil {
		reply(nil, nil)
	}
}

// outcome converts a result to the form that a waiting function receives.
func (e *execution) outcome(winner int, r *state.Result) (*protocol.Outcome, error) {
	out := &protocol.Outcome{Winner: winner}
	switch r.Type {
	case state.ResultValue:
		value, err := e.scope.LoadValue(e.ctx, r.Value)
		if err != nil {
			return nil, err
		}
		out.Status, out.Value = protocol.StatusOK, &value
	case state.ResultError:
		out.Status = protocol.StatusError
		out.Error = values.ErrorToPython(r.Error)
	case state.ResultTimeout, state.ResultAbandoned:
		out.Status = protocol.StatusTimeout
		if r.Type == state.ResultAbandoned {
			out.Status = protocol.StatusAbandoned
		}
		if r.Reason != "" {
			out.Error = &protocol.Error{Message: r.Reason}
		}
	case state.ResultCancelled:
		out.Status = protocol.StatusCancelled
		if r.ReasonCode() == state.ReasonExpired {
			out.Error = &protocol.Error{Message: r.Reason}
		}
	default:
		return nil, fmt.Errorf("this version does not support outcome type %d", r.Type)
	}
	return out, nil
}
