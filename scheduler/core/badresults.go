package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file stops a replay at a bad result, and records how a user continues it. The ID of the rollback
// takes the place of the ID of a difference.

// SkippedRepeats is the Details["skipped"] of a refusal that RepeatSteps overrides.
const SkippedRepeats = "repeats_steps"

// SkippedCalled is the Details["skipped"] of a refusal to retry a run instead of its caller.
const SkippedCalled = "called"

func (d *Decision) PutRollbackDecision(id string, decision state.RollbackDecision) {
	run := *d.Run(id)
	isReplaced := func(earlier state.RollbackDecision) bool { return earlier.Rollback == decision.Rollback }
	run.RollbackDecisions = append(slices.DeleteFunc(slices.Clone(run.RollbackDecisions), isReplaced), decision)
	d.Put(&run)
}

// ReuseAllBadResults lets a run reuse the results of all rollbacks in a workspace.
func (d *Decision) ReuseAllBadResults(workspace, run string) {
	for deployment := range d.Deployments(workspace) {
		for _, bad := range deployment.BadVersions {
			d.PutRollbackDecision(run, state.RollbackDecision{Rollback: bad.Rollback})
		}
	}
}

// RepeatsCalls reports whether a rerun of a workflow would repeat successful calls whatever a user decides.
func RepeatsCalls(v *state.View, run *state.Run) bool {
	return !run.Durable && query.MayHaveEffects(v, run, false)
}

// DescribeRecomputation lists the functions that a replay of e's step would run again to recompute the
// results of a rollback, and those whose results it would keep. Without counts, similar runs have the
// same texts.
func DescribeRecomputation(
	v *state.View, e *state.Execution, rollback string, withCounts bool,
) (repeated, kept string) {
	f := query.NewBadResultFinder(v, e)
	f.VisitReplay(e.ID().StepID(), map[state.StepID]bool{})
	steps := map[state.StepID]bool{} // whether each is kept
	for _, result := range f.Found {
		if result.Version.Rollback != rollback {
			continue
		}
		steps[result.ID().StepID()] = result.Kept
		if !result.Kept && !v.Run(result.Run).Durable {
			for _, effect := range query.EffectsOf(v, v.Step(result.ID().StepID())) {
				steps[effect.ID()] = false
			}
		}
	}
	counts := map[bool]map[string]int{false: {}, true: {}}
	for id, isKept := range steps {
		s := v.Step(id)
		counts[isKept][s.Target] += max(s.Items, 1)
		if !withCounts {
			counts[isKept][s.Target] = 1
		}
	}
	repeated = cmp.Or(query.FormatCounts(counts[false]), "none")
	if run := v.Run(e.Run); !run.Durable {
		repeated = strings.TrimPrefix(repeated+", and all calls that are not memoized", "none, and ")
	} else if !run.Strict {
		repeated += ", and any later call whose arguments change"
	}
	return repeated, query.FormatCounts(counts[true])
}

// describeBadResult returns the error of a replay that has stopped. StopOf reads the commands.
func describeBadResult(v *state.View, e *state.Execution, result query.BadResult) string {
	outermost := e
	for {
		caller := query.ParentOf(v, outermost.ID().StepID())
		if caller == nil || v.Run(caller.Run) == nil {
			break
		}
		outermost = caller
	}
	id := result.Version.Rollback
	repeated, kept := DescribeRecomputation(v, outermost, id, true)
	lines := []string{
		fmt.Sprintf("%s was stopped before it used a result of version %d of %s, which was rolled back. "+
			"The code of %s (step %s) has changed since.",
			e.Target, result.Version.Number, result.Deployment, result.Target, result.ID().StepID()),
		"Recomputing runs these steps again: " + repeated + ".",
	}
	if kept != "" {
		lines = append(lines, "It keeps these results, to protect calls with once= or restart=False: "+kept+".")
	}
	if query.HasOwnCheckpoint(v, e) {
		lines = append(lines, "It does not change the checkpoints of "+e.Target+", "+
			"or repeat the calls that they skip. If those matter, submit a new run instead.")
	}
	if RepeatsCalls(v, v.Run(e.Run)) {
		lines = append(lines, "It is not durable, so it can only start again.")
	} else {
		lines = append(lines, fmt.Sprintf("To keep the results, run 'coflux runs rerun --reuse %s %s'.", id, e.Run))
	}
	return strings.Join(append(lines,
		fmt.Sprintf("To recompute them, run 'coflux runs rerun --accept %s --repeat-steps %s'.", id, e.Run),
		query.DescribeBulkDecision(id),
	), "\n")
}

