package scheduler

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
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
	key, alias matchKey
	// own reports that the key is a durableKey, which only attempts of the calling step share.
	own bool
	// replaces is the number of an earlier step for the call, or 0. undone reports that this step
	// may have undone its work, which must then be done again.
	replaces int
	undone   bool
	// repeats reports that it equals a call that the old code has made in another function.
	repeats bool
}

// lookups are the ways in which a call can resolve to an existing execution. The first match wins.
// testdata/matching.txt has an example of each.
var lookups = []func(*decision, *stepCall) *state.Execution{
	// A replay gets what its earlier attempts got, whatever a user has rerun since.
	(*decision).matchRecorded,
	(*decision).matchReplayedFailure,
	// A user's rerun or repair counts even if it has failed. A new call would undo it.
	(*decision).matchFailedRepair,
	// The usual case: an equal call has succeeded, or is in progress.
	(*decision).matchMemoized,
	// The key of a map's batch includes options that may have changed.
	(*decision).matchPreviousKey,
	// A task with restart=False that was stopped halfway is not started again.
	(*decision).matchUnknownOutcome,
	// A map item that has left its batch does not repeat the calls that it made there.
	(*decision).matchCallInBatch,
	// Repeating a call that another step has cancelled would undo that step, which is not repeated.
	(*decision).matchRevoked,
	// Without a key, only a step that a user has repaired is reused.
	(*decision).matchRepaired,
}

// match returns the execution that a call resolves to, or nil if it needs a new one.
func (d *decision) match(c *stepCall) *state.Execution {
	for _, lookup := range lookups {
		if e := lookup(d, c); e != nil {
			return e
		}
	}
	return nil
}

// matchRecorded returns the execution that the caller's history records for the call.
func (d *decision) matchRecorded(c *stepCall) *state.Execution {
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
func (d *decision) matchReplayedFailure(c *stepCall) *state.Execution {
	if !c.own || c.caller.ReplayFrom == 0 {
		return nil
	}
	for e := range d.executionsWithMemoKey(c.caller, c.key) {
		if outcome := Outcome(&d.View, e.ID()); outcome == nil || outcome.Type == state.ResultValue || d.isRetriedCleanupCall(e, c.caller) {
			continue
		}
		if first := firstAttempt(&d.View, e); d.usedByReplayedAttempt(first, c.caller) && !wasRerun(&d.View, first.ID().String(), d.now) {
			return first
		}
	}
	return nil
}

func (d *decision) matchFailedRepair(c *stepCall) *state.Execution {
	if c.key == "" {
		return nil
	}
	return d.handleFor(c, d.failedRepair(c.caller, c.key, c.own))
}

func (d *decision) matchMemoized(c *stepCall) *state.Execution {
	if c.key == "" {
		return nil
	}
	return d.handleFor(c, d.findMemoized(c, c.key))
}

func (d *decision) matchPreviousKey(c *stepCall) *state.Execution {
	if c.key == "" || !c.own {
		return nil
	}
	if key := d.previousMemoKey(c); key != "" {
		return d.handleFor(c, d.findMemoized(c, key))
	}
	return nil
}

// matchRevoked returns a call that another step of the run has cancelled without failing itself, if
// the caller keeps its handled failures. It does not apply if the cancellation is what made the
// caller fail.
func (d *decision) matchRevoked(c *stepCall) *state.Execution {
	if !c.own || c.key == "" || c.caller.Attempt == 1 {
		return nil
	}
	for e := range d.executionsWithMemoKey(c.caller, c.key) {
		if d.wasRevoked(e, c.caller) && d.keepsCancellations(c.caller) {
			return firstAttempt(&d.View, e)
		}
	}
	return nil
}

func (d *decision) wasRevoked(e, caller *state.Execution) bool {
	by, ok := state.ParseExecutionID(factsOf(e).CancelledBy)
	if !ok || by.Run != caller.Run || by.Step == caller.Step {
		return false
	}
	outcome := Outcome(&d.View, by)
	return outcome == nil || outcome.Type == state.ResultValue
}

func (d *decision) keepsCancellations(caller *state.Execution) bool {
	first := d.restartOf(caller)
	for prev := range earlierAttempts(&d.View, first) {
		r := prev.Result
		return keepsFailures(first, d.Run(caller.Run).Strict) && r != nil && r.Type != state.ResultSuspended && factsOf(prev).Raised != state.ErrorCancelled
	}
	return false
}

// matchRepaired returns the execution of the repaired step that substitutes for a call that is not
// memoized.
func (d *decision) matchRepaired(c *stepCall) *state.Execution {
	if c.key != "" || c.caller.Attempt == 1 {
		return nil
	}
	key := repairedKey(c.Module, c.Target, c.resolved)
	if failed := d.failedRepair(c.caller, key, false); failed != nil {
		return failed
	}
	for e := range d.Memoized(c.caller.Run, c.caller.Workspace, key.String()) {
		if d.canReuse(e, c.caller, false) && d.substitutes(e, c.caller) {
			return e
		}
	}
	return nil
}

// handleFor returns the execution whose ID a call gets if it matches e, which may be nil. A
// caller's own call gets the original ID, so that handles passed on as arguments are equal again.
func (d *decision) handleFor(c *stepCall, e *state.Execution) *state.Execution {
	if e == nil || !c.own {
		return e
	}
	return firstAttempt(&d.View, e)
}

// failedThenMemoized returns the two indexes of the executions with a key, each newest first. A
// workflow call counts as memoized even if its run has failed.
func (d *decision) failedThenMemoized(run, workspace string, key matchKey) []iter.Seq[*state.Execution] {
	return []iter.Seq[*state.Execution]{d.Failed(run, workspace, key.String()), d.Memoized(run, workspace, key.String())}
}
