package core

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Last returns the execution that a wait for id currently resolves to: the execution itself, or the
// last one reached from it through retries and links. It returns nil if there is no such execution.
//
// The walk terminates because a link or retry leads to an execution that had either no result or a
// value when the link or retry was made.
func Last(v *state.View, id state.ExecutionID) *state.Execution {
	e := v.Execution(id)
	for e != nil {
		if e = LastAttempt(v, e); e.Result == nil || e.Result.Link == "" {
			return e
		}
		next, _ := state.ParseExecutionID(e.Result.Link)
		target := v.Execution(next)
		if target == nil && e.Result.Value != nil {
			return withLinkedValue(e)
		}
		if target == nil && IsDeleted(v, next.Run) {
			return withDeletedLink(e)
		}
		e = target
	}
	return nil
}

// withLinkedValue returns a copy of e whose result is the value of the packed execution that it
// links to.
func withLinkedValue(e *state.Execution) *state.Execution {
	resolved := *e
	resolved.Result = &state.Result{Type: state.ResultValue, Value: e.Result.Value}
	return &resolved
}

// Outcome returns the final result that a waiter of the execution sees, or nil if there is none
// yet.
func Outcome(v *state.View, id state.ExecutionID) *state.Result {
	if e := Last(v, id); e != nil {
		return e.Result
	}
	return nil
}

// Chain yields the execution and then, walking backward, all executions that lead to it through
// retries and links. They share its outcome.
func Chain(v *state.View, id state.ExecutionID) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		stack := []*state.Execution{v.Execution(id)}
		for len(stack) > 0 {
			e := stack[len(stack)-1]
			stack = stack[:len(stack)-1]
			if e == nil {
				continue
			}
			if !yield(e) {
				return
			}
			for linked := range v.Linked(e.ID()) {
				stack = append(stack, linked)
			}
			stack = append(stack, PredecessorOf(v, e))
		}
	}
}
