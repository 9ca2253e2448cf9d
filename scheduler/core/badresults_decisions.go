package core

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file stops a replay at a bad result, and records how a user continues it. The ID of the rollback
// takes the place of the ID of a difference.

// SkippedRepeats is the Details["skipped"] of a refusal that RepeatSteps overrides.
const SkippedRepeats = "repeats_steps"

// SkippedCalled is the Details["skipped"] of a refusal to retry a run instead of its caller.
const SkippedCalled = "called"

// runAndCallers yields a run and those that have led to it.
func runAndCallers(v *state.View, id string) iter.Seq[*state.Run] {
	return func(yield func(*state.Run) bool) {
		for run := v.Run(id); run != nil && yield(run) && run.Parent != ""; {
			run = v.Run(state.ExtractRunID(run.Parent))
		}
	}
}

// decisionAbout returns what a user has decided about the results of a rollback, for a run or its callers.
func decisionAbout(v *state.View, id, rollback string) (reuses, recomputes bool) {
	for run := range runAndCallers(v, id) {
		for _, decision := range run.RollbackDecisions {
			if decision.Rollback == rollback {
				return !decision.Recompute, decision.Recompute
			}
		}
	}
	return false, false
}

// HasRecomputations reports whether a user has decided to recompute bad results of a run or its callers.
func HasRecomputations(v *state.View, id string) bool {
	for run := range runAndCallers(v, id) {
		if slices.ContainsFunc(run.RollbackDecisions, func(d state.RollbackDecision) bool { return d.Recompute }) {
			return true
		}
	}
	return false
}

func (d *Decision) putRollbackDecision(id string, decision state.RollbackDecision) {
	run := *d.Run(id)
	isReplaced := func(earlier state.RollbackDecision) bool { return earlier.Rollback == decision.Rollback }
	run.RollbackDecisions = append(slices.DeleteFunc(slices.Clone(run.RollbackDecisions), isReplaced), decision)
	d.Put(&run)
}

// ReuseAllBadResults lets a run reuse the results of all rollbacks in a workspace.
func (d *Decision) ReuseAllBadResults(workspace, run string) {
	for deployment := range d.Deployments(workspace) {
		for _, bad := range deployment.BadVersions {
			d.putRollbackDecision(run, state.RollbackDecision{Rollback: bad.Rollback})
		}
	}
}

// IsRollbackID reports whether id identifies a rollback that has left bad versions.
func IsRollbackID(v *state.View, workspace, id string) bool {
	for deployment := range v.Deployments(workspace) {
		if slices.ContainsFunc(deployment.BadVersions, func(bad state.BadVersion) bool { return bad.Rollback == id }) {
			return true
		}
	}
	return false
}

// splitRollbacks returns a copy of r whose Reuse and Accept have no IDs of rollbacks, and the decisions
// that those stand for.
func (r *RerunStep) splitRollbacks(v *state.View) (rest *RerunStep, decisions []state.RollbackDecision) {
	split := func(ids []string, recompute bool) (others []string) {
		for _, id := range ids {
			if IsRollbackID(v, r.Workspace, id) {
				decisions = append(decisions, state.RollbackDecision{Rollback: id, Recompute: recompute})
			} else {
				others = append(others, id)
			}
		}
		return others
	}
	rest = new(*r)
	rest.Reuse = split(r.Reuse, false)
	rest.Accept = split(r.Accept, true)
	return rest, decisions
}

// checkRecomputation refuses to repeat steps without the user's consent.
func (r *RerunStep) checkRecomputation(d *Decision, id state.StepID, decisions []state.RollbackDecision) error {
	for i, decision := range decisions {
		isSame := func(other state.RollbackDecision) bool { return other.Rollback == decision.Rollback }
		if slices.ContainsFunc(decisions[:i], isSame) {
			return Refuse(CodeBadRequest, "%s is listed twice: either reuse or recompute", decision.Rollback)
		}
		if r.RepeatSteps {
			continue
		}
		if !decision.Recompute {
			if id.Number == 1 && repeatsCalls(&d.View, d.Run(id.Run)) {
				return &Error{
					Code:    CodeBadRequest,
					Details: map[string]string{"skipped": SkippedRepeats},
					Message: "it is not durable, so it cannot keep its results, and its successful steps would run again",
					Hint:    "if that is safe, add --repeat-steps",
				}
			}
			continue
		}
		repeated, _ := describeRecomputation(&d.View, d.LatestAttempt(id), decision.Rollback, false)
		return &Error{
			Code:    CodeBadRequest,
			Details: map[string]string{"skipped": SkippedRepeats},
			Message: "recomputing would run these steps again: " + repeated,
			Hint:    "if that is safe, add --repeat-steps",
		}
	}
	return nil
}

