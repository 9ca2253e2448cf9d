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

// AwaitEvent creates the input that receives an event. The process waits for it with Select.
func (e *execution) AwaitEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	e.do(func() {
		call, err := e.eventCall(&req, "wait", "A wait for the event ")
		if err != nil {
			reply(protocol.EventReply{}, err)
			return
		}
		r := &calls.AwaitEvent{EventCall: call, Timeout: req.Timeout, Continues: req.Continues}
		if e.assign.EventTypes {
			r.Schema = req.Schema
		}
		if e.history == nil || len(e.history.done) == 0 && req.CompletedBy == "" { // otherwise identify chooses each ordinal
			r.SkipBefore = req.SkipBefore
		}
		e.sendOperation(r, req.OperationHints, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			e.evictOutcome(p.Response.InputID) // an earlier attempt may have returned its event
			e.setEventKey(p.Response.InputID, req.Key)
			wait := cmp.Or(p.Response.Wait, &core.WaitResponse{})
			e.do(func() { // Python sends no other wait until it has the reply
				e.skipEventCalls(&req, wait.Skipped)
				reply(protocol.EventReply{ID: p.Response.InputID, Stale: p.Response.Stale, Void: wait.Void, Consumed: wait.Consumed, Order: wait.Order}, nil)
			})
		})
	})
}

// setEventKey records that an input is a wait for an event, not a question.
func (e *execution) setEventKey(input, key string) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if e.eventKeys == nil {
		e.eventKeys = map[string]string{}
	}
	e.eventKeys[input] = key
}

// ConsumeEvent makes the outcome of a wait final.
func (e *execution) ConsumeEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	e.do(func() {
		e.sendRequest(&calls.ConsumeEvent{Execution: e.id, Input: req.Input}, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			reply(protocol.EventReply{Stale: p.Response.Stale}, nil)
		})
	})
}

// skipEventCalls advances the ordinal of a wait past the waits that the scheduler has skipped.
func (e *execution) skipEventCalls(req *protocol.EventRequest, skipped int) {
	_, counter := eventCallNames(req, "wait")
	e.promptCounts[counter] += skipped
	if e.history != nil && skipped > 0 {
		e.history.callByRequest[req.Number] = counter + "#" + strconv.Itoa(e.promptCounts[counter])
	}
}

// evictOutcome removes the outcome of a handle from the run's cache.
func (e *execution) evictOutcome(handle string) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if c := e.a.runs[e.run]; c != nil {
		delete(c.outcomes, handle)
	}
}

// SendEvent sends an event, unless an earlier attempt has sent it.
func (e *execution) SendEvent(req protocol.EventRequest, reply func(protocol.EventReply, error)) {
	e.do(func() {
		call, err := e.eventCall(&req, "send", "Sending the event ")
		r := &calls.EmitEvent{EventCall: call, IdempotencyKey: req.IdempotencyKey, Cleanup: req.Cleanup}
		if err == nil {
			r.Value, err = e.scope.StoreValue(e.ctx, &req.Value)
		}
		if err != nil {
			reply(protocol.EventReply{}, err)
			return
		}
		e.sendOperation(r, req.OperationHints, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.EventReply{}, eventError(p.Err))
				return
			}
			reply(protocol.EventReply{ID: state.EventID(p.Response.Event), Stale: p.Response.Stale}, nil)
		})
	})
}

// eventCall numbers the sends or waits of an execution that have the same key, so that each of them
// matches its counterpart in an earlier attempt.
func (e *execution) eventCall(req *protocol.EventRequest, verb, descriptionPrefix string) (calls.EventCall, error) {
	if e.scope.Mask().Text(req.Key+"\n"+req.IdempotencyKey) != req.Key+"\n"+req.IdempotencyKey {
		return calls.EventCall{}, &protocol.RequestError{Code: "event_error", Message: "the key contains a secret, but keys are visible to everyone who can read the workspace"}
	}
	if e.promptCounts == nil {
		e.promptCounts = map[string]int{}
	}
	name, counter := eventCallNames(req, verb)
	ordinal := e.promptCounts[counter] + 1
	if e.history != nil {
		e.identify(req.Number, descriptionPrefix+req.Key, counter, &ordinal, req.Iteration)
	}
	e.promptCounts[counter] = ordinal
	return calls.EventCall{Execution: e.id, Number: req.Number, Key: req.Key, Call: name + " " + strconv.Itoa(ordinal), Item: req.Item}, nil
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
