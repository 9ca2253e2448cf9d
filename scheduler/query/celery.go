package query

import (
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
