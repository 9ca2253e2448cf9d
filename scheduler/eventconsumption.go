package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ConsumeEvent makes the outcome of a wait final, before the function acts on it (RULES.md 15).
// Response.Stale reports that the wait was withdrawn first, so the function must ignore the
// outcome.
type ConsumeEvent struct {
	Session, Execution string
	Input              string
}

func (r *ConsumeEvent) session() *string { return &r.Session }

func (r *ConsumeEvent) decide(d *decision) (Response, error) {
	caller, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	in := VisibleInput(&d.View, caller.Workspace, r.Input)
	if in == nil || in.Event == nil || in.Response == nil || in.Run != caller.Run {
		return Response{}, refuse(CodeNotFound, "%s is not a finished wait for an event in this run", r.Input)
	}
	if in.Response.Type == state.ResponseCancelled {
		return Response{Stale: true}, nil
	}
	if !in.Event.Consumed && in.Workspace == caller.Workspace {
		consumed, wait := *in, *in.Event
		wait.Consumed, consumed.Event = true, &wait
		d.Put(&consumed)
	}
	return Response{}, nil
}

// withdrawWait ends a wait whose outcome its step will not consume. If the wait has received an
// event, the event is delivered to the next wait or requeued at its original position.
func (d *decision) withdrawWait(in *state.Input) {
	r := in.Response
	if r != nil && !in.HasUnconsumedEvent() {
		return
	}
	withdrawn, wait := *in, *in.Event
	wait.Number, wait.SentAt, wait.Sender = 0, 0, ""
	withdrawn.Event = &wait
	d.endInput(&withdrawn, &state.Response{Type: state.ResponseCancelled})
	if w := d.Workspace(in.Workspace); r != nil && w != nil && w.Live() {
		d.offerEvent(&state.Event{Workspace: in.Workspace, Key: wait.Key, Number: in.Event.Number, Value: *r.Value,
			CreatedAt: in.Event.SentAt, CreatedBy: r.CreatedBy, Sender: in.Event.Sender})
	}
}

// closeEventWaits withdraws the waits of a step whose attempt has ended, unless the next attempt
// resumes them. Waits with an unconsumed event are left to a sweep, because their values may not
// fit in one log entry.
func (d *decision) closeEventWaits(e, next *state.Execution) {
	step := e.ID().StepID()
	waiter := d.EventWaiter(step, e.Workspace)
	if waiter == nil || next != nil && next.ReplayFrom > 0 {
		return
	}
	for _, in := range slices.Collect(d.EventWaitsByStep(step, e.Workspace)) {
		d.withdrawWait(in)
	}
	closed := *waiter
	closed.Stale = d.Run(e.Run).Inputs
	d.Put(&closed)
	for range d.UnconsumedEventWaits(step, e.Workspace) {
		d.Put(&state.Sweep{ID: "events " + e.ID().String(), Kind: state.SweepEvents, Subject: e.ID().String()})
		return
	}
}

// sweepEvents requeues the events that a finished attempt received but did not consume.
func (d *decision) sweepEvents(s *state.Sweep, limit int) (used int, done bool) {
	id, _ := state.ParseExecutionID(s.Subject)
	e := d.Execution(id)
	if e == nil {
		return 0, true
	}
	for in := range d.UnconsumedEventWaits(id.StepID(), e.Workspace) {
		if !d.isStaleWait(in, e) {
			break
		}
		if used == limit {
			return used, false
		}
		d.withdrawWait(in)
		used++
	}
	return used, true
}
