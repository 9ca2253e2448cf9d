package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// Origin returns the execution that raised the error of a failed run. Callers that fail with their
// callee's error finish after it.
func Origin(v *state.View, run string) (first *state.Execution) {
	root := Outcome(v, state.ExecutionID{Run: run, Step: 1, Attempt: 1})
	if root == nil {
		return nil
	}
	for e := range v.RunExecutions(run, 0) {
		if e.Result != nil && e.Result.Type == root.Type && e.Result.Reason == root.Reason && sameError(e.Result.Error, root.Error) &&
			(first == nil || e.CompletedAt < first.CompletedAt || e.CompletedAt == first.CompletedAt && e.Step > first.Step) {
			first = e
		}
	}
	return first
}

func sameError(a, b *state.Error) bool {
	return a == b || a != nil && b != nil && a.Type == b.Type && a.Message == b.Message
}
