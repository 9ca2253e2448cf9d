package runs

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Cancel is an external request to cancel an execution and all its descendants.
type Cancel struct {
	Workspace, Execution string
	// Force ends workflows without a clean-up, or during it.
	Force bool `codec:",omitempty"`
	// OnlyQueued refuses to cancel an execution that is running or has finished by itself.
	OnlyQueued bool `codec:",omitempty"`
}

// CancelResponse identifies the execution that was cancelled.
type CancelResponse struct {
	ExecutionID string `codec:"e,omitempty"`
}

func (r *Cancel) Decide(d *core.Decision) (CancelResponse, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return CancelResponse{}, err
	}
	id, ok := state.ParseExecutionID(r.Execution)
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return CancelResponse{}, err
	}
	e := d.Execution(id)
	if !ok || e == nil || e.Workspace != r.Workspace {
		return CancelResponse{}, core.Refuse(core.CodeNotFound, "execution %s does not exist in this workspace",
			r.Execution)
	}
	if r.OnlyQueued && query.LastAttempt(&d.View, e).Session != "" {
		return CancelResponse{}, core.Refuse(core.CodeNotQueued, "the run is no longer queued")
	}
	if err := checkNotJoined(d, e); err != nil {
		return CancelResponse{}, err
	}
	d.CancelCall(e, d.CancelReason(), r.Force)
	d.CancelContinuation(e, d.CancelReason(), r.Force)
	return CancelResponse{ExecutionID: r.Execution}, nil
}

// CancelHandles is a running execution's request to cancel executions, with their descendants, and
// inputs in its project. Handles that are unknown in the project or have already ended are skipped.
type CancelHandles struct {
	Session, Execution string
	Handles            []string
}

func (r *CancelHandles) SessionField() *string { return &r.Session }

func (r *CancelHandles) Decide(d *core.Decision) (core.NoResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	for _, h := range r.Handles {
		d.MarkRequested(caller.Workspace, h) // it may have failed already
		if id, _ := state.ParseExecutionID(h); core.HasFailed(&d.View, id) {
			d.Waive(caller.Workspace, h)
		}
		if err := d.RequireUnpacked(caller.Workspace, state.ExtractRunID(h)); err != nil {
			return core.NoResponse{}, err
		}
		if cancelInput(d, caller, h) {
			continue
		}
		if e := query.Visible(&d.View, caller.Workspace, h); e != nil {
			before := query.LastAttempt(&d.View, e)
			d.Cancel(e, state.ReasonCancelledByExecution.Text()+r.Execution)
			if ended := d.Execution(before.ID()); before.Result == nil && ended.Result != nil && d.Run(e.Run).Durable {
				d.Put(ended.WithFacts(func(f *state.Facts) { f.CancelledBy = r.Execution }))
			}
		}
	}
	return core.NoResponse{}, nil
}

// cancelInput cancels an input. It returns false if handle is not an input ID.
func cancelInput(d *core.Decision, caller *state.Execution, handle string) bool {
	if _, ok := state.ParseInputID(handle); !ok {
		return false
	}
	if in := query.VisibleInput(&d.View, caller.Workspace, handle); in != nil && in.Event != nil {
		if in.Run == caller.Run && in.Workspace == caller.Workspace {
			d.WithdrawWait(in)
		}
	} else if in != nil && in.Response == nil {
		d.EndInput(in, &state.Response{Type: state.ResponseCancelled})
	}
	return true
}
