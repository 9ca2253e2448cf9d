package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Event limits.
const (
	// EventRetention is how long an event waits for a receiver, and how long an idempotency key
	// remains valid, in milliseconds.
	EventRetention = 7 * 24 * 60 * 60 * 1000
	// MaxEventKey is the maximum length of a key or an idempotency key, in bytes.
	MaxEventKey = 200
	// MaxPendingEvents and MaxPendingBytes limit the pending events of a workspace. Large values
	// are blobs, which do not count.
	MaxPendingEvents = 100_000
	MaxPendingBytes  = 64 << 20
	// MaxEventBytes limits one value, as counted by StoredSize.
	MaxEventBytes = 64 << 10
)

// OfferEvent delivers an event to the oldest live wait for its key, and returns that wait's run. If
// no such wait exists, it queues the event and returns "".
func (d *Decision) OfferEvent(e *state.Event) (run string) {
	for in := range d.EventWaitsByKey(e.Workspace, e.Key) {
		// Timers and sweeps run after requests, so they may not have closed the wait yet.
		if waiter := query.EventReceiver(&d.View, in); waiter != nil && !query.PastDeadline(in.Event, d.Now) && !d.IsBeingCancelled(waiter) {
			d.DeliverEvent(in, e)
			return in.Run
		}
	}
	e.ExpiresAt = d.Now + EventRetention
	d.Put(e)
	d.UpdatePendingCounters(e, 1)
	return ""
}

func (d *Decision) UpdatePendingCounters(e *state.Event, delta int) {
	counters := d.EventCounters(e.Workspace)
	counters.Pending += delta
	counters.Bytes += delta * query.EventSize(e)
	d.Put(&counters)
}

// WithdrawWait ends a wait whose outcome its step will not consume. If the wait has received an
// event, the event is delivered to the next wait or requeued at its original position.
func (d *Decision) WithdrawWait(in *state.Input) {
	r := in.Response
	if r != nil && !in.HasUnconsumedEvent() {
		return
	}
	withdrawn, wait := *in, *in.Event
	wait.Number, wait.SentAt, wait.Sender = 0, 0, ""
	withdrawn.Event = &wait
	d.EndInput(&withdrawn, &state.Response{Type: state.ResponseCancelled})
	if w := d.Workspace(in.Workspace); r != nil && w != nil && w.Live() {
		d.OfferEvent(&state.Event{Workspace: in.Workspace, Key: wait.Key, Number: in.Event.Number, Value: *r.Value,
			CreatedAt: in.Event.SentAt, CreatedBy: r.CreatedBy, Sender: in.Event.Sender})
	}
}

// CloseEventWaits withdraws the waits of a step whose attempt has ended, unless the next attempt
// resumes them. Waits with an unconsumed event are left to a sweep, because their values may not
// fit in one log entry.
func (d *Decision) CloseEventWaits(e, next *state.Execution) {
	step := e.ID().StepID()
	waiter := d.EventWaiter(step, e.Workspace)
	if waiter == nil || next != nil && next.ReplayFrom > 0 {
		return
	}
	for _, in := range slices.Collect(d.EventWaitsByStep(step, e.Workspace)) {
		d.WithdrawWait(in)
	}
	closed := *waiter
	closed.Stale = d.Run(e.Run).Inputs
	d.Put(&closed)
	for range d.UnconsumedEventWaits(step, e.Workspace) {
		d.Put(&state.Sweep{ID: "events " + e.ID().String(), Kind: state.SweepEvents, Subject: e.ID().String()})
		return
	}
}

// DeliverEvent ends an open wait with an event that is not in the queue.
func (d *Decision) DeliverEvent(in *state.Input, e *state.Event) {
	received, wait, value := *in, *in.Event, e.Value
	wait.Number, wait.SentAt, wait.Sender = e.Number, e.CreatedAt, e.Sender
	received.Event = &wait
	d.EndInput(&received, &state.Response{Type: state.ResponseEvent, Value: &value, CreatedBy: e.CreatedBy})
}

// exchangedEvent reports whether e has sent an event, or whether any of its waits has received an
// event since e was created.
func (d *Decision) exchangedEvent(e *state.Execution) bool {
	received := func(in *state.Input) bool {
		return in != nil && in.Response != nil && in.Response.Type == state.ResponseEvent && in.Response.CreatedAt >= e.CreatedAt
	}
	for range d.SentEvents(e.ID()) {
		return true
	}
	for h := range d.Hits(e.ID()) {
		if received(query.VisibleInput(&d.View, e.Workspace, h.Input)) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(d.InputsByExecution(e.ID())), received)
}

// EndInput records the input's only response.
func (d *Decision) EndInput(in *state.Input, response *state.Response) {
	updated := *in
	response.CreatedAt = d.Now
	updated.Response = response
	d.Put(&updated)
	d.events = append(d.events, Event{Kind: EventResponded, Input: in.ID()})
	d.wakeInput(in.ID())
}
