package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// MoveRun continues an unfinished durable run on the current code. Unlike a rerun, it cancels
// nothing: the workflow is replayed as after a drain, so its calls in progress, questions, waits and
// deadlines remain. It is idempotent.
type MoveRun struct {
	Workspace, Run string
}

func (r *MoveRun) decide(d *decision) (Response, error) {
	if err := d.requireUnpacked(r.Workspace, r.Run); err != nil {
		return Response{}, err
	}
	e := d.LatestAttempt(state.StepID{Run: r.Run, Number: 1})
	switch {
	case e == nil || e.Workspace != r.Workspace:
		return Response{}, refuse(CodeNotFound, "run %s does not exist in this workspace", r.Run)
	case e.Result != nil && e.Result.Type == state.ResultCached && Outcome(&d.View, e.ID()) == nil:
		first := state.ExtractRunID(e.Result.Link)
		return Response{}, &Error{Code: CodeBadRequest, Message: "run " + r.Run + " runs no code, and only waits for the outcome of run " + first, Hint: "move that one"}
	case e.Result != nil:
		return Response{}, &Error{Code: CodeBadRequest, Message: "run " + r.Run + " has finished", Hint: "'coflux runs rerun' resumes it with the current code"}
	case d.isBeingCancelled(e) || e.CleaningUp():
		return Response{}, refuse(CodeCancelled, "run %s is being cancelled", r.Run)
	case d.runsCurrentCode(e):
		return Response{RunID: r.Run, ExecutionID: e.ID().String()}, nil
	}
	e, err := d.interrupt(e)
	if err != nil {
		return Response{}, err
	}
	moved := *e
	d.useCurrentCode(&moved)
	moved.CreatedBy = d.creator()
	if err := d.checkSentPackages(moved.Workspace, moved.Code); err != nil {
		return Response{}, err
	}
	if moved.ReplayFrom > 0 { // replay it now, so that the new code declares its cleanup option
		moved.Due, moved.ExecuteAfter, moved.Wait = true, 0, state.WaitNone
	}
	d.Put(&moved)
	d.onDue(moved.ID())
	return Response{RunID: r.Run, ExecutionID: moved.ID().String()}, nil
}

// requireDurable returns an error unless the root e can be replayed.
func (d *decision) requireDurable(e *state.Execution) error {
	if d.Step(e.ID().StepID()).Durable {
		return nil
	}
	return &Error{Code: CodeNotDurable, Message: "run " + e.Run + " is not durable, so it cannot be replayed", Hint: "give its workflow durable=True; that applies to new runs"}
}

// CodeNotDurable is the error code for a request that applies only to durable runs.
const CodeNotDurable = "not_durable"

// runsCurrentCode reports whether a new attempt would get the same code as e.
func (d *decision) runsCurrentCode(e *state.Execution) bool {
	current := *e
	if d.useCurrentCode(&current); current.Code != e.Code || current.EnvRevision != e.EnvRevision {
		return false
	}
	session := d.Session(e.Session)
	return e.Files == "" || session != nil && session.FilesDigest(e.Class()) == e.Files
}

// interrupt returns the queued attempt that continues an unfinished root, which it suspends if it is
// running.
func (d *decision) interrupt(e *state.Execution) (*state.Execution, error) {
	if err := d.requireDurable(e); err != nil || e.Session == "" {
		return e, err
	}
	if hasOpenedStream(&d.View, e) {
		return nil, refuse(CodeBadRequest, "the workflow of run %s has opened a stream, so it cannot be replayed", e.Run)
	}
	if _, err := (&Suspend{Session: e.Session, Execution: e.ID().String(), Replays: true}).decide(d); err != nil {
		return nil, err
	}
	return d.LatestAttempt(e.ID().StepID()), nil
}
