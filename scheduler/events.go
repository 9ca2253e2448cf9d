package scheduler

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Event limits.
const (
	// EventRetention is how long an event waits for a receiver, and how long an idempotency key
	// remains valid, in milliseconds.
	EventRetention = 7 * 24 * 60 * 60 * 1000
	// MaxEventKey is the maximum length of a key or an idempotency key, in bytes.
	MaxEventKey = 200
	// maxPendingEvents and maxPendingBytes limit the pending events of a workspace. Large values
	// are blobs, which do not count.
	maxPendingEvents = 100_000
	maxPendingBytes  = 64 << 20
	// maxEventBytes limits one value, as counted by storedSize.
	maxEventBytes = 64 << 10
)

// CodeTooManyEvents means that the workspace has reached its limit of pending events.
const CodeTooManyEvents = "too_many_events"

// CheckEventKey returns an error if key is not a valid event key.
func CheckEventKey(key string) error {
	switch {
	case key == "":
		return refuse(CodeBadRequest, "an event key must not be empty")
	case len(key) > MaxEventKey:
		return refuse(CodeBadRequest, "the event key is %d bytes long: the maximum is %d", len(key), MaxEventKey)
	case !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl):
		return refuse(CodeBadRequest, "the event key %q is not valid: use UTF-8 text without control characters", key)
	}
	return nil
}

// SendEvent is an external request that sends an event. It sets Response.Event, and Response.RunID
// if a run has received the event. Response.Repeated reports that the idempotency key was used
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

func (r *SendEvent) decide(d *decision) (Response, error) {
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		return parseEventResponse(recorded), err
	}
	if _, err := d.workspace(r.Workspace); err != nil {
		return Response{}, err
	}
	resp, err := d.sendEvent(state.Event{Workspace: r.Workspace, Key: r.Key, Value: r.Value, CreatedBy: d.creator()}, r.IdempotencyKey)
	if err == nil && !resp.Repeated {
		d.recordResponse(r.RequestID, formatEventResponse(resp))
	}
	return resp, err
}

// formatEventResponse and parseEventResponse encode and decode the stored response to a send
// request (state.Request.Result).
func formatEventResponse(a Response) string { return state.EventID(a.Event) + " " + a.RunID }

func parseEventResponse(recorded string) Response {
	id, run, _ := strings.Cut(recorded, " ")
	number, _ := state.ParseEventID(id)
	return Response{Event: number, RunID: run}
}

// sendEvent delivers a new event to the oldest wait for its key, or queues it.
func (d *decision) sendEvent(e state.Event, idempotencyKey string) (resp Response, err error) {
	if err := CheckEventKey(e.Key); err != nil {
		return Response{}, err
	}
	if len(idempotencyKey) > MaxEventKey || strings.ContainsRune(idempotencyKey, 0) {
		return Response{}, refuse(CodeBadRequest, "an idempotency key must be at most %d bytes long, and must not contain NUL", MaxEventKey)
	}
	id := e.Key + "\n" + idempotencyKey
	if k := d.Request(state.RequestEvent, e.Workspace, id); k != nil && k.ExpiresAt > d.now {
		resp = parseEventResponse(k.Result)
		resp.Repeated = true
		return resp, nil
	}
	if e.Value, err = d.resolve(e.Workspace, e.Value); err != nil {
		return Response{}, err
	}
	if size := eventSize(&e); size > maxEventBytes {
		return Response{}, refuse(CodeTooLarge, "the event is %d bytes, excluding blobs: the maximum is %d. Send fewer files and handles in one value", size, maxEventBytes)
	}
	counters := d.EventCounters(e.Workspace)
	counters.LastEvent++
	d.Put(&counters)
	e.Number, e.CreatedAt = counters.LastEvent, d.now
	resp = Response{Event: e.Number, RunID: d.offerEvent(&e)}
	if resp.RunID == "" && (counters.Pending >= d.sizes.PendingEvents || counters.Bytes >= maxPendingBytes) {
		return Response{}, &Error{Code: CodeTooManyEvents,
			Message: fmt.Sprintf("no run is waiting for %q, and the workspace already has %d unconsumed events in %d MiB: the maximum is %d events or %d MiB",
				e.Key, counters.Pending, counters.Bytes>>20, d.sizes.PendingEvents, maxPendingBytes>>20),
			Hint: "'coflux doctor' names the largest key; remove unneeded events with 'coflux events delete --key KEY'"}
	}
	if idempotencyKey != "" {
		d.Put(&state.Request{Kind: state.RequestEvent, Workspace: e.Workspace, ID: id, Result: formatEventResponse(resp), ExpiresAt: d.now + EventRetention})
	}
	return resp, nil
}

