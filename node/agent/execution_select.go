package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// waits serves the waits of an execution for other executions, inputs and timeouts.
type waits struct {
	*assignment
	status    *status
	history   *history
	cleanup   *cleanup
	effects   *effects
	values    *executionValues
	outbox    *outbox
	idle      *idleWaits
	readers   *streamReaders
	stopper   *stopper
	replay    *replayer
	suspender *suspender
	leader    leaderLink
	runs      map[string]*runCache
	waiting   map[string]map[*waits]bool

	// mu guards these fields, and the agent's maps runs and waiting.
	selects      map[int64]*pendingSelect // by request number
	seenFailures map[string]bool          // the failed handles that it has waited for
}

// pendingSelect is an execution's pending wait.
type pendingSelect struct {
	waits   *waits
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
func (ws *waits) Select(req protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	ws.effects.do(func() {
		if len(req.Handles) == 1 && req.Handles[0].Type == state.KindStream {
			ws.readers.selectItem(req, reply)
			return
		}
		handles, err := selectHandles(req.Handles)
		if err == nil && len(handles) == 0 && (req.Timeout == nil || req.Suspend) {
			err = &protocol.RequestError{Code: "select_error", Message: "select needs at least one handle"}
		}
		if req.Interruptible && ws.cleanup.interruption != nil {
			err = errInterrupted
		}
		if err != nil {
			reply(nil, err)
			return
		}
		q := &pendingSelect{waits: ws, request: req, handles: handles, reply: reply, polling: true,
			cleansUp: ws.cleanup.timeoutMS > 0, found: map[int]*wire.Outcome{}}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if ws.status.ended || ws.status.timedOut || q.resolveLocked() {
			return
		}
		q.polling = q.needsPoll()
		if ws.selects == nil {
			ws.selects = map[int64]*pendingSelect{}
		}
		ws.selects[req.Number] = q
		for _, h := range handles {
			if ws.waiting[h] == nil {
				ws.waiting[h] = map[*waits]bool{}
			}
			ws.waiting[h][ws] = true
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
	frame := &wire.Select{Execution: q.waits.id, Number: q.request.Number, Handles: q.handles, Poll: q.polling}
	frame.Endless = q.request.Timeout == nil || q.request.Repeats
	q.waits.leader.sendLocked(&wire.Frame{Select: frame})
}

// resendSelectsLocked sends the execution's waits to a new leader. The caller must hold mu.
func (ws *waits) resendSelectsLocked() {
	for _, q := range ws.selects {
		if !q.suspending {
			q.polling = q.needsPoll()
			q.sendLocked()
		}
	}
	for number := range ws.idle.numbers {
		ws.leader.sendLocked(&wire.Frame{Select: ws.idle.idleWaitLocked(number)})
	}
}

// blockedLocked reports whether the execution is blocked in a wait. The caller must hold mu.
func (ws *waits) blockedLocked() bool { return len(ws.selects)+len(ws.idle.numbers) > 0 }

// resolveLocked completes the wait if the winning handle is known. The caller must hold mu.
func (q *pendingSelect) resolveLocked() bool {
	if q.suspending {
		return false
	}
	if c := q.waits.runs[q.waits.run]; c != nil {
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
	if h := q.handles[winner]; o.Result != nil && o.Result.Type.Failed() && !q.waits.seenFailures[h] {
		q.waits.outbox.sendRequestLocked(&calls.AddDependency{Execution: q.waits.id, Requested: []string{h}}, nil) // the failure is handled
	}
	if o.Result != nil && o.Result.Type != state.ResultValue {
		q.waits.recordSeenFailureLocked(q.handles[winner])
	}
	q.waits.withdrawLocked(q)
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
		q.waits.outbox.cancelHandles(rest, func(error) { q.respond(winner, o, reply) }) // the function observes the outcome and the cancellations together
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
	if q.waits.stopper.stopWithUnknown(o) || q.waits.replay.stopWithCallee(o.Result) {
		return
	}
	var out *protocol.Outcome
	var err error
	if r := o.Response; r != nil && r.Type == state.ResponseEvent { // like a result, it may contain secrets
		out, err = q.waits.values.outcome(winner, &state.Result{Type: state.ResultValue, Value: r.Value})
	} else if o.Response != nil {
		out, err = q.waits.values.responseToPython(winner, o.Response)
	} else if q.request.OmitValue && o.Result.Type == state.ResultValue {
		null := &state.Value{Data: []byte("null")}
		out, err = q.waits.values.outcome(winner, &state.Result{Type: state.ResultValue, Value: null})
	} else {
		out, err = q.waits.values.outcome(winner, o.Result)
	}
	if err != nil {
		reply(nil, &protocol.RequestError{Code: "select_error", Message: err.Error()})
		return
	}
	if q.waits.history != nil || q.cleansUp {
		out.At = o.At
	}
	q.waits.cfg.Trace.Record(o.Execution, "outcome_delivered")
	reply(out, nil)
}

// withdrawLocked ends a wait. The caller must hold mu.
func (ws *waits) withdrawLocked(q *pendingSelect) {
	delete(ws.selects, q.request.Number)
	q.reply = nil
	if q.timer != nil {
		q.timer.Stop()
	}
	for _, h := range q.handles {
		stillAwaited := false
		for _, other := range ws.selects {
			for _, oh := range other.handles {
				stillAwaited = stillAwaited || oh == h
			}
		}
		if !stillAwaited {
			delete(ws.waiting[h], ws)
			if len(ws.waiting[h]) == 0 {
				delete(ws.waiting, h)
			}
		}
	}
}

// expire ends a wait that has timed out, either without a winner or by suspending the execution.
func (q *pendingSelect) expire() {
	q.waits.mu.Lock()
	reply := q.reply
	switch {
	case reply == nil:
	case q.request.Suspend:
		reply = nil // the reply is sent once the suspension is decided
		q.suspendLocked()
	default:
		q.waits.withdrawLocked(q)
		q.waits.leader.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: q.waits.id, Number: q.request.Number}})
	}
	q.waits.mu.Unlock()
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
	for ws := range a.waiting[o.Execution] {
		if c := a.runs[ws.run]; c != nil {
			c.outcomes[o.Execution] = o
		}
		for _, q := range ws.selects {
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
// mu.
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
		if q := e.waits.selects[n.Number]; q != nil && q.polling {
			q.polling = false
			switch {
			case q.resolveLocked():
			case !q.nonBlocking():
				q.sendLocked()
			case q.request.Suspend:
				q.suspendLocked()
			default:
				reply = q.reply
				e.waits.withdrawLocked(q)
			}
		}
	}
	a.mu.Unlock()
	if reply != nil {
		reply(nil, nil)
	}
}

// abandonWaitsLocked ends all waits of a suspended execution without a winner. The caller must hold
// mu, and must release it before calling the replies.
func (ws *waits) abandonWaitsLocked() (replies []func()) {
	if !ws.status.suspending {
		return nil
	}
	for _, q := range ws.selects {
		var err error
		if !q.request.Suspend {
			err = protocol.ErrSuspended // for this wait, no winner would mean a timeout
		}
		reply := q.reply
		replies = append(replies, func() { reply(nil, err) })
		ws.withdrawLocked(q)
	}
	return replies
}

// TimedOut withdraws the waits of an execution that is about to unwind. Otherwise the deadline of a
// wait, or a drain, could turn the timeout into a suspension.
func (ws *waits) TimedOut() (suspending bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.status.suspending || ws.status.migrating {
		return true
	}
	ws.status.timedOut = true
	for number, q := range ws.selects {
		ws.withdrawLocked(q)
		ws.leader.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: ws.id, Number: number}})
	}
	return false
}

