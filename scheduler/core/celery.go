package core

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A Celery task is a run of a workflow that is registered as one. This file has what its Python side
// (pyexec/sdk/coflux/celery) cannot do from inside an attempt.
const (
	CeleryIDLabel = "celery_id"
	// CeleryStartedCheckpoint holds the number of the latest attempt that has begun to run the task.
	CeleryStartedCheckpoint = "_celery/started"
	// CeleryAwaitingCheckpoint accompanies it if an attempt with StartsUnmarked waits for the commit anyway.
	CeleryAwaitingCheckpoint = "_celery/awaiting"
	// CeleryModule and CeleryCancelled name the workflow that records a cancellation in Celery's
	// result backend.
	CeleryModule, CeleryCancelled = "celery", "record-cancellation"
	// RevocationWindow is how long a revoked task ID is remembered, in milliseconds, as in Celery.
	RevocationWindow = 3 * 60 * 60 * 1000
	// MaxRevokedTasks is the number of IDs in one RevokeTasks, which bounds the size of its entry.
	MaxRevokedTasks = 20
)

// RevokeTasks cancels the Celery tasks with these IDs that have not started. Attempts that are assigned
// within the revocation window are marked as revoked. It is safe to repeat.
type RevokeTasks struct {
	// Session and Execution are set if an execution makes the request, and Workspace otherwise.
	Session, Execution string
	Workspace          string
	IDs                []string
	// Terminate also cancels the tasks that are running.
	Terminate bool
}

func (r *RevokeTasks) SessionField() *string { return &r.Session }

func (r *RevokeTasks) Decide(d *Decision) (Response, error) {
	workspace, reason := r.Workspace, "revoked"
	if r.Session != "" {
		caller, err := d.LiveExecution(r.Session, r.Execution)
		if err != nil {
			return Response{}, err
		}
		workspace, reason = caller.Workspace, "revoked by execution "+r.Execution
	} else if name := d.Author(); name != "" {
		reason += " by " + name
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return Response{}, err
	}
	if len(r.IDs) == 0 || len(r.IDs) > MaxRevokedTasks || slices.Contains(r.IDs, "") {
		return Response{}, Refuse(CodeBadRequest, "pass 1 to %d task IDs that are not empty", MaxRevokedTasks)
	}
	for _, id := range r.IDs {
		if err := CheckLabels(state.Labels{CeleryIDLabel: id}); err != nil {
			return Response{}, err
		}
		d.Put(&state.Request{Kind: state.RequestRevocation, Workspace: workspace, ID: id, ExpiresAt: d.Now + RevocationWindow})
	}
	var revoked []*state.Execution
	for e := range d.Unfinished(workspace) {
		if (r.Terminate || !celeryMayBeRunning(&d.View, e)) && slices.Contains(r.IDs, CeleryID(&d.View, e)) {
			revoked = append(revoked, e)
		}
	}
	for _, e := range revoked {
		d.Cancel(e, reason)
	}
	return Response{}, nil
}

// CeleryID returns the ID of the Celery task that e is an attempt of, or "". The workflows that a
// task calls inherit its labels, but are not the task.
func CeleryID(v *state.View, e *state.Execution) string {
	if e.Step != 1 {
		return ""
	}
	run := v.Run(e.Run)
	if run == nil || run.Parent != "" || run.Labels[CeleryIDLabel] == "" {
		return ""
	}
	if w := v.Workflow(e.Workspace, e.Module, e.Target); e.Job.CeleryQueue == "" && !w.IsCeleryTask() && !hasCeleryMessage(v, e, w) {
		return ""
	}
	return run.Labels[CeleryIDLabel]
}

// hasCeleryMessage recognizes the run of a task that a deploy has since removed or replaced by w.
func hasCeleryMessage(v *state.View, e *state.Execution, w *state.Workflow) bool {
	const messageParts = 3 // args, kwargs and the envelope
	step := v.Step(e.ID().StepID())
	return step != nil && (w == nil || w.RegisteredAt > step.CreatedAt) && len(step.Arguments) == messageParts && v.Run(e.Run).Labels[QueueLabel] != ""
}

// MayStartUnmarked reports whether a session may begin to run a Celery task before the mark in
// CeleryStartedCheckpoint is committed. With acks_late, the task runs again after a lost node either way. A
// rerun may not, because Redelivery ignores its revocations.
func MayStartUnmarked(v *state.View, e *state.Execution, s *state.Session) bool {
	if e.Job.CeleryQueue == "" || !s.AcksLate(e.Class()) {
		return false
	}
	follows, _ := Redelivery(v, e)
	return follows != "rerun"
}

