package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// ConsumeEvent makes the outcome of a wait final, before the function acts on it (../RULES.md 15).
// ConsumeResponse.Stale reports that the wait was withdrawn first, so the function must ignore the
// outcome.
type ConsumeEvent struct {
	Session, Execution string
	Input              string
}

// ConsumeResponse is the response to ConsumeEvent.
type ConsumeResponse struct {
	// Stale reports that the wait was withdrawn.
	Stale bool `codec:"es,omitempty"`
}

func (r *ConsumeEvent) SessionField() *string { return &r.Session }

func (r *ConsumeEvent) Decide(d *core.Decision) (ConsumeResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return ConsumeResponse{}, err
	}
	in := query.VisibleInput(&d.View, caller.Workspace, r.Input)
	if in == nil || in.Event == nil || in.Response == nil || in.Run != caller.Run {
		return ConsumeResponse{}, core.Refuse(core.CodeNotFound, "%s is not a finished wait for an event in this run",
			r.Input)
	}
	if in.Response.Type == state.ResponseCancelled {
		return ConsumeResponse{Stale: true}, nil
	}
	if !in.Event.Consumed && in.Workspace == caller.Workspace {
		consumed, wait := *in, *in.Event
		wait.Consumed, consumed.Event = true, &wait
		d.Put(&consumed)
	}
	return ConsumeResponse{}, nil
}

// SweepEvents requeues the events that a finished attempt received but did not consume.
func SweepEvents(d *core.Decision, s *state.Sweep, limit int) (used int, done bool) {
	id, _ := state.ParseExecutionID(s.Subject)
	e := d.Execution(id)
	if e == nil {
		return 0, true
	}
	for in := range d.UnconsumedEventWaits(id.StepID(), e.Workspace) {
		if !isStaleWait(d, in, e) {
			break
		}
		if used == limit {
			return used, false
		}
		d.WithdrawWait(in)
		used++
	}
	return used, true
}
