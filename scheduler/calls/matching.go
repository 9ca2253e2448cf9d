package calls

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// stepCall is a validated SubmitStep, with everything that identifies it.
type stepCall struct {
	*SubmitStep
	caller *state.Execution
	item   *batchItem
	// resolved and requires are the arguments and requirements that a new step would have.
	resolved []state.Value
	requires state.Tags
	// key is "" if the call is not memoized. See aliases.go for alias.
	key, alias query.MatchKey
	// own reports that the key is a durableKey, which only attempts of the calling step share.
	own bool
	// replaces is the number of an earlier step for the call, or 0. undone reports that this step
	// may have undone its work, which must then be done again.
	replaces int
	undone   bool
	// repeats reports that it equals a call that the old code has made in another function.
	repeats bool
	// startedAt is the log time at which an inline call has started, or 0.
	startedAt int64
}

// lookups are the ways in which a call can resolve to an existing execution. The first match wins.
// testdata/matching.txt has an example of each.
var lookups = []func(*core.Decision, *stepCall) *state.Execution{
	// A replay gets what its earlier attempts got, whatever a user has rerun since.
	matchRecorded,
	matchReplayedFailure,
	// A user's rerun or repair counts even if it has failed. A new call would undo it.
	matchFailedRepair,
	// The usual case: an equal call has succeeded, or is in progress.
	matchMemoized,
	// The key of a map's batch includes options that may have changed.
	matchPreviousKey,
	// A task with restart=False that was stopped halfway is not started again.
	matchUnknownOutcome,
	// A call with once= that was refused would run again in a later generation.
	matchRefused,
	// A map item that has left its batch does not repeat the calls that it made there.
	matchCallInBatch,
	// Repeating a call that another step has cancelled would undo that step, which is not repeated.
	matchRevoked,
	// Without a key, only a step that a user has repaired is reused.
	matchRepaired,
	// A call with restart=False that a user has reported as made is reused even by a new caller.
	matchReported,
}

// match returns the execution that a call resolves to, or nil if it needs a new one.
func match(d *core.Decision, c *stepCall) *state.Execution {
	for _, lookup := range lookups {
		if e := lookup(d, c); e != nil {
			return e
		}
	}
	return nil
}

// matchRecorded returns the execution that the caller's history records for the call.
func matchRecorded(d *core.Decision, c *stepCall) *state.Execution {
	id, ok := state.ParseExecutionID(c.Replay.Execution)
	if !ok || id.Run != c.caller.Run {
		return nil
	}
	// A call with same_node=True is made again on another node, because its files remain on the old
	// one.
	if s := d.Step(id.StepID()); s == nil || c.usesCallerFiles() && s.Requires.Canonical() != c.requires.Canonical() {
		return nil
	}
	return d.Execution(id)
}

// matchReplayedFailure returns the failed call of an attempt that the caller resumes.
func matchReplayedFailure(d *core.Decision, c *stepCall) *state.Execution {
	if !c.own || c.caller.ReplayFrom == 0 {
		return nil
	}
	for e := range executionsWithMemoKey(d, c.caller, c.key) {
		if outcome := query.Outcome(&d.View, e.ID()); outcome == nil || outcome.Type == state.ResultValue || d.IsRetriedCleanupCall(e, c.caller) {
			continue
		}
		if first := query.FirstAttempt(&d.View, e); usedByReplayedAttempt(d, first, c.caller) && !wasRerun(&d.View, first.ID().String(), d.Now) {
			return first
		}
	}
	return nil
}

func matchFailedRepair(d *core.Decision, c *stepCall) *state.Execution {
	if c.key == "" {
		return nil
	}
	return handleFor(d, c, failedRepair(d, c.caller, c.key, c.own))
}

func matchMemoized(d *core.Decision, c *stepCall) *state.Execution {
	if c.key == "" {
		return nil
	}
	return handleFor(d, c, findMemoized(d, c, c.key))
}

func matchPreviousKey(d *core.Decision, c *stepCall) *state.Execution {
	if c.key == "" || !c.own {
		return nil
	}
	if key := previousMemoKey(d, c); key != "" {
		return handleFor(d, c, findMemoized(d, c, key))
	}
	return nil
}

// matchRefused returns an earlier execution of a call with once= that its receiver has refused.
func matchRefused(d *core.Decision, c *stepCall) (found *state.Execution) {
	if !c.own || c.key == "" || c.caller.Attempt == 1 {
		return nil
	}
	replaysOther := replaysOtherStep(d, c.caller, c.key)
	anyWithMemoKey(d, c.caller, c.key, func(e *state.Execution) bool {
		latest := d.LatestAttempt(e.ID().StepID())
		if latest.Workspace == c.caller.Workspace && once.IsRefusal(&d.View, latest) && !replaysOther(latest) {
			found = query.FirstAttempt(&d.View, latest)
		}
		return found != nil
	})
	return found
}

