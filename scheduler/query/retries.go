package query

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// RetriesLeft reports whether the step's retries allow another attempt after a failure of the
// execution.
func RetriesLeft(v *state.View, s *state.Step, e *state.Execution) bool {
	limit := 0
	if s.Retries != nil && s.Retries.Limit == nil {
		return true
	} else if s.Retries != nil {
		limit = *s.Retries.Limit
	}
	return e.Failures < limit+max(FactsOf(e).FreeRetries, EarlierFreeRetries(v, e))
}

// FailuresAfter returns the number of consecutive failures up to and including e, which must
// already have its result.
func FailuresAfter(e *state.Execution) int {
	if e.Result == nil || !e.Result.Type.Failed() {
		return 0
	}
	return e.Failures + 1
}

// EarlierAttempts yields the attempts before e in its workspace, newest first. Attempts in other
// workspaces do not count and do not block e.
func EarlierAttempts(v *state.View, e *state.Execution) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		for earlier := range v.AttemptsBefore(e.ID()) {
			if earlier.Workspace == e.Workspace && !yield(earlier) {
				return
			}
		}
	}
}

// LastAttempt returns the last attempt that follows from e by retry, recurrence or suspension, or e
// itself.
func LastAttempt(v *state.View, e *state.Execution) *state.Execution {
	for e.Result != nil && e.Result.Retry > e.Attempt {
		next := v.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Result.Retry})
		if next == nil {
			break
		}
		e = next
	}
	return e
}

// FirstAttempt returns the earliest of e's predecessors, or e itself if it has none.
func FirstAttempt(v *state.View, e *state.Execution) *state.Execution {
	for prev := PredecessorOf(v, e); prev != nil; prev = PredecessorOf(v, e) {
		e = prev
	}
	return e
}

// PredecessorOf returns the attempt that e follows, or nil if it follows none.
func PredecessorOf(v *state.View, e *state.Execution) *state.Execution {
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.Result != nil && earlier.Result.Retry == e.Attempt {
			return earlier
		}
	}
	return nil
}

const (
	// SuspectLosses is the number of lost nodes at which a call is reported.
	SuspectLosses = 2
	// maxLossHistory is the maximum number of earlier attempts that are searched for lost nodes.
	maxLossHistory = 10
)

// EarlierNodeLosses returns the losses among the failed attempts immediately before e, newest first.
func EarlierNodeLosses(v *state.View, e *state.Execution) (losses []*state.NodeLoss) {
	for earlier := range EarlierAttempts(v, e) {
		if earlier.Result == nil || !earlier.Result.Type.Failed() || e.Attempt-earlier.Attempt > maxLossHistory {
			break
		}
		if earlier.NodeLoss != nil {
			losses = append(losses, earlier.NodeLoss)
		}
	}
	return losses
}

// EarlierFreeRetries returns how many of the consecutive failures before e have used no retry.
func EarlierFreeRetries(v *state.View, e *state.Execution) int {
	if e.Failures == 0 {
		return 0
	}
	for earlier := range EarlierAttempts(v, e) {
		if earlier.Failures < e.Failures {
			return FactsOf(earlier).FreeRetries
		}
	}
	return 0
}
