package query

import (
	"fmt"
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// runAndCallers yields a run and those that have led to it.
func runAndCallers(v *state.View, id string) iter.Seq[*state.Run] {
	return func(yield func(*state.Run) bool) {
		for run := v.Run(id); run != nil && yield(run) && run.Parent != ""; {
			run = v.Run(state.ExtractRunID(run.Parent))
		}
	}
}

// DecisionAbout returns what a user has decided about the results of a rollback, for a run or its callers.
func DecisionAbout(v *state.View, id, rollback string) (reuses, recomputes bool) {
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

// IsRollbackID reports whether id identifies a rollback that has left bad versions.
func IsRollbackID(v *state.View, workspace, id string) bool {
	for deployment := range v.Deployments(workspace) {
		if slices.ContainsFunc(deployment.BadVersions, func(bad state.BadVersion) bool { return bad.Rollback == id }) {
			return true
		}
	}
	return false
}

func DescribeBulkDecision(rollback string) string {
	return fmt.Sprintf("To decide for all runs that have stopped at this rollback, run "+
		"'coflux failures retry --reuse %s' or 'coflux failures retry --accept %[1]s --repeat-steps'.", rollback)
}

// AwaitsDecision reports whether a replay of e's step would get a result of a rollback that no user has decided
// to reuse or to recompute.
func AwaitsDecision(v *state.View, e *state.Execution, rollback string) bool {
	f := NewBadResultFinder(v, e)
	f.VisitReplay(e.ID().StepID(), map[state.StepID]bool{})
	return slices.ContainsFunc(f.Found, func(r BadResult) bool {
		return r.Version.Rollback == rollback && !r.Recomputes
	})
}

// HasOwnCheckpoint reports whether the function of e has written a checkpoint.
func HasOwnCheckpoint(v *state.View, e *state.Execution) bool {
	return slices.ContainsFunc(Checkpoints(v, e), func(c CheckpointWrite) bool { return IsProgressCheckpoint(c.Name) })
}
