package replay

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// The rule: a strict function starts nothing new, and does not return, until it has made all its
// recorded calls, questions and waits again. exemption.go has the one exemption.

// owesBefore reports whether the function has yet to make something that the new call c must follow.
func (a *Attempt) owesBefore(c *Call) bool {
	switch {
	case a.owed.isRenewedBy(c):
		return false
	case c.ContinuesMap, a.interrupted:
		return a.owed.byTarget[c.Target] > 0
	}
	n := len(a.owed.unmatched)
	for _, target := range c.Ahead {
		n -= a.owed.byTarget[target]
	}
	return n > 0 || a.operations.precede(c)
}

// owedBefore returns the oldest call that the new call c must follow, of the same target if possible. Its
// Step is 0 if there is none.
func (a *Attempt) owedBefore(c *Call) calls.ChangedCall {
	if c.ContinuesMap || c.mustFollow(c.Target) {
		if same := a.owed.oldest(func(target string) bool { return target == c.Target }); same.Step != 0 {
			return same
		}
	}
	return a.owed.oldest(c.mustFollow)
}

// mustFollow reports whether the recorded calls of another target are expected before c. Those of
// a map are not, because their number so far depends on timing.
func (c *Call) mustFollow(target string) bool {
	return !c.ContinuesMap && !slices.Contains(c.Ahead, target)
}

// LeaveMaps handles the report, at the end of the function, of the targets that its unfinished maps may
// have called. An earlier attempt may have got further with those.
func (a *Attempt) LeaveMaps(targets []string) { a.ahead = targets }

// isOutsideMaps reports whether no map of the target is in progress. The number of a map's calls so far
// depends on timing.
func (a *Attempt) isOutsideMaps(target string) bool { return !slices.Contains(a.ahead, target) }

// Return returns the conflict of a strict function that returns too early, or nil.
func (a *Attempt) Return() *Conflict {
	if found := cmp.Or(a.omission(), a.repeatedEarlyReturn()); found != nil && a.Strict {
		found.Kind = ReturnsEarly
		return found
	}
	return nil
}

// ContinueAsNew is like Return for a workflow that calls continue_as_new(). It has no exemption, because
// the next run could repeat any call.
func (a *Attempt) ContinueAsNew() *Conflict {
	found, omitted := a.Return(), a.omittedExemptCall()
	if found == nil && a.Strict && omitted.Step != 0 {
		return &Conflict{Kind: ContinuesEarly, Earlier: omitted}
	}
	return found
}

// omission returns the first call, or else operation, that a function owes at its end, or nil.
func (a *Attempt) omission() *Conflict {
	if a.interrupted {
		return nil
	}
	if call := a.owed.oldest(a.isOutsideMaps); call.Step != 0 {
		return &Conflict{Kind: OmitsCall, Earlier: call}
	}
	if o := a.operations.firstMissing(""); o != nil && len(a.ahead) == 0 {
		return &Conflict{Kind: OmitsCall, EarlierOperation: o}
	}
	return nil
}

// Interrupt handles the start of a clean-up, which skips the rest of the function. From then on, a new
// call is compared only with the calls of an earlier clean-up, and the function may return at any time.
func (a *Attempt) Interrupt() (d Decision) {
	a.interrupted = true
	for _, call := range slices.Concat(slices.Collect(maps.Values(a.owed.unmatched)), slices.Collect(maps.Values(a.exempt.unmatched))) {
		if !call.Cleanup {
			a.owed.remove(call.Step)
			a.exempt.remove(call.Step)
		}
	}
	clear(a.operations.missing)
	a.operations.decided, a.exempt.last = nil, nil
	a.releaseCalls(&d)
	a.releaseOperations(&d)
	return d
}

// StopsWith reports whether the attempt must stop because a call that it waits for was stopped at a
// conflict. An except clause would otherwise treat the stop as a failure of the call.
func (a *Attempt) StopsWith(r *state.Result) bool {
	return a.Strict && r.Error != nil && r.ReasonCode() == state.ReasonChangedCode
}
