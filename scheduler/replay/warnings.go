package replay

import (
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// Warnings yields the differences that remain when the function ends or suspends. returned reports that
// it has returned, and so can no longer replay anything. The driver may handle events between two
// warnings, and the later one reflects them.
func (a *Attempt) Warnings(returned bool) iter.Seq[*Conflict] {
	return func(yield func(*Conflict) bool) {
		for _, find := range []func(returned bool) *Conflict{a.omittedEffect, a.omittedDecision, a.replacedOperation, a.omittedCall} {
			if found := find(returned); found != nil && !yield(found) {
				return
			}
		}
	}
}

// HasDiverged reports whether the attempt has made a call or an operation in place of a recorded one.
// The next attempt would probably do so again.
func (a *Attempt) HasDiverged() bool {
	for range a.Warnings(false) {
		return true
	}
	return len(a.held) > 0
}

func (a *Attempt) omittedEffect(returned bool) *Conflict {
	if n := len(a.changed.unmatched); n > 0 && (returned && a.Change() != calls.NoChange || a.mayHaveDiverged) {
		return &Conflict{Kind: OmitsEffect, Earlier: a.changed.oldest(anyCall), Others: n - 1}
	}
	return nil
}

func (a *Attempt) omittedDecision(returned bool) *Conflict {
	if decided := a.contradicted(true); decided != nil && (returned || a.mayHaveDiverged) {
		return &Conflict{Kind: OmitsDecision, EarlierOperation: decided}
	}
	if asked := a.operations.firstMissing(calls.OperationAsk); asked != nil && returned && a.operations.replacement == nil && len(a.ahead) == 0 {
		return &Conflict{Kind: OmitsDecision, EarlierOperation: asked}
	}
	return nil
}

func (a *Attempt) replacedOperation(bool) *Conflict {
	if o := a.operations.replacement; o != nil {
		return a.replacementBy(o)
	}
	return nil
}

func (a *Attempt) omittedCall(returned bool) *Conflict {
	if step := a.firstUnmatched(a.isOutsideMaps); step != 0 && (returned || a.mayHaveDiverged) {
		return &Conflict{Kind: OmitsCall, Earlier: earlierCall(step, a.unmatched[step])}
	}
	return nil
}

// isOutsideMaps reports whether no map of the target is in progress. The number of a map's calls so far
// depends on timing.
func (a *Attempt) isOutsideMaps(target string) bool { return !slices.Contains(a.ahead, target) }
