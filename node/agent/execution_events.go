package agent

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// operations serves the questions and events of an execution, which a replay may hold back.
type operations struct {
	*assignment
	history *history
	effects *effects
	values  *executionValues
	outbox  *outbox
	replay  *replayer
	numbers *callNumbers
	runs    map[string]*runCache // the agent's; guarded by mu

	// eventKeys holds the keys of the execution's waits for events, by input. mu guards it.
	eventKeys map[string]string
}

// AwaitEvent creates the input that receives an event. The process waits for it with Select.
func (op *operations) AwaitEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	op.effects.do(func() {
		call, err := op.numbers.eventCall(&req, "wait", "A wait for the event ")
		if err != nil {
			reply(protocol.EventReply{}, err)
			return
		}
		r := &calls.AwaitEvent{EventCall: call, Timeout: req.Timeout, Continues: req.Continues}
		if op.assign.EventTypes {
			r.Schema = req.Schema
		}
		if op.history == nil || len(op.history.done) == 0 && req.CompletedBy == "" { // otherwise identify chooses each ordinal
			r.SkipBefore = req.SkipBefore
		}
		op.replay.sendOperation(r, req.OperationHints, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			op.evictOutcome(p.Response.InputID) // an earlier attempt may have returned its event
			op.setEventKey(p.Response.InputID, req.Key)
			wait := cmp.Or(p.Response.Wait, &calls.WaitResponse{})
			op.effects.do(func() { // Python sends no other wait until it has the reply
				op.numbers.skipEventCalls(&req, wait.Skipped)
				reply(protocol.EventReply{ID: p.Response.InputID, Stale: p.Response.Stale, Void: wait.Void, Consumed: wait.Consumed, Order: wait.Order}, nil)
			})
		})
	})
}

// setEventKey records that an input is a wait for an event, not a question.
func (op *operations) setEventKey(input, key string) {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.eventKeys == nil {
		op.eventKeys = map[string]string{}
	}
	op.eventKeys[input] = key
}

// ConsumeEvent makes the outcome of a wait final.
func (op *operations) ConsumeEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	op.effects.do(func() {
		request := &calls.ConsumeEvent{Execution: op.id, Input: req.Input}
		op.outbox.sendRequest(request, func(decided core.Reply) {
			p := decided.To(request)
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			reply(protocol.EventReply{Stale: p.Response.Stale}, nil)
		})
	})
}

// evictOutcome removes the outcome of a handle from the run's cache.
func (op *operations) evictOutcome(handle string) {
	op.mu.Lock()
	defer op.mu.Unlock()
	if c := op.runs[op.run]; c != nil {
		delete(c.outcomes, handle)
	}
}

// SendEvent sends an event, unless an earlier attempt has sent it.
func (op *operations) SendEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	op.effects.do(func() {
		call, err := op.numbers.eventCall(&req, "send", "Sending the event ")
		r := &calls.EmitEvent{EventCall: call, IdempotencyKey: req.IdempotencyKey, Cleanup: req.Cleanup}
		if err == nil {
			r.Value, err = op.values.scope.StoreValue(op.ctx, &req.Value)
		}
		if err != nil {
			reply(protocol.EventReply{}, err)
			return
		}
		op.replay.sendOperation(r, req.OperationHints, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			reply(protocol.EventReply{ID: state.EventID(p.Response.Event), Stale: p.Response.Stale}, nil)
		})
	})
}

// eventCallNames returns the prefix of a request's calls.EventCall.Call, and its key in
// promptCounts.
func eventCallNames(req *protocol.EventRequest, verb string) (name, counter string) {
	name = fmt.Sprintf("%s %q %q", verb, req.Position, req.IdempotencyKey)
	counter = name + " " + req.Key
	if req.Item != nil {
		counter = strconv.Itoa(*req.Item) + " " + counter
	}
	return name, counter
}

func eventError(refusal *core.Error) error {
	if refusal.Code == core.CodeInterrupted {
		return errInterrupted
	}
	message := refusal.Message
	if refusal.Hint != "" {
		message += "; " + refusal.Hint
	}
	return &protocol.RequestError{Code: "event_error", Message: message}
}
