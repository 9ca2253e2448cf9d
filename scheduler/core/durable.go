package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxLosses is the number of consecutive attempts of a durable step that may be lost without any of
// them completing a step.
const MaxLosses = 3

// MaxExcusedLosses is the number of consecutive losses after which every loss counts. A function can
// crash its machine in another thread, after a wait has timed out, or after saving a timestamp.
const MaxExcusedLosses = 30

// lacksLossPolicy reports whether the execution's step specifies no policy for a lost execution.
func (d *Decision) lacksLossPolicy(e *state.Execution) bool {
	step := d.Step(e.ID().StepID())
	mayRepeat := !step.Once && !query.FactsOf(e).Claimed
	return mayRepeat && !step.Durable && step.Retries == nil && !d.Archived(e.Workspace)
}

// resume creates, in the same log entry, the next attempt of a durable step that was lost with its
// node or process. It returns nil if no attempt follows. A resume does not count as a retry and may
// happen any number of times, as long as steps complete in between. After MaxLosses losses without
// progress, the loss becomes an error, to which the retry policy applies.
func (d *Decision) resume(e *state.Execution, result *state.Result) (next *state.Execution, delay int64) {
	stuck := result.Type == state.ResultTimeout && query.HasItemProgress(&d.View, e) // only one item has timed out
	if !result.Lost() && !stuck || d.Archived(e.Workspace) {
		return nil, 0
	}
	step := d.Step(e.ID().StepID())
	if !step.Durable {
		return nil, 0
	}
	losses := 0
	if !d.Progressed(e) && !d.isExcused(e, result) {
		losses = e.Losses + 1
	}
	if losses >= MaxLosses {
		count := fmt.Sprint(losses)
		if d.followsManyLosses(e, anyLoss) {
			count = fmt.Sprint("more than ", MaxExcusedLosses)
		}
		*result = state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal",
			Message: fmt.Sprintf("lost %s times in a row without completing another step; last reason: %s", count, query.LossReason(result)) + d.progressHint(e, result)}}
		return nil, 0
	}
	next = d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.Failures, next.Losses, next.RecurrenceStart = e.Failures, losses, e.RecurrenceStart
	MarkReplay(e, next)
	query.InheritCleanup(e, next)
	next.DeferKey = "" // already started, so a newer call does not supersede it
	result.Retry = next.Attempt
	return next, 0
}

// isExcused reports whether e is unlikely to have caused the loss of its node: it was waiting, or its
// agent has survived, and killed it because the mesh had no leader.
func (d *Decision) isExcused(e *state.Execution, result *state.Result) bool {
	if result.Type != state.ResultAbandoned {
		return false
	}
	if d.wasStoppedAtStartup(e) {
		return true
	}
	hadNoLeader := d.newLeader && e.Lease != state.LeaseEnded
	if calls, questions := query.PendingWaits(&d.View, e); len(calls)+len(questions) == 0 && !hadNoLeader {
		return false
	}
	return !d.followsManyLosses(e, anyLoss)
}

// followsManyLosses reports whether the MaxExcusedLosses attempts before e satisfy a condition, and
// were lost without completing a step.
func (d *Decision) followsManyLosses(e *state.Execution, counts func(*state.Execution) bool) bool {
	for range MaxExcusedLosses {
		if e = query.PredecessorOf(&d.View, e); e == nil || !e.Result.Lost() || !counts(e) || d.Progressed(e) {
			return false
		}
	}
	return true
}

func anyLoss(*state.Execution) bool { return true }

// hasCrashed reports whether a lost execution's process or node has failed, instead of being stopped.
func hasCrashed(e *state.Execution) bool { return e.Result.Error != nil || e.NodeLoss != nil }

// NoteCheckpoints resets the losses of an execution that has written checkpoints, if that is progress.
// changed has the names of those with new values. A batch counts the losses of each item itself.
func (d *Decision) NoteCheckpoints(e *state.Execution, changed []string) {
	if e.Losses > 0 && (slices.ContainsFunc(changed, query.IsProgressCheckpoint) && !d.followsManyLosses(e, hasCrashed) || query.HasItemProgress(&d.View, e)) {
		progressed := *d.Execution(e.ID())
		progressed.Losses = 0
		d.Put(&progressed)
	}
}

// appendToFailure adds text to the error or the reason of a result.
func appendToFailure(r *state.Result, text string) {
	if r.Error == nil {
		r.Reason += text
		return
	}
	r.Error = new(*r.Error)
	r.Error.Message += text
}

// Progressed reports whether a step that e called has completed with a value since e was created,
// a run ahead of it in the queue of a variable has committed, or e has exchanged an event.
func (d *Decision) Progressed(e *state.Execution) bool {
	succeeded := func(id state.ExecutionID) bool {
		last := query.Last(&d.View, id)
		return last != nil && last.Result != nil && last.Result.Type == state.ResultValue && last.CompletedAt >= e.CreatedAt
	}
	for s := range d.Children(e.ID()) {
		if succeeded(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}) {
			return true
		}
	}
	for h := range d.Hits(e.ID()) {
		if id, ok := state.ParseExecutionID(h.Execution); ok && succeeded(id) {
			return true
		}
	}
	return d.queueAdvanced(e) || d.exchangedEvent(e)
}

// MarkReplay marks next as an attempt that replays what e observed, including failures.
func MarkReplay(e, next *state.Execution) {
	next.ReplayFrom = cmp.Or(e.ReplayFrom, e.Attempt)
}

// settleItemProgress handles the recorded items of a batch that ends without another attempt. A
// value contains them, so they are deleted. An error is marked as not retryable, because the caller
// would otherwise retry every item.
func (d *Decision) settleItemProgress(e *state.Execution, result *state.Result) {
	if !query.HasItemProgress(&d.View, e) {
		return
	}
	if result.Type == state.ResultValue {
		for _, c := range slices.Collect(d.Checkpoints(e.ID().StepID(), e.Workspace)) {
			d.Delete(c)
		}
	} else if result.Error != nil {
		final := *result.Error
		final.Retryable = new(false)
		result.Error = &final
	}
}
