package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxEventWaits is the maximum number of open waits of a step. They are closed in the log entry
// that ends the step.
const maxEventWaits = 500

// maxSkippedWaits bounds the work of one AwaitEvent.
const maxSkippedWaits = 2000

// AwaitEvent creates an input that receives the next event with a key, or reuses the input that an
// earlier attempt created for the same call (RULES.md 15). It sets Response.InputID and
// Response.Wait. Response.Stale reports that the step was retried, rerun or restarted by suspend()
// since the input was created.
type AwaitEvent struct {
	EventCall
	// Timeout is in milliseconds, or nil for none.
	Timeout *int64 `codec:",omitempty"`
	// Continues is the ID of a withdrawn wait of the same step, or "". The new wait inherits that
	// wait's deadline and its position among the waits for the key.
	Continues string `codec:",omitempty"`
	// SkipBefore allows void waits with a lower input number to be skipped. Each skipped wait
	// increments the number at the end of Call.
	SkipBefore int `codec:",omitempty"`
}

// WaitResponse describes the input that AwaitEvent returns.
type WaitResponse struct {
	// Skipped is the number of waits that were skipped.
	Skipped int `codec:"s,omitempty"`
	// Void reports that the wait was withdrawn or has a stale timeout, so the caller waits again.
	Void bool `codec:"v,omitempty"`
	// Consumed reports that an attempt has consumed the outcome.
	Consumed bool `codec:"c,omitempty"`
	// Order sorts the waits of earlier attempts by when they ended. It is empty for other waits.
	Order []int64 `codec:"o,omitempty"`
}

func (r *AwaitEvent) session() *string { return &r.Session }

func (r *AwaitEvent) decide(d *decision) (Response, error) {
	caller, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	if err := CheckEventKey(r.Key); err != nil {
		return Response{}, err
	}
	if r.Timeout != nil && (*r.Timeout < 0 || *r.Timeout > maxBackoff) {
		return Response{}, refuse(CodeBadRequest, "the timeout is %d ms: it must be between 0 and 100 years", *r.Timeout)
	}
	wait, skipped := *r, 0
	in := wait.find(d, caller)
	for in != nil && skipped < maxSkippedWaits && in.Number < r.SkipBefore && d.isVoidWait(in, caller) {
		wait.Call, wait.Continues = nextCall(wait.Call), in.ID().String()
		in, skipped = wait.find(d, caller), skipped+1
	}
	if in == nil {
		if in, err = wait.create(d, caller); err != nil {
			return Response{}, err
		}
	} else if in.Execution != r.Execution {
		d.Put(&state.Hit{Parent: r.Execution, Request: r.Number, Input: in.ID().String()})
	}
	stale := d.isStaleWait(in, caller)
	if in.Response == nil {
		d.tryResolveWait(in)
	} else if stale && in.HasUnconsumedEvent() { // its sweep is still pending
		d.withdrawWait(in)
	}
	in = d.Input(in.ID())
	resp := &WaitResponse{Skipped: skipped, Void: d.isVoidWait(in, caller), Consumed: in.Event.Consumed}
	if in.Response != nil && in.Execution != r.Execution {
		resp.Order = []int64{in.Response.CreatedAt, in.Event.Number}
		if in.Response.Type == state.ResponseTimedOut { // its timer may have fired late
			resp.Order[0] = in.Event.Deadline
		}
	}
	return Response{InputID: in.ID().String(), Stale: stale, Wait: resp}, nil
}

// find returns the input that an earlier attempt created for the call, or nil. A derived workspace
// may read the final outcome of a wait in its base workspace, but cannot share any other wait.
func (r *AwaitEvent) find(d *decision, caller *state.Execution) *state.Input {
	in := d.findInput(caller, r.identity(d, caller), d.InputByKey)
	if in != nil && in.Workspace != caller.Workspace && (in.Response == nil || in.HasUnconsumedEvent()) {
		return nil
	}
	return in
}

// nextCall increments the number at the end of an EventCall.Call.
func nextCall(call string) string {
	name := strings.TrimRight(call, "0123456789")
	ordinal, _ := strconv.Atoi(call[len(name):])
	return name + strconv.Itoa(ordinal+1)
}

func (r *AwaitEvent) create(d *decision, caller *state.Execution) (*state.Input, error) {
	step := caller.ID().StepID()
	if len(slices.Collect(d.EventWaitsByStep(step, caller.Workspace))) >= maxEventWaits {
		return nil, refuse(CodeTooLarge, "a step can wait for at most %d events at a time: wait for them sequentially, or in separate tasks", maxEventWaits)
	}
	if err := d.checkMovedDecision(caller, "wait "+r.Key, func(in *state.Input) bool { return in.Event != nil && in.Event.Key == r.Key }); err != nil {
		return nil, err
	}
	if d.EventWaiter(step, caller.Workspace) == nil {
		d.Put(&state.EventWaiter{Run: step.Run, Step: step.Number, Workspace: caller.Workspace})
	}
	run := *d.Run(caller.Run)
	run.Inputs++
	d.Put(&run)
	in := &state.Input{Run: run.ID, Number: run.Inputs, Workspace: caller.Workspace, Execution: r.Execution, Request: r.Number, Key: r.identity(d, caller),
		CreatedAt: d.now, Event: r.newWait(d, caller)}
	d.Put(in)
	return in, nil
}

