package calls

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CodeTooManyEvents means that the workspace has reached its limit of pending events.
const CodeTooManyEvents = "too_many_events"

// CheckEventKey returns an error if key is not a valid event key.
func CheckEventKey(key string) error {
	switch {
	case key == "":
		return core.Refuse(core.CodeBadRequest, "an event key must not be empty")
	case len(key) > core.MaxEventKey:
		return core.Refuse(core.CodeBadRequest, "the event key is %d bytes long: the maximum is %d", len(key), core.MaxEventKey)
	case !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl):
		return core.Refuse(core.CodeBadRequest, "the event key %q is not valid: use UTF-8 text without control characters", key)
	}
	return nil
}

// SendEvent is an external request that sends an event. It sets SendResponse.Event, and SendResponse.RunID
// if a run has received the event. SendResponse.Repeated reports that the idempotency key was used
// before.
type SendEvent struct {
	// RequestID is a ULID. A duplicate request with the same ID gets the same response.
	RequestID      string
	Workspace, Key string
	Value          state.Value
	// IdempotencyKey, if not empty, deduplicates sends: later sends with the same Key and
	// IdempotencyKey are no-ops.
	IdempotencyKey string
}

// SendResponse describes an event that a client or a webhook has sent.
type SendResponse struct {
	// Event is the number of the event.
	Event int64 `codec:"ev,omitempty"`
	// RunID is the run that has received the event, or "" if it is queued.
	RunID string `codec:"r,omitempty"`
	// Repeated reports that an earlier event had the same idempotency key.
	Repeated bool `codec:"wr,omitempty"`
	// Once has a warning if the receiver has once=, and has finished.
	Once *once.OnceResponse `codec:"on,omitempty"`
}

func (r *SendEvent) Decide(d *core.Decision) (SendResponse, error) {
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return ParseEventResponse(recorded), err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return SendResponse{}, err
	}
	resp, err := PublishEvent(d, state.Event{Workspace: r.Workspace, Key: r.Key, Value: r.Value, CreatedBy: d.Creator()}, r.IdempotencyKey)
	if err == nil && !resp.Repeated {
		d.RecordResponse(r.RequestID, FormatEventResponse(resp))
	}
	return resp, err
}

// FormatEventResponse and ParseEventResponse encode and decode the stored response to a send
// request (state.Request.Result).
func FormatEventResponse(a SendResponse) string { return state.EventID(a.Event) + " " + a.RunID }

func ParseEventResponse(recorded string) SendResponse {
	id, run, _ := strings.Cut(recorded, " ")
	number, _ := state.ParseEventID(id)
	return SendResponse{Event: number, RunID: run}
}

// PublishEvent delivers a new event to the oldest wait for its key, or queues it. It sets
// SendResponse.Once if the receiver has once=, and has finished.
func PublishEvent(d *core.Decision, e state.Event, idempotencyKey string) (resp SendResponse, err error) {
	if err := CheckEventKey(e.Key); err != nil {
		return SendResponse{}, err
	}
	if len(idempotencyKey) > core.MaxEventKey || strings.ContainsRune(idempotencyKey, 0) {
		return SendResponse{}, core.Refuse(core.CodeBadRequest,
			"an idempotency key must be at most %d bytes long, and must not contain NUL", core.MaxEventKey)
	}
	id := e.Key + "\n" + idempotencyKey
	if k := d.Request(state.RequestEvent, e.Workspace, id); k != nil && k.ExpiresAt > d.Now {
		resp = ParseEventResponse(k.Result)
		resp.Repeated = true
		return resp, nil
	}
	if e.Value, err = d.Resolve(e.Workspace, e.Value); err != nil {
		return SendResponse{}, err
	}
	if size := query.EventSize(&e); size > core.MaxEventBytes {
		return SendResponse{}, core.Refuse(core.CodeTooLarge,
			"the event is %d bytes, excluding blobs: the maximum is %d. Send fewer files and handles in one value",
			size, core.MaxEventBytes)
	}
	counters := d.EventCounters(e.Workspace)
	counters.LastEvent++
	d.Put(&counters)
	e.Number, e.CreatedAt = counters.LastEvent, d.Now
	resp = SendResponse{Event: e.Number, RunID: d.OfferEvent(&e)}
	if resp.RunID == "" && (counters.Pending >= d.Sizes.PendingEvents || counters.Bytes >= core.MaxPendingBytes) {
		return SendResponse{}, &core.Error{Code: CodeTooManyEvents,
			Message: fmt.Sprintf("no run is waiting for %q, and the workspace already has %d unconsumed events in %d MiB: the maximum is %d events or %d MiB",
				e.Key, counters.Pending, counters.Bytes>>20, d.Sizes.PendingEvents, core.MaxPendingBytes>>20),
			Hint: "'coflux doctor' names the largest key; remove unneeded events with 'coflux events delete --key KEY'"}
	}
	if resp.RunID == "" {
		if warning := once.WarnIfReceiverFinished(d, &e); warning != "" {
			resp.Once = &once.OnceResponse{Warning: warning}
		}
	}
	if idempotencyKey != "" {
		d.Put(&state.Request{Kind: state.RequestEvent, Workspace: e.Workspace, ID: id, Result: FormatEventResponse(resp), ExpiresAt: d.Now + core.EventRetention})
	}
	return resp, nil
}

