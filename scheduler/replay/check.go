package replay

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// IsHolding reports whether a call or an operation is held.
func (a *Attempt) IsHolding() bool { return len(a.held)+len(a.operations.waiting) > 0 }

// IsComplete reports whether the whole history has been replayed, and nothing is held.
func (a *Attempt) IsComplete() bool {
	ops := &a.operations
	unmatchedCalls := len(a.owed.unmatched) + len(a.changed.unmatched)
	return unmatchedCalls+len(ops.missing)+len(ops.changed)+len(ops.decided) == 0 && !a.IsHolding()
}

// Comparison is how an attempt that has ended compares with its history, whether or not it is strict.
// See "Checking a run" in DESIGN.md.
type Comparison struct {
	// Repeating is the first new call that may repeat an earlier call of the function, or nil. If it is
	// set, Other and Omitted are not.
	Repeating *Call
	// Step is that earlier call. Without Repeating, it is one that was not made again, or 0.
	Step int
	// Other is the first conflict with a decision or a nested call, or nil.
	Other *Conflict
	// Omitted is an operation that was not made again, or nil.
	Omitted *calls.Operation
}

// Compare compares the held calls, and the new calls that the leader has started, with the history.
func (a *Attempt) Compare(started []*calls.SubmitStep) Comparison {
	ops := &a.operations
	firstOwed := ops.firstOwed(hasGenerator(a.ahead, a.sized) || len(a.mapped) > 0)
	result := Comparison{
		Step:    cmp.Or(a.owed.unmatched.oldest(a.isReached).Step, a.changed.unmatched.oldest(a.isReached).Step),
		Omitted: cmp.Or(firstOwed, ops.oldest(ops.changed, ""), a.contradicted(true)),
	}
	newCalls := slices.Clone(a.held)
	for _, r := range started {
		newCalls = append(newCalls, &Call{SubmitStep: r, CallHints: CallHints{Ahead: a.ahead, Sized: a.sized}, mapsBefore: len(a.owed.startedTargets)})
	}
	for _, c := range newCalls {
		step := a.owedBefore(c).Step
		if found := a.conflictOf(c); found != nil && found.Kind == RepeatsCall {
			step = cmp.Or(step, found.Earlier.Step)
		} else {
			result.Other = cmp.Or(result.Other, found)
		}
		if step != 0 && a.expects(c) {
			return Comparison{Repeating: c, Step: step}
		}
	}
	return result
}