// tryResolveWait resolves an open wait if its queue has an event, or if its deadline has passed.
func (d *decision) tryResolveWait(in *state.Input) {
	for e := range d.EventsByKey(in.Workspace, in.Event.Key) {
		if e.ExpiresAt > d.now && (in.Event.Deadline == 0 || e.CreatedAt <= in.Event.Deadline) {
			d.removeEvent(e)
			d.deliverEvent(in, e)
			return
		}
	}
	if pastDeadline(in.Event, d.now) {
		d.endInput(in, &state.Response{Type: state.ResponseTimedOut})
	}
}

func (r *AwaitEvent) newWait(d *decision, caller *state.Execution) *state.EventWait {
	w := &state.EventWait{Key: r.Key, Step: caller.Step}
	if r.Timeout != nil {
		w.Deadline = d.now + *r.Timeout
	}
	old := VisibleInput(&d.View, caller.Workspace, r.Continues)
	if old != nil && old.Event != nil && !(d.isStaleWait(old, caller) && pastDeadline(old.Event, d.now)) {
		if w.Position = old.Event.Position; old.Event.Deadline != 0 && r.Timeout != nil {
			w.Deadline = min(w.Deadline, old.Event.Deadline)
		}
		if old.Workspace == caller.Workspace {
			return w
		}
	}
	counters := d.EventCounters(caller.Workspace)
	counters.LastWait++
	d.Put(&counters)
	w.Position = counters.LastWait
	return w
}

// isStaleWait reports whether caller restarted after a wait was created, instead of resuming the
// attempt that created the wait.
func (d *decision) isStaleWait(in *state.Input, caller *state.Execution) bool {
	waiter := d.EventWaiter(caller.ID().StepID(), caller.Workspace)
	return in.Workspace != caller.Workspace || in.Event.Step != caller.Step || waiter != nil && in.Number <= waiter.Stale
}

// isVoidWait reports whether a wait has ended without an outcome that applies to caller.
func (d *decision) isVoidWait(in *state.Input, caller *state.Execution) bool {
	r := in.Response
	return r != nil && (r.Type == state.ResponseCancelled || r.Type == state.ResponseTimedOut && d.isStaleWait(in, caller))
}

func pastDeadline(w *state.EventWait, now int64) bool { return w.Deadline != 0 && w.Deadline <= now }

// EventReceiver returns the unfinished attempt that reads the outcome of an open wait, or nil if
// there is none.
func EventReceiver(v *state.View, in *state.Input) *state.Execution {
	id, _ := state.ParseExecutionID(in.Execution)
	e := v.Execution(id)
	if e == nil {
		return nil
	}
	if e = lastAttempt(v, e); e.Result == nil {
		return e
	}
	for e := range v.Attempts(id.StepID()) { // a generator continues after its result
		if e.Workspace == in.Workspace && (e.Result == nil || e.Result.Type == state.ResultValue && hasOpenOutputStream(v, e)) {
			return e
		}
	}
	return nil
}

// deliverEvent ends an open wait with an event that is not in the queue.
func (d *decision) deliverEvent(in *state.Input, e *state.Event) {
	received, wait, value := *in, *in.Event, e.Value
	wait.Number, wait.SentAt, wait.Sender = e.Number, e.CreatedAt, e.Sender
	received.Event = &wait
	d.endInput(&received, &state.Response{Type: state.ResponseEvent, Value: &value, CreatedBy: e.CreatedBy})
}

// eventReason returns the Cause.Reason of an open wait.
func eventReason(w *state.EventWait) string {
	until := ""
	if w.Deadline != 0 {
		until = " until " + formatUTCTime(w.Deadline)
	}
	return fmt.Sprintf("is waiting for the event %q%s: send it with 'coflux events send KEY VALUE'", w.Key, until)
}

// hasOpenOutputStream reports whether an execution has an open stream.
func hasOpenOutputStream(v *state.View, e *state.Execution) bool {
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			return true
		}
	}
	return false
}

// exchangedEvent reports whether e has sent an event, or whether any of its waits has received an
// event since e was created.
func (d *decision) exchangedEvent(e *state.Execution) bool {
	received := func(in *state.Input) bool {
		return in != nil && in.Response != nil && in.Response.Type == state.ResponseEvent && in.Response.CreatedAt >= e.CreatedAt
	}
	for range d.SentEvents(e.ID()) {
		return true
	}
	for h := range d.Hits(e.ID()) {
		if received(VisibleInput(&d.View, e.Workspace, h.Input)) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(d.InputsByExecution(e.ID())), received)
}