// StartsUnmarked reports whether an attempt is assigned, and MayStartUnmarked was true then.
func StartsUnmarked(e *state.Execution) bool { return e.StartsUnmarked && e.Session != "" }

// celeryMayBeRunning reports whether a cancellation may interrupt the task of an attempt.
func celeryMayBeRunning(v *state.View, e *state.Execution) bool {
	return celeryStarted(v, e) || StartsUnmarked(e)
}

// CancelIfRevoked cancels an attempt that is about to wait for its mark, if RevokeTasks has spared it because
// of StartsUnmarked. It reports whether it did so.
func (d *Decision) CancelIfRevoked(e *state.Execution, writes []CheckpointWrite) bool {
	isAwaiting := func(w CheckpointWrite) bool { return w.Name == CeleryAwaitingCheckpoint }
	if !slices.ContainsFunc(writes, isAwaiting) || celeryStarted(&d.View, e) {
		return false
	}
	_, isRevoked := Redelivery(&d.View, e)
	if isRevoked {
		d.Cancel(e, "revoked")
	}
	return isRevoked
}

// celeryStarted reports whether an attempt has committed the mark that it begins to run its task. Its process
// waits for that commit, except with StartsUnmarked.
func celeryStarted(v *state.View, e *state.Execution) bool {
	return CeleryStartedAttempt(v, e) == e.Attempt
}

// CeleryStartedAttempt returns the latest attempt of e's step that has begun to run its task, or 0.
func CeleryStartedAttempt(v *state.View, e *state.Execution) int {
	for _, c := range Checkpoints(v, e) {
		if c.Name == CeleryStartedCheckpoint {
			attempt, _ := strconv.Atoi(string(c.Value.Data))
			return attempt
		}
	}
	return 0
}

// celeryMayHaveBadEnv reports whether an attempt has not begun to run its Celery task, perhaps because
// a variable broke the import. Such attempts repeat without limit, so a correction must reach them.
func celeryMayHaveBadEnv(v *state.View, e *state.Execution) bool {
	return e.Module == CeleryModule && e.Target == CeleryCancelled || CeleryID(v, e) != "" && !celeryStarted(v, e)
}

// recordCeleryCancellation starts the workflow that updates the result of a cancelled Celery task,
// which may never have had a process. A task that cancels itself has already done so, and one
// that is rerun continues.
func (d *Decision) recordCeleryCancellation(e *state.Execution) {
	if d.purging || e.Result.Type != state.ResultCancelled || e.Result.CancelledBy() == e.ID().String() ||
		e.Result.ReasonCode() == state.ReasonRerun || CeleryID(&d.View, e) == "" || d.Workflow(e.Workspace, CeleryModule, CeleryCancelled) == nil {
		return
	}
	wasRunning := state.Value{Data: strconv.AppendBool(nil, celeryStarted(&d.View, e))}
	submit := &SubmitRun{Workspace: e.Workspace, Module: CeleryModule, Target: CeleryCancelled,
		Arguments: append([]state.Value{wasRunning}, d.Step(e.ID().StepID()).Arguments...)}
	_, _ = submit.Start(d, nil) // it fails only in an archived workspace, which must not prevent the cancellation
}

// Redelivery returns why an attempt of a workflow starts, as in call.Details.Follows, and whether it
// belongs to a revoked Celery task.
func Redelivery(v *state.View, e *state.Execution) (follows string, revoked bool) {
	if e.Step != 1 {
		return "", false
	}
	id, started := CeleryID(v, e), 0
	if e.Attempt > 1 {
		started = CeleryStartedAttempt(v, e)
	}
	// Attempts that have not begun to run the task say nothing about it, however they ended.
	follows = "submission"
	for earlier := e; earlier.Attempt > 1 && (id != "" || started > 0); {
		if earlier = PredecessorOf(v, earlier); earlier == nil || earlier.Result.ReasonCode() == state.ReasonRepaired {
			return "rerun", false // a user has asked for it
		}
		if earlier.Attempt == started {
			if follows = earlier.Result.Type.String(); earlier.Result.Type == state.ResultError && earlier.Result.Lost() {
				follows = "crash"
			}
			break
		}
	}
	return follows, id != "" && v.Request(state.RequestRevocation, e.Workspace, id) != nil
}