// recordSeenFailureLocked records that the function has observed the failure of a handle. The
// caller must hold mu.
func (ws *waits) recordSeenFailureLocked(handle string) {
	if ws.seenFailures == nil {
		ws.seenFailures = map[string]bool{}
	}
	ws.seenFailures[handle] = true
}

// interrupt ends the interruptible waits with errInterrupted.
func (ws *waits) interrupt() {
	var replies []func(*protocol.Outcome, error)
	ws.mu.Lock()
	for _, q := range ws.selects {
		if q.request.Interruptible && !ws.status.suspending { // otherwise the next attempt is interrupted
			replies = append(replies, q.reply)
			ws.withdrawLocked(q)
			ws.leader.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: ws.id, Number: q.request.Number}})
		}
	}
	ws.mu.Unlock()
	for _, reply := range replies {
		reply(nil, errInterrupted)
	}
}

// withdrawAllLocked ends the waits of a process that has exited.
func (ws *waits) withdrawAllLocked() {
	for _, q := range ws.selects {
		ws.withdrawLocked(q)
	}
}

// suspendLocked ends a wait that has timed out by suspending the execution until one of the handles
// is final. If one becomes final in the meantime, the next attempt receives it. The caller must
// hold mu.
func (q *pendingSelect) suspendLocked() {
	q.suspending = true
	r := &executions.Suspend{Execution: q.waits.id}
	for _, h := range q.handles {
		kind := state.KindExecution
		if _, isInput := state.ParseInputID(h); isInput {
			kind = state.KindInput
		} else if state.IsLockHandle(h) {
			kind = state.KindLock
		}
		r.Handles = append(r.Handles, state.Reference{Kind: kind, ID: h})
	}
	q.waits.suspender.suspendLocked(r, func(refusal *core.Error) {
		if refusal == nil {
			return // abandonWaitsLocked completes this wait along with all others
		}
		q.waits.mu.Lock()
		reply := q.reply
		if reply != nil {
			q.waits.withdrawLocked(q)
			q.waits.leader.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: q.waits.id, Number: q.request.Number}})
		}
		q.waits.mu.Unlock()
		if reply != nil {
			reply(nil, &protocol.RequestError{Code: "select_error", Message: refusal.Code + ": " + refusal.Message})
		}
	})
}

// startTimer starts the wait's timeout, which keeps running while there is no leader.
func (q *pendingSelect) startTimer() {
	if t := q.request.Timeout; t != nil && *t > 0 {
		q.timer = q.waits.cfg.AfterFunc(t.Duration(), q.expire)
	}
}