// matchRevoked returns a call that another step of the run has cancelled without failing itself, if
// the caller keeps its handled failures. It does not apply if the cancellation is what made the
// caller fail.
func matchRevoked(d *core.Decision, c *stepCall) *state.Execution {
	if !c.own || c.key == "" || c.caller.Attempt == 1 {
		return nil
	}
	for e := range executionsWithMemoKey(d, c.caller, c.key) {
		if wasRevoked(d, e, c.caller) && keepsCancellations(d, c.caller) {
			return query.FirstAttempt(&d.View, e)
		}
	}
	return nil
}

func wasRevoked(d *core.Decision, e, caller *state.Execution) bool {
	by, ok := state.ParseExecutionID(query.FactsOf(e).CancelledBy)
	if !ok || by.Run != caller.Run || by.Step == caller.Step {
		return false
	}
	outcome := query.Outcome(&d.View, by)
	return outcome == nil || outcome.Type == state.ResultValue
}

func keepsCancellations(d *core.Decision, caller *state.Execution) bool {
	first := restartOf(d, caller)
	for prev := range query.EarlierAttempts(&d.View, first) {
		r := prev.Result
		return keepsFailures(first, d.Run(caller.Run).Strict) && r != nil && r.Type != state.ResultSuspended && query.FactsOf(prev).Raised != state.ErrorCancelled
	}
	return false
}

// matchRepaired returns the execution of the repaired step that substitutes for a call that is not
// memoized.
func matchRepaired(d *core.Decision, c *stepCall) *state.Execution {
	if c.key != "" || c.caller.Attempt == 1 {
		return nil
	}
	key := query.RepairedKey(c.Module, c.Target, c.resolved)
	if failed := failedRepair(d, c.caller, key, false); failed != nil {
		return failed
	}
	for e := range d.Memoized(c.caller.Run, c.caller.Workspace, key.String()) {
		if canReuse(d, e, c.caller, false) && substitutes(d, e, c.caller) {
			return e
		}
	}
	return nil
}

// handleFor returns the execution whose ID a call gets if it matches e, which may be nil. A
// caller's own call gets the original ID, so that handles passed on as arguments are equal again.
func handleFor(d *core.Decision, c *stepCall, e *state.Execution) *state.Execution {
	if e == nil || !c.own {
		return e
	}
	return query.FirstAttempt(&d.View, e)
}

// failedThenMemoized returns the two indexes of the executions with a key, each newest first. A
// workflow call counts as memoized even if its run has failed.
func failedThenMemoized(d *core.Decision, run, workspace string, key query.MatchKey) []iter.Seq[*state.Execution] {
	return []iter.Seq[*state.Execution]{d.Failed(run, workspace, key.String()), d.Memoized(run, workspace, key.String())}
}

// failedRepair returns an execution with the memo key that was repaired for this attempt of its
// caller and failed before the caller requested it. The caller gets that failure, just as if it had
// made the request earlier. A new call would run the task a second time, with the old arguments.
// ownCall is as in stepCall.
func failedRepair(d *core.Decision, parent *state.Execution, key query.MatchKey, ownCall bool) *state.Execution {
	if parent.Attempt == 1 {
		return nil
	}
	since, replaysOther := d.ResumedFrom(parent).CreatedAt, replaysOtherStep(d, parent, key)
	for _, newestFirst := range failedThenMemoized(d, parent.Run, parent.Workspace, key) {
		for e := range newestFirst {
			if e.CreatedAt < since {
				break
			}
			if ownCall && replaysOther(e) {
				continue
			}
			if outcome := query.Outcome(&d.View, e.ID()); outcome != nil && outcome.Type != state.ResultValue && repairedSince(d, e, since) && substitutes(d, e, parent) {
				return e
			}
		}
	}
	return nil
}

// repairedSince reports whether a user requested the attempt, or one of its predecessors, at or
// after since.
func repairedSince(d *core.Decision, e *state.Execution, since int64) bool {
	for e != nil && e.Attempt > 1 && e.CreatedAt >= since {
		prev := query.PredecessorOf(&d.View, e)
		if prev == nil || e.Repair != nil {
			return true
		}
		e = prev
	}
	return false
}

// substitutes reports whether e is the current outcome of a call made by an earlier attempt of
// parent. It substitutes for only one call per attempt, so equal calls remain distinct.
func substitutes(d *core.Decision, e, parent *state.Execution) bool {
	step := e.ID().StepID()
	caller := query.ParentOf(&d.View, step)
	if caller == nil || caller.Step != parent.Step || caller.RecurrenceStart != parent.RecurrenceStart || caller.Attempt == parent.Attempt || d.LatestAttempt(step).Attempt != query.LastAttempt(&d.View, e).Attempt {
		return false
	}
	for h := range d.Hits(parent.ID()) {
		if id, _ := state.ParseExecutionID(h.Execution); id.StepID() == step {
			return false
		}
	}
	return true
}