// StopAtBadResult fails an assigned execution with an error that its code cannot catch, and returns the
// message. obstacle is why the result cannot be recomputed, or nil.
func (d *Decision) StopAtBadResult(e *state.Execution, result query.BadResult, obstacle error) string {
	message := describeBadResult(&d.View, e, result)
	if obstacle != nil {
		message = strings.Replace(message, "\n", "\nIt cannot be recomputed now: "+AsError(obstacle).Message+".\n", 1)
	}
	return d.stopAfterRollback(e, message)
}

func (d *Decision) stopAfterRollback(e *state.Execution, message string) string {
	d.Finish(e, &state.Result{
		Type:   state.ResultError,
		Reason: state.ReasonChangedCode.Text(),
		Error:  &state.Error{Type: query.ErrorNondeterminism, Message: message, Retryable: new(false)},
	})
	if e.Session != "" {
		d.Emit(EventAbort, e.Session, e.ID())
	}
	return message
}

// StopBeforeCall is like StopAtBadResult for an execution whose next call may have arguments from a bad result.
// It returns "" if e may continue.
func (d *Decision) StopBeforeCall(e *state.Execution, isCleanup bool) string {
	if isCleanup || !query.FactsOf(e).FollowsBadResult || !query.IsOnEndedVersion(&d.View, e) {
		return d.StopAtCheckpoint(e)
	}
	if result := query.NewBadInputs(&d.View, nil).FirstBefore(e); result != nil {
		return d.stopAfterRollback(e, query.DescribeBadArguments(&d.View, e, result))
	}
	return d.StopAtOwnCalls(e)
}

func (d *Decision) StopAtOwnCalls(e *state.Execution) string {
	for _, result := range query.NewBadInputs(&d.View, nil).ResultsOf(e) {
		if !result.Recomputes {
			return d.StopAtBadResult(e, result.BadResult, nil)
		}
	}
	return d.StopAtCheckpoint(e)
}

// StopAtCheckpoint is like StopAtBadResult for a replay that is about to make its first call or to return. Its
// checkpoints may have been computed from bad results whose calls it skips. It returns "" if e may continue.
func (d *Decision) StopAtCheckpoint(e *state.Execution) string {
	if e.Attempt == 1 || !query.ChecksBadResults(&d.View, e) || hasMadeCall(&d.View, e) || !query.HasOwnCheckpoint(&d.View, e) {
		return ""
	}
	f := query.NewBadResultFinder(&d.View, e)
	f.VisitReplay(e.ID().StepID(), map[state.StepID]bool{})
	if i := slices.IndexFunc(f.Found, func(r query.BadResult) bool { return !r.Recomputes }); i >= 0 {
		return d.StopAtBadResult(e, f.Found[i], nil)
	}
	return ""
}

func hasMadeCall(v *state.View, e *state.Execution) bool {
	for range v.Children(e.ID()) {
		return true
	}
	for range v.Hits(e.ID()) {
		return true
	}
	return false
}

// StopAtBadArguments fails an unfinished execution whose arguments may come from a bad result. If it is running
// and cannot resume, or has such a result of its own, it is marked instead, so that its next call or attempt
// stops. It reports whether it has changed e.
func (d *Decision) StopAtBadArguments(e *state.Execution, inputs *query.BadInputs) bool {
	if !query.IsOnEndedVersion(&d.View, e) {
		return false
	}
	result := inputs.FirstBefore(e)
	isDurableRoot := e.Step == 1 && d.Step(e.ID().StepID()).Durable
	if result != nil && (!e.HasStarted() || isDurableRoot) {
		d.stopAfterRollback(e, query.DescribeBadArguments(&d.View, e, result))
		return true
	}
	if e.Session == "" || query.FactsOf(e).FollowsBadResult || (result == nil && len(inputs.ResultsOf(e)) == 0) {
		return false
	}
	d.Put(e.WithFacts(func(f *state.Facts) { f.FollowsBadResult = true }))
	return true
}
