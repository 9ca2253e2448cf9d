package backlog

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MoveRun continues an unfinished durable run on the current code. Unlike a rerun, it cancels
// nothing: the workflow is replayed as after a drain, so its calls in progress, questions, waits and
// deadlines remain. It is idempotent.
type MoveRun struct {
	Workspace, Run string
	// Comparisons let the retries of its tasks move too. They are stored, so each is needed only once.
	Comparisons []Comparison `codec:",omitempty"`
}

// MoveResponse identifies the attempt with which a moved run continues.
type MoveResponse struct {
	RunID       string `codec:"r,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
	// Repeated reports that MoveQueuedRun has found nothing to move.
	Repeated bool `codec:"wr,omitempty"`
}

func (r *MoveRun) Decide(d *core.Decision) (MoveResponse, error) {
	resp, err := r.moveWorkflow(d)
	if err != nil {
		return resp, err
	}
	for _, c := range r.Comparisons {
		if d.CodeMove(r.Workspace, c.From, c.To) == nil {
			d.Put(c.row(r.Workspace))
		}
	}
	r.moveRetries(d)
	return resp, nil
}

// moveRetries moves the tasks that are between attempts, or leaves them to a sweep if there are many.
func (r *MoveRun) moveRetries(d *core.Decision) {
	const maxMoved = 100
	m, moved := NewMover(&d.View), 0
	for e := range d.Retrying(r.Workspace, r.Run) {
		if m.moveStep(d, e) {
			moved++
		}
		if moved == maxMoved {
			deployment, _ := d.DeploymentByCode(r.Workspace, e.Code)
			d.Put(newMoveSweep(d, deployment, nil))
			return
		}
	}
}

func (r *MoveRun) moveWorkflow(d *core.Decision) (MoveResponse, error) {
	if err := d.RequireUnpacked(r.Workspace, r.Run); err != nil {
		return MoveResponse{}, err
	}
	e := d.LatestAttempt(state.StepID{Run: r.Run, Number: 1})
	switch {
	case e == nil || e.Workspace != r.Workspace:
		return MoveResponse{}, core.Refuse(core.CodeNotFound, "run %s does not exist in this workspace", r.Run)
	case e.Result != nil && e.Result.Type == state.ResultCached && query.Outcome(&d.View, e.ID()) == nil:
		first := state.ExtractRunID(e.Result.Link)
		return MoveResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "run " + r.Run + " runs no code, and only waits for the outcome of run " + first,
			Hint:    "move that one"}
	case e.Result != nil:
		return MoveResponse{}, &core.Error{Code: core.CodeBadRequest, Message: "run " + r.Run + " has finished",
			Hint: "'coflux runs rerun' resumes it with the current code"}
	case d.IsBeingCancelled(e) || e.CleaningUp():
		return MoveResponse{}, core.Refuse(core.CodeCancelled, "run %s is being cancelled", r.Run)
	case runsCurrentCode(d, e):
		return MoveResponse{RunID: r.Run, ExecutionID: e.ID().String()}, nil
	}
	if err := d.CheckArguments(d.Step(e.ID().StepID()), e, r.Workspace); err != nil {
		return MoveResponse{}, err
	}
	e, err := Interrupt(d, e)
	if err != nil {
		return MoveResponse{}, err
	}
	moved := *e
	useCurrentCode(d, &moved)
	moved.CreatedBy, moved.Job.Pinned = d.Creator(), false
	if err := d.CheckSentPackages(moved.Workspace, moved.Code); err != nil {
		return MoveResponse{}, err
	}
	if moved.ReplayFrom > 0 { // replay it now, so that the new code declares its cleanup option
		moved.Due, moved.ExecuteAfter, moved.Wait = true, 0, state.WaitNone
	}
	d.Put(&moved)
	d.OnDue(moved.ID())
	return MoveResponse{RunID: r.Run, ExecutionID: moved.ID().String()}, nil
}

// RequireDurable returns an error unless the root e can be replayed.
func RequireDurable(d *core.Decision, e *state.Execution) error {
	if d.Step(e.ID().StepID()).Durable {
		return nil
	}
	return &core.Error{Code: CodeNotDurable, Message: "run " + e.Run + " is not durable, so it cannot be replayed", Hint: "give its workflow durable=True; that applies to new runs"}
}

// CodeNotDurable is the error code for a request that applies only to durable runs.
const CodeNotDurable = "not_durable"

// runsCurrentCode reports whether a new attempt would get the same code as e.
func runsCurrentCode(d *core.Decision, e *state.Execution) bool {
	current := *e
	if d.UseCurrentCode(&current); current.Code != e.Code || current.EnvRevision != e.EnvRevision {
		return false
	}
	session := d.Session(e.Session)
	return e.Files == "" || session != nil && session.FilesDigest(e.Class()) == e.Files
}

// Interrupt returns the queued attempt that continues an unfinished root, which it suspends if it is
// running.
func Interrupt(d *core.Decision, e *state.Execution) (*state.Execution, error) {
	if err := RequireDurable(d, e); err != nil || e.Session == "" {
		return e, err
	}
	if query.HasOpenedStream(&d.View, e) {
		return nil, core.Refuse(core.CodeBadRequest, "the workflow of run %s has opened a stream, so it cannot be replayed", e.Run)
	}
	if _, err := (&executions.Suspend{Session: e.Session, Execution: e.ID().String(), Replays: true}).Decide(d); err != nil {
		return nil, err
	}
	return d.LatestAttempt(e.ID().StepID()), nil
}