// removeEvent removes a pending event from its queue.
func removeEvent(d *core.Decision, e *state.Event) {
	d.Delete(e)
	d.UpdatePendingCounters(e, -1)
}

// EventCall identifies one send or wait operation of an execution. All attempts of a step use the
// same Call for the operation.
type EventCall struct {
	// Session is the fencing token of the agent that runs Execution.
	Session, Execution string
	// Number is the sequence number of the request within Execution, from 1.
	Number int64
	Key    string
	// Call is unique among the send operations (or the wait operations) of Execution or Item.
	Call string
	// Item is the index of the map item that a batch is processing, or nil.
	Item *int `codec:",omitempty"`
}

// identity returns a key for the call that is unique within its run. An item of a map has the same
// key in its batch and in its own step.
func (c *EventCall) identity(d *core.Decision, caller *state.Execution) string {
	scope := stepEventScope(caller)
	if c.Item != nil {
		scope = fmt.Sprintf("item %d %d", caller.Step, *c.Item)
	} else if item := d.Step(caller.ID().StepID()).Item; item != nil {
		scope = fmt.Sprintf("item %d %d", item.Batch, item.Index)
	}
	return c.identityIn(scope)
}

func stepEventScope(caller *state.Execution) string {
	return fmt.Sprintf("step %d %d", caller.Step, caller.RecurrenceStart)
}

func (c *EventCall) identityIn(scope string) string {
	return "event " + query.ArgumentsKey(c.Key, scope+" "+c.Call, query.Params{}, nil)
}

// EmitEvent sends an event on behalf of a running execution, unless an earlier attempt has sent it.
// It sets EmitResponse.Event. EmitResponse.Stale reports that the earlier attempt sent a different value.
type EmitEvent struct {
	EventCall
	Value          state.Value
	IdempotencyKey string // as in SendEvent
	Cleanup        bool   `codec:",omitempty"` // as in CallOptions
}

// EmitResponse is the response to EmitEvent.
type EmitResponse struct {
	// Event is the number of the event.
	Event int64 `codec:"ev,omitempty"`
	// Stale reports that an earlier attempt has sent the event with another value.
	Stale bool `codec:"es,omitempty"`
}

func (r *EmitEvent) SessionField() *string { return &r.Session }

func (r *EmitEvent) Decide(d *core.Decision) (EmitResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return EmitResponse{}, err
	}
	sent := &state.SentEvent{Run: caller.Run, Workspace: caller.Workspace, Call: r.identity(d, caller), Execution: r.Execution, Request: r.Number,
		Key: r.Key, Digest: query.ArgumentsKey("", "", query.Params{All: true}, []state.Value{r.Value})[:16]}
	if earlier := d.SentEvent(sent.Run, sent.Workspace, sent.Call); earlier != nil {
		return EmitResponse{Event: earlier.Number, Stale: earlier.Digest != sent.Digest}, nil
	}
	if caller.Interruption != nil && !r.Cleanup {
		return EmitResponse{}, core.Refuse(core.CodeInterrupted, "execution %s has to clean up", r.Execution)
	}
	resp, err := PublishEvent(d, state.Event{Workspace: caller.Workspace, Key: r.Key, Value: r.Value, Sender: r.Execution}, r.IdempotencyKey)
	if err != nil {
		return EmitResponse{}, err
	}
	sent.Number = resp.Event
	d.Put(sent)
	return EmitResponse{Event: resp.Event}, nil
}

// DeleteEvent is an external request that removes a pending event.
type DeleteEvent struct {
	RequestID string // as in SendEvent
	Workspace string
	Event     int64
}

func (r *DeleteEvent) Decide(d *core.Decision) (core.NoResponse, error) {
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return core.NoResponse{}, err
	}
	e := d.Event(r.Workspace, r.Event)
	if e == nil {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound,
			"the workspace has no unconsumed event %s: it may have been received or deleted, or may have expired",
			state.EventID(r.Event))
	}
	removeEvent(d, e)
	d.RecordResponse(r.RequestID, state.EventID(r.Event))
	return core.NoResponse{}, nil
}

// NextEventTimer returns the log time at which the next wait times out or the next event expires,
// or 0 if there is none.
func NextEventTimer(v *state.View) (at int64) {
	if e := v.NextExpiringEvent(); e != nil {
		at = e.ExpiresAt
	}
	if in := v.NextEventTimeout(); in != nil && (at == 0 || in.Event.Deadline < at) {
		at = in.Event.Deadline
	}
	return at
}

// FireEventTimer times out a wait whose deadline has passed, or else removes an expired event.
func FireEventTimer(d *core.Decision) {
	if in := d.NextEventTimeout(); in != nil && query.PastDeadline(in.Event, d.Now) {
		d.EndInput(in, &state.Response{Type: state.ResponseTimedOut})
	} else {
		removeEvent(d, d.NextExpiringEvent())
	}
}
