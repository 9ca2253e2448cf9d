package replay

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// The rule: a strict function starts nothing new, and does not return, until it has made all its
// recorded calls, questions and waits again.

// owesBefore reports whether the function has yet to make something that the new call c must follow.
func (a *Attempt) owesBefore(c *Call) bool {
	switch {
	case a.owed.isRenewedBy(c), c.Replay.Accepted:
		return false
	case a.interrupted:
		return a.owed.byTarget[c.Target] > 0
	case c.ContinuesMap:
		return a.owed.byTarget[c.Target] > a.owed.inOtherMaps(c)
	}
	n := len(a.owed.unmatched)
	for _, target := range a.owed.aheadNow(c.Ahead, c.mapsBefore) {
		n -= a.owed.laterItems[target]
	}
	return n > 0 || a.operations.precede(c)
}

// owedBefore returns the oldest call that the new call c must follow, of the same target if possible. Its
// Step is 0 if there is none.
func (a *Attempt) owedBefore(c *Call) calls.ChangedCall {
	ahead := a.owed.aheadNow(c.Ahead, c.mapsBefore)
	precedes := func(call calls.ChangedCall) bool {
		if c.ContinuesMap {
			return call.Target == c.Target && (call.Map == c.Map || !a.owed.startedMaps[call.Map])
		}
		return !isAhead(call, ahead)
	}
	same := a.owed.unmatched.oldest(func(call calls.ChangedCall) bool { return call.Target == c.Target && precedes(call) })
	if same.Step != 0 {
		return same
	}
	return a.owed.unmatched.oldest(precedes)
}

// Return returns the conflict of a strict function that returns too early, or nil.
func (a *Attempt) Return() *Conflict {
	if found := a.omission(); found != nil && a.Strict {
		found.Kind = ReturnsEarly
		return found
	}
	return nil
}

// ContinueAsNew is like Return for a workflow that calls continue_as_new(). Even a call with
// calls.ChangedCall.Passed counts, because the next run could repeat it.
func (a *Attempt) ContinueAsNew() *Conflict {
	found := a.Return()
	omitted := a.omittedChangedCall()
	if found == nil && a.Strict && omitted.Step != 0 {
		return &Conflict{Kind: ReturnsEarly, Earlier: omitted}
	}
	return found
}

// omission returns the first call, or else operation, that a function owes at its end, or nil.
func (a *Attempt) omission() *Conflict {
	if a.interrupted {
		return nil
	}
	if call := a.owed.unmatched.oldest(a.isOutsideMaps); call.Step != 0 {
		return &Conflict{Kind: OmitsCall, Earlier: call}
	}
	isGenerating := hasGenerator(a.ahead, a.sized)
	o := a.operations.firstOwed(isGenerating)
	isOwed := func(decided calls.Operation) bool { return !isGenerating || !decided.ByGenerator }
	i := slices.IndexFunc(a.operations.decided, isOwed)
	if o == nil && i >= 0 && a.Strict && !a.operations.journal.Passed {
		o = new(a.operations.decided[i])
	}
	if o != nil {
		return &Conflict{Kind: OmitsCall, EarlierOperation: o}
	}
	return nil
}

// Interrupt handles the start of a clean-up, which skips the rest of the function. From then on, a new
// call is compared only with the calls of an earlier clean-up, and the function may return at any time.
func (a *Attempt) Interrupt() (d Decision) {
	a.interrupted = true
	for _, call := range slices.Concat(slices.Collect(maps.Values(a.owed.unmatched)), slices.Collect(maps.Values(a.changed.unmatched))) {
		if !call.Cleanup {
			a.owed.remove(call.Step)
			a.changed.remove(call.Step)
		}
	}
	clear(a.operations.missing)
	a.operations.decided = nil
	a.changed.last = nil
	a.releaseCalls(&d)
	a.releaseOperations(&d)
	return d
}

// StopsWith reports whether the attempt must stop because a call that it waits for was stopped at a
// conflict. An except clause would otherwise treat the stop as a failure of the call.
func (a *Attempt) StopsWith(r *state.Result) bool {
	return a.Strict && r.Error != nil && r.ReasonCode() == state.ReasonChangedCode
}
