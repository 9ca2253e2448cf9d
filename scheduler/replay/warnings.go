package replay

import "iter"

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
	if !returned && !a.mayHaveDiverged {
		return nil
	}
	if omitted := a.omittedChangedCall(); omitted.Step != 0 {
		return &Conflict{Kind: OmitsEffect, Earlier: omitted, Others: len(a.changed.unmatched) - 1}
	}
	return nil
}

func (a *Attempt) omittedDecision(returned bool) *Conflict {
	if decided := a.contradicted(true); decided != nil && (returned || a.mayHaveDiverged) {
		return &Conflict{Kind: OmitsDecision, EarlierOperation: decided}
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
	found := a.omission()
	if found == nil {
		return nil
	}
	found.Returned = returned
	isReplaced := found.EarlierOperation != nil && (a.operations.replacement != nil || !returned) // see replacedOperation
	if isReplaced || !returned && !a.mayHaveDiverged {
		return nil
	}
	return found
}
