package archive

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// retriedStep is the precision of RetriedAttempts.At, in milliseconds.
	retriedStep = 10_000
	// A run lists up to maxRetriedFailures failures with maxRetriedTimes times each. Any others count
	// toward the last.
	maxRetriedFailures, maxRetriedTimes = 20, 200
)

// RetriedAttempts has the attempts in a run that have failed in one way, and were retried automatically.
type RetriedAttempts struct {
	Failure Failure `json:"failure"`
	// At has log times in milliseconds, and Counts the number of attempts that have failed at each.
	At     []int64 `json:"at"`
	Counts []int   `json:"counts"`
}

// FailuresIn returns the retried failures that an execution from state.View.Retried stands for.
func FailuresIn(v *state.View, e *state.Execution) (failed []*state.Execution) {
	if inBatch := query.FailureInBatch(e); inBatch != nil {
		failed = append(failed, inBatch)
	}
	if e.IsRetried() && !query.IsResumed(v, e) {
		failed = append(failed, e)
	}
	return failed
}

// AttemptFailure describes a failed attempt.
func AttemptFailure(v *state.View, e *state.Execution) Failure {
	origin := query.OriginOfAttempt(v, e)
	f := Failure{ErrorKey: query.NewErrorKey(e.Result, origin)}
	if deployment, version := query.ExecutedVersion(v, origin); version != nil {
		f.Deployment, f.Version = deployment.Name, version.Number
	}
	return f
}

func retriedAttempts(v *state.View, run *state.Run) (all []RetriedAttempts) {
	for e := range v.Retried(run.Workspace, run.ID) {
		for _, failed := range FailuresIn(v, e) {
			failure := AttemptFailure(v, failed)
			i := slices.IndexFunc(all, func(r RetriedAttempts) bool { return r.Failure == failure })
			if i < 0 && len(all) < maxRetriedFailures {
				all = append(all, RetriedAttempts{Failure: failure})
			}
			if i < 0 {
				i = len(all) - 1
			}
			all[i].add(failed.CompletedAt - failed.CompletedAt%retriedStep)
		}
	}
	return all
}

func (r *RetriedAttempts) add(at int64) {
	i := slices.Index(r.At, at)
	if i < 0 && len(r.At) < maxRetriedTimes {
		r.At, r.Counts = append(r.At, at), append(r.Counts, 0)
	}
	if i < 0 {
		i = len(r.At) - 1
	}
	r.Counts[i]++
}
