package query

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Origin returns the execution that raised the error of a failed run. Callers that fail with their
// callee's error finish after it.
func Origin(v *state.View, run string) (first *state.Execution) {
	root := latestOutcome(v, run)
	if root == nil {
		return nil
	}
	if root.ReasonCode() == state.ReasonUnknownCall {
		if call := stoppingCall(v, run); call != nil {
			return call
		}
	}
	for e := range v.RunExecutions(run, 0) {
		if e.Result != nil && e.Result.Type == root.Type && e.Result.Reason == root.Reason && sameError(e.Result.Error, root.Error) &&
			(first == nil || e.CompletedAt < first.CompletedAt || e.CompletedAt == first.CompletedAt && e.Step > first.Step) {
			first = e
		}
	}
	return first
}

// stoppingCall returns the last call of a run that may have stopped its callers, or nil. It ignores the
// keys, so that the result stays the same once a user has resolved them.
func stoppingCall(v *state.View, run string) *state.Execution {
	var last, claimed *state.Execution
	for e := range v.RunExecutions(run, 2) {
		hasFailed := e.Result != nil && e.Result.Type != state.ResultValue && e.Result.Retry == 0
		if !hasFailed || !FactsOf(e).StopsCallers {
			continue
		}
		if last == nil || e.CompletedAt > last.CompletedAt {
			last = e
		}
		if FactsOf(e).Claimed && (claimed == nil || e.CompletedAt > claimed.CompletedAt) {
			claimed = e
		}
	}
	if claimed != nil && claimed.Target == last.Target { // a rerun that the key has refused is the same failure
		return claimed
	}
	return last
}

// latestOutcome returns the outcome of the latest finished attempt of a run's workflow in the run's
// own workspace, or nil if there is none.
func latestOutcome(v *state.View, run string) (latest *state.Result) {
	row := v.Run(run)
	for e := range v.Attempts(state.StepID{Run: run, Number: 1}) {
		if row != nil && e.Workspace == row.Workspace && e.Result != nil && e.Result.Retry == 0 {
			latest = cmp.Or(Outcome(v, e.ID()), latest)
		}
	}
	return latest
}

func sameError(a, b *state.Error) bool {
	return a == b || a != nil && b != nil && a.Type == b.Type && a.Message == b.Message
}

// OriginOfAttempt is like Origin for one failed attempt. It reads only the calls of that attempt.
func OriginOfAttempt(v *state.View, e *state.Execution) *state.Execution {
	if e.Result.Error == nil {
		return e
	}
	raisedBy := func(id state.ExecutionID) *state.Execution {
		if id.Run != e.Run || id.Step <= e.Step {
			return nil
		}
		if call := v.LatestAttempt(id.StepID()); call != nil && call.Result != nil && sameError(call.Result.Error, e.Result.Error) {
			return call
		}
		return nil
	}
	for s := range v.Children(e.ID()) {
		if call := raisedBy(state.ExecutionID{Run: s.Run, Step: s.Number}); call != nil {
			return OriginOfAttempt(v, call)
		}
	}
	for h := range v.Hits(e.ID()) {
		id, _ := state.ParseExecutionID(h.Execution)
		if call := raisedBy(id); call != nil {
			return OriginOfAttempt(v, call)
		}
	}
	return e
}