// repeatsCalls reports whether a rerun of a workflow would repeat successful calls whatever a user decides.
func repeatsCalls(v *state.View, run *state.Run) bool {
	return !run.Durable && MayHaveEffects(v, run, false)
}

// recordRollbackDecisions stores the decisions of the rerun e, and says who has made them.
func (d *Decision) recordRollbackDecisions(e *state.Execution, decisions []state.RollbackDecision) {
	for _, decision := range decisions {
		d.putRollbackDecision(e.Run, decision)
		verb := "reuses"
		if decision.Recompute {
			verb = "recomputes"
		} else if e.Step == 1 && repeatsCalls(&d.View, d.Run(e.Run)) {
			verb = "starts again, and reuses only the memoized part of"
		}
		const format = "%s %s the results of a version that was rolled back, because %s has chosen that."
		e.Warnings = append(e.Warnings, fmt.Sprintf(format, e.Target, verb, cmp.Or(d.Author(), "a user")))
	}
}

// describeRecomputation lists the functions that a replay of e's step would run again to recompute the
// results of a rollback, and those whose results it would keep. Without counts, similar runs have the
// same texts.
func describeRecomputation(
	v *state.View, e *state.Execution, rollback string, withCounts bool,
) (repeated, kept string) {
	f := newBadResultFinder(v, e)
	f.visitReplay(e.ID().StepID(), map[state.StepID]bool{})
	steps := map[state.StepID]bool{} // whether each is kept
	for _, result := range f.found {
		if result.Version.Rollback != rollback {
			continue
		}
		steps[result.ID().StepID()] = result.Kept
		if !result.Kept && !v.Run(result.Run).Durable {
			for _, effect := range EffectsOf(v, v.Step(result.ID().StepID())) {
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
	repeated = cmp.Or(FormatCounts(counts[false]), "none")
	if run := v.Run(e.Run); !run.Durable {
		repeated = strings.TrimPrefix(repeated+", and all calls that are not memoized", "none, and ")
	} else if !run.Strict {
		repeated += ", and any later call whose arguments change"
	}
	return repeated, FormatCounts(counts[true])
}

// describeBadResult returns the error of a replay that has stopped. StopOf reads the commands.
func describeBadResult(v *state.View, e *state.Execution, result BadResult) string {
	outermost := e
	for {
		caller := ParentOf(v, outermost.ID().StepID())
		if caller == nil || v.Run(caller.Run) == nil {
			break
		}
		outermost = caller
	}
	id := result.Version.Rollback
	repeated, kept := describeRecomputation(v, outermost, id, true)
	lines := []string{
		fmt.Sprintf("%s was stopped before it used a result of version %d of %s, which was rolled back. "+
			"The code of %s (step %s) has changed since.",
			e.Target, result.Version.Number, result.Deployment, result.Target, result.ID().StepID()),
		"Recomputing runs these steps again: " + repeated + ".",
	}
	if kept != "" {
		lines = append(lines, "It keeps these results, to protect calls with once= or restart=False: "+kept+".")
	}
	if HasOwnCheckpoint(v, e) {
		lines = append(lines, "It does not change the checkpoints of "+e.Target+", "+
			"or repeat the calls that they skip. If those matter, submit a new run instead.")
	}
	if repeatsCalls(v, v.Run(e.Run)) {
		lines = append(lines, "It is not durable, so it can only start again.")
	} else {
		lines = append(lines, fmt.Sprintf("To keep the results, run 'coflux runs rerun --reuse %s %s'.", id, e.Run))
	}
	return strings.Join(append(lines,
		fmt.Sprintf("To recompute them, run 'coflux runs rerun --accept %s --repeat-steps %s'.", id, e.Run),
		describeBulkDecision(id),
	), "\n")
}

func describeBulkDecision(rollback string) string {
	return fmt.Sprintf("To decide for all runs that have stopped at this rollback, run "+
		"'coflux failures retry --reuse %s' or 'coflux failures retry --accept %[1]s --repeat-steps'.", rollback)
}

// StopAtBadResult fails an assigned execution with an error that its code cannot catch, and returns the
// message. obstacle is why the result cannot be recomputed, or nil.
func (d *Decision) StopAtBadResult(e *state.Execution, result BadResult, obstacle error) string {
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
		Error:  &state.Error{Type: ErrorNondeterminism, Message: message, Retryable: new(false)},
	})
	if e.Session != "" {
		d.Emit(EventAbort, e.Session, e.ID())
	}
	return message
}

// StopBeforeCall is like StopAtBadResult for an execution whose next call may have arguments from a bad result.
// It returns "" if e may continue.
func (d *Decision) StopBeforeCall(e *state.Execution, isCleanup bool) string {
	if isCleanup || !FactsOf(e).FollowsBadResult || !IsOnEndedVersion(&d.View, e) {
		return d.stopAtCheckpoint(e)
	}
	if result := NewBadInputs(&d.View, nil).FirstBefore(e); result != nil {
		return d.stopAfterRollback(e, describeBadArguments(&d.View, e, result))
	}
	return d.stopAtOwnCalls(e)
}

// StopBeforeReturn is like StopBeforeCall, and reports whether it has stopped e. A task may return, because its
// result is then bad too.
func (d *Decision) StopBeforeReturn(e *state.Execution) bool {
	if e.Step == 1 && IsOnEndedVersion(&d.View, e) {
		return d.stopAtOwnCalls(e) != ""
	}
	return d.stopAtCheckpoint(e) != ""
}

func (d *Decision) stopAtOwnCalls(e *state.Execution) string {
	for _, result := range NewBadInputs(&d.View, nil).resultsOf(e) {
		if !result.Recomputes {
			return d.StopAtBadResult(e, result.BadResult, nil)
		}
	}
	return d.stopAtCheckpoint(e)
}

// AwaitsDecision reports whether a replay of e's step would get a result of a rollback that no user has decided
// to reuse or to recompute.
func AwaitsDecision(v *state.View, e *state.Execution, rollback string) bool {
	f := newBadResultFinder(v, e)
	f.visitReplay(e.ID().StepID(), map[state.StepID]bool{})
	return slices.ContainsFunc(f.found, func(r BadResult) bool {
		return r.Version.Rollback == rollback && !r.Recomputes
	})
}

// stopAtCheckpoint is like StopAtBadResult for a replay that is about to make its first call or to return. Its
// checkpoints may have been computed from bad results whose calls it skips. It returns "" if e may continue.
func (d *Decision) stopAtCheckpoint(e *state.Execution) string {
	if e.Attempt == 1 || !ChecksBadResults(&d.View, e) || hasMadeCall(&d.View, e) || !HasOwnCheckpoint(&d.View, e) {
		return ""
	}
	f := newBadResultFinder(&d.View, e)
	f.visitReplay(e.ID().StepID(), map[state.StepID]bool{})
	if i := slices.IndexFunc(f.found, func(r BadResult) bool { return !r.Recomputes }); i >= 0 {
		return d.StopAtBadResult(e, f.found[i], nil)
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

// HasOwnCheckpoint reports whether the function of e has written a checkpoint.
func HasOwnCheckpoint(v *state.View, e *state.Execution) bool {
	return slices.ContainsFunc(Checkpoints(v, e), func(c CheckpointWrite) bool { return IsProgressCheckpoint(c.Name) })
}

// noticeBadResult acts if e has returned a bad result. It stops the replays that have already reused its call,
// and marks the other callers for StopBeforeCall.
func (d *Decision) noticeBadResult(e *state.Execution) {
	if e.Code == "" || e.Result.Type != state.ResultValue || !MayHaveBadResults(&d.View, e) {
		return
	}
	for _, call := range slices.Collect(Chain(&d.View, e.ID())) {
		d.markReader(ParentOf(&d.View, call.ID().StepID()), call)
		for _, hit := range slices.Collect(d.HitsByExecution(call.ID())) {
			id, _ := state.ParseExecutionID(hit.Parent)
			reader := d.Execution(id)
			if reader == nil || reader.Result != nil || !ChecksBadResults(&d.View, reader) {
				d.markReader(reader, call)
				continue
			}
			results := BadResultsIn(&d.View, call, reader)
			if i := slices.IndexFunc(results, func(r BadResult) bool { return !r.Recomputes || !r.Kept }); i >= 0 {
				d.StopAtBadResult(reader, results[i], nil)
			}
		}
	}
}

func (d *Decision) markReader(reader, call *state.Execution) {
	if reader == nil || reader.Result != nil || FactsOf(reader).FollowsBadResult {
		return
	}
	if IsOnEndedVersion(&d.View, reader) && len(BadResultsIn(&d.View, call, reader)) > 0 {
		d.Put(reader.WithFacts(func(f *state.Facts) { f.FollowsBadResult = true }))
	}
}
