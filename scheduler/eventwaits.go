package scheduler

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxEventWaits is the maximum number of open waits of a step. They are closed in the log entry
// that ends the step.
const maxEventWaits = 500

// AwaitEvent creates an input that receives the next event with a key, or reuses the input that an
// earlier attempt created for the same call (RULES.md 15). It sets Answer.InputID. Answer.Stale
// reports that the step was retried, rerun or restarted by suspend() since the input was created.
type AwaitEvent struct {
	EventCall
	// Timeout is in milliseconds, or nil for none.
	Timeout *int64 `codec:",omitempty"`
	// Continues is the ID of a withdrawn wait of the same step, or "". The new wait keeps its
	// deadline and its place among the waits for the key.
	Continues string `codec:",omitempty"`
}

func (r *AwaitEvent) session() *string { return &r.Session }

func (r *AwaitEvent) decide(d *decision) (Answer, error) {
	caller, err := d.live(r.Session, r.Execution)
	if err != nil {
		return Answer{}, err
	}
	if err := CheckEventKey(r.Key); err != nil {
		return Answer{}, err
	}
	if r.Timeout != nil && (*r.Timeout < 0 || *r.Timeout > maxBackoff) {
		return Answer{}, refuse(CodeBadRequest, "the timeout is %d ms: it must be between 0 and 100 years", *r.Timeout)
	}
	step, key := caller.ID().StepID(), r.identity(d, caller)
	// A derived workspace may read the outcome of a wait in its base workspace, but cannot share an
	// open wait.
	if in := d.findInput(caller, key, d.InputByKey); in != nil && (in.Workspace == caller.Workspace || in.Response != nil) {
		if in.Execution != r.Execution {
			d.Put(&state.Hit{Parent: r.Execution, Request: r.Number, Input: in.ID().String()})
		}
		return Answer{InputID: in.ID().String(), Stale: d.isStaleWait(in, caller)}, nil
	}
	if len(slices.Collect(d.EventWaitsByStep(step, caller.Workspace))) >= maxEventWaits {
		return Answer{}, refuse(CodeTooLarge, "a step can wait for at most %d events at a time: wait for them sequentially, or in separate tasks", maxEventWaits)
	}
	if d.EventWaiter(step, caller.Workspace) == nil {
		d.Put(&state.EventWaiter{Run: step.Run, Step: step.Number, Workspace: caller.Workspace})
	}
	run := *d.Run(caller.Run)
	run.Inputs++
	d.Put(&run)
	in := &state.Input{Run: run.ID, Number: run.Inputs, Workspace: caller.Workspace, Execution: r.Execution, Request: r.Number, Key: key,
		CreatedAt: d.now, Event: r.newWait(d, caller)}
	d.Put(in)
	for e := range d.EventsByKey(caller.Workspace, r.Key) {
		if e.ExpiresAt > d.now && (in.Event.Deadline == 0 || e.CreatedAt <= in.Event.Deadline) {
			d.removeEvent(e)
			d.deliverEvent(in, e)
			return Answer{InputID: in.ID().String()}, nil
		}
	}
	if pastDeadline(in.Event, d.now) {
		d.endInput(in, &state.Response{Type: state.ResponseTimedOut})
	}
	return Answer{InputID: in.ID().String()}, nil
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
		if e.Workspace == in.Workspace && (e.Result == nil || e.Result.Type == state.ResultValue && writesStream(v, e)) {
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

// withdrawWait ends a wait whose outcome its step will not read. An event that it has already
// received goes to the next wait, or back to its place in the queue.
func (d *decision) withdrawWait(caller *state.Execution, in *state.Input) {
	r := in.Response
	if in.Run != caller.Run || in.Workspace != caller.Workspace || r != nil && r.Type != state.ResponseEvent {
		return
	}
	withdrawn, wait := *in, *in.Event
	wait.Number, wait.SentAt, wait.Sender = 0, 0, ""
	withdrawn.Event = &wait
	d.endInput(&withdrawn, &state.Response{Type: state.ResponseCancelled})
	if r != nil {
		d.offerEvent(&state.Event{Workspace: in.Workspace, Key: wait.Key, Number: in.Event.Number, Value: *r.Value,
			CreatedAt: in.Event.SentAt, CreatedBy: r.CreatedBy, Sender: in.Event.Sender})
	}
}

// closeEventWaits withdraws the open waits of a step whose attempt has ended, unless the next
// attempt continues them.
func (d *decision) closeEventWaits(e, next *state.Execution) {
	step := e.ID().StepID()
	waiter := d.EventWaiter(step, e.Workspace)
	if waiter == nil || next != nil && next.ReplayFrom > 0 {
		return
	}
	for _, in := range slices.Collect(d.EventWaitsByStep(step, e.Workspace)) {
		d.endInput(in, &state.Response{Type: state.ResponseCancelled})
	}
	closed := *waiter
	closed.Stale = d.Run(e.Run).Inputs
	d.Put(&closed)
}

// eventReason returns the Cause.Reason of an open wait.
func eventReason(w *state.EventWait) string {
	until := ""
	if w.Deadline != 0 {
		until = " until " + formatUTCTime(w.Deadline)
	}
	return fmt.Sprintf("is waiting for the event %q%s: send it with 'coflux events send KEY VALUE'", w.Key, until)
}

// writesStream reports whether an execution has an open stream.
func writesStream(v *state.View, e *state.Execution) bool {
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			return true
		}
	}
	return false
}

// exchangedEvent reports whether e has sent an event, or one of its waits has received one since e
// was created.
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
