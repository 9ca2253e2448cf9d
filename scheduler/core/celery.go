package core

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CancelIfRevoked cancels an attempt that is about to wait for its mark, if RevokeTasks has spared it because
// of StartsUnmarked. It reports whether it did so.
func (d *Decision) CancelIfRevoked(e *state.Execution, writes []query.CheckpointWrite) bool {
	isAwaiting := func(w query.CheckpointWrite) bool { return w.Name == query.CeleryAwaitingCheckpoint }
	if !slices.ContainsFunc(writes, isAwaiting) || CeleryStarted(&d.View, e) {
		return false
	}
	_, isRevoked := query.Redelivery(&d.View, e)
	if isRevoked {
		d.Cancel(e, "revoked")
	}
	return isRevoked
}

// CeleryStarted reports whether an attempt has committed the mark that it begins to run its task. Its process
// waits for that commit, except with StartsUnmarked.
func CeleryStarted(v *state.View, e *state.Execution) bool {
	return query.CeleryStartedAttempt(v, e) == e.Attempt
}

// celeryMayHaveBadEnv reports whether an attempt has not begun to run its Celery task, perhaps because
// a variable broke the import. Such attempts repeat without limit, so a correction must reach them.
func celeryMayHaveBadEnv(v *state.View, e *state.Execution) bool {
	return e.Module == query.CeleryModule && e.Target == query.CeleryCancelled || query.CeleryID(v, e) != "" && !CeleryStarted(v, e)
}

// recordCeleryCancellation starts the workflow that updates the result of a cancelled Celery task,
// which may never have had a process. A task that cancels itself has already done so, and one
// that is rerun continues.
func (d *Decision) recordCeleryCancellation(e *state.Execution) {
	if d.purging || e.Result.Type != state.ResultCancelled || e.Result.CancelledBy() == e.ID().String() ||
		e.Result.ReasonCode() == state.ReasonRerun || query.CeleryID(&d.View, e) == "" || d.Workflow(e.Workspace, query.CeleryModule, query.CeleryCancelled) == nil {
		return
	}
	wasRunning := state.Value{Data: strconv.AppendBool(nil, CeleryStarted(&d.View, e))}
	submit := &SubmitRun{Workspace: e.Workspace, Module: query.CeleryModule, Target: query.CeleryCancelled,
		Arguments: append([]state.Value{wasRunning}, d.Step(e.ID().StepID()).Arguments...)}
	_, _ = submit.Start(d, nil) // it fails only in an archived workspace, which must not prevent the cancellation
}

// joinCeleryQueue gives a new attempt of a Celery task its place in its queue.
func (d *Decision) joinCeleryQueue(e *state.Execution) {
	if e.Job.CeleryQueue = query.CeleryQueue(&d.View, e); e.Job.CeleryQueue != "" {
		e.Order = d.position // a sender may send several tasks in one millisecond
	}
}

// keepPlaceInQueue passes the limit of a Celery queue to the attempt that follows an interrupted or
// undelivered one, so that no later task overtakes it. A retry that the task has asked for queues again.
func (d *Decision) keepPlaceInQueue(e, next *state.Execution, result *state.Result) {
	hold := d.Hold(e)
	if hold == nil || result.Type == state.ResultSuspended || !result.Lost() && result.Type != state.ResultTimeout && CeleryStarted(&d.View, e) {
		return
	}
	for _, name := range d.concurrencyLimits(e, hold.Limits()) {
		if updated := *d.Execution(next.ID()); query.IsQueueLimit(name) && updated.Result == nil {
			updated.KeptLimits = []string{name}
			d.Put(&updated)
		}
	}
}

// PurgeCeleryTask cancels a task. Unless it has run before, its result stays PENDING as in Celery,
// because recording each cancellation would replace a backlog with as many urgent runs.
func (d *Decision) PurgeCeleryTask(e *state.Execution, reason string) {
	d.purging = query.CeleryStartedAttempt(&d.View, e) == 0
	defer func() { d.purging = false }()
	d.Cancel(e, reason)
}