func eventSize(e *state.Event) int { return len(e.Key) + storedSize(e.Value) }

// offerEvent delivers an event to the oldest live wait for its key, and returns that wait's run. If
// no such wait exists, it queues the event and returns "".
func (d *decision) offerEvent(e *state.Event) (run string) {
	for in := range d.EventWaitsByKey(e.Workspace, e.Key) {
		// Timers and sweeps run after requests, so they may not have closed the wait yet.
		if waiter := EventReceiver(&d.View, in); waiter != nil && !pastDeadline(in.Event, d.now) && !d.isBeingCancelled(waiter) {
			d.deliverEvent(in, e)
			return in.Run
		}
	}
	e.ExpiresAt = d.now + EventRetention
	d.Put(e)
	d.updatePendingCounters(e, 1)
	return ""
}

// removeEvent removes a pending event from its queue.
func (d *decision) removeEvent(e *state.Event) {
	d.Delete(e)
	d.updatePendingCounters(e, -1)
}

func (d *decision) updatePendingCounters(e *state.Event, delta int) {
	counters := d.EventCounters(e.Workspace)
	counters.Pending += delta
	counters.Bytes += delta * eventSize(e)
	d.Put(&counters)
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
func (c *EventCall) identity(d *decision, caller *state.Execution) string {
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
	return "event " + argumentsKey(c.Key, scope+" "+c.Call, Params{}, nil)
}

// EmitEvent sends an event on behalf of a running execution, unless an earlier attempt has sent it.
// It sets Response.Event. Response.Stale reports that the earlier attempt sent a different value.
type EmitEvent struct {
	EventCall
	Value          state.Value
	IdempotencyKey string // as in SendEvent
	Cleanup        bool   `codec:",omitempty"` // as in CallOptions
}

func (r *EmitEvent) session() *string { return &r.Session }

func (r *EmitEvent) decide(d *decision) (Response, error) {
	caller, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	sent := &state.SentEvent{Run: caller.Run, Workspace: caller.Workspace, Call: r.identity(d, caller), Execution: r.Execution, Request: r.Number,
		Key: r.Key, Digest: argumentsKey("", "", Params{All: true}, []state.Value{r.Value})[:16]}
	if earlier := d.SentEvent(sent.Run, sent.Workspace, sent.Call); earlier != nil {
		return Response{Event: earlier.Number, Stale: earlier.Digest != sent.Digest}, nil
	}
	if caller.Interruption != nil && !r.Cleanup {
		return Response{}, refuse(CodeInterrupted, "execution %s has to clean up", r.Execution)
	}
	resp, err := d.sendEvent(state.Event{Workspace: caller.Workspace, Key: r.Key, Value: r.Value, Sender: r.Execution}, r.IdempotencyKey)
	if err != nil {
		return Response{}, err
	}
	sent.Number = resp.Event
	d.Put(sent)
	return Response{Event: resp.Event}, nil
}

// DeleteEvent is an external request that removes a pending event.
type DeleteEvent struct {
	RequestID string // as in SendEvent
	Workspace string
	Event     int64
}

func (r *DeleteEvent) decide(d *decision) (Response, error) {
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		return Response{}, err
	}
	e := d.Event(r.Workspace, r.Event)
	if e == nil {
		return Response{}, refuse(CodeNotFound, "the workspace has no unconsumed event %s: it may have been received or deleted, or may have expired", state.EventID(r.Event))
	}
	d.removeEvent(e)
	d.recordResponse(r.RequestID, state.EventID(r.Event))
	return Response{}, nil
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

// fireEventTimer times out a wait whose deadline has passed, or else removes an expired event.
func (d *decision) fireEventTimer() {
	if in := d.NextEventTimeout(); in != nil && pastDeadline(in.Event, d.now) {
		d.endInput(in, &state.Response{Type: state.ResponseTimedOut})
	} else {
		d.removeEvent(d.NextExpiringEvent())
	}
}
