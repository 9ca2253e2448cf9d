package replay

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// These comparisons find the earlier call or decision that a new call may repeat or contradict. They cover
// what the rule does not: the calls inside other calls, the later items of a renamed map, and what an
// attempt does not owe. See "Strict runs" in DESIGN.md.

// hasConflict reports whether conflictOf would find a conflict. It is cheap.
func (a *Attempt) hasConflict(c *Call) bool {
	return !c.Replay.Accepted &&
		(a.mayRepeat(c) || a.repeatsWait(c) || a.changed.nestedRepeatedBy(c).Step != "" ||
			a.contradictedByCall(c) != nil)
}

// repeatsWait reports whether a strict attempt stops because a new call may repeat one from just before a
// suspend().
func (a *Attempt) repeatsWait(c *Call) bool { return a.Strict && a.changed.waiting[c.Target] != 0 }

// mayRepeat reports whether a new call may repeat one from before the change. If those are all owed, the
// rule already holds it, unless it is a later item of a map whose task was renamed.
func (a *Attempt) mayRepeat(c *Call) bool {
	return (!a.changed.allOwed || a.changed.gone > 0) && a.changed.mayBeRepeatedBy(c)
}

// conflictOf returns the recorded effect that a new call may repeat, or the recorded decision that it
// may contradict, or nil.
func (a *Attempt) conflictOf(c *Call) *Conflict {
	if !a.hasConflict(c) {
		return nil
	}
	if a.mayRepeat(c) {
		return a.repetition(c, a.changed.repeatedBy(c))
	}
	if a.repeatsWait(c) {
		return a.repetition(c, earlierCall(a.changed.waiting[c.Target], c.Target))
	}
	if step := a.changed.nestedRepeatedBy(c).Step; step != "" {
		return &Conflict{Kind: RepeatsNestedCall, Call: c, Step: step, Run: a.run, DifferenceID: query.DifferenceID("0", a.callHash(c))}
	}
	decided := a.contradictedByCall(c)
	return &Conflict{Kind: ContradictsDecision, Call: c, EarlierOperation: decided, Run: a.run, DifferenceID: query.DifferenceID(decisionName(decided), a.callHash(c))}
}

func (a *Attempt) repetition(c *Call, earlier calls.ChangedCall) *Conflict {
	return &Conflict{Kind: RepeatsCall, Call: c, Earlier: earlier, Remedy: remedyFor(earlier, c.Target),
		Run: a.run, DifferenceID: query.DifferenceID(strconv.Itoa(earlier.Step), a.callHash(c))}
}

// movedCall returns the conflict for the details of a calls.CodeExtractedCall.
func (a *Attempt) movedCall(c *Call, details map[string]string) *Conflict {
	id, _ := state.ParseStepID(details["step"])
	found := &Conflict{Kind: RepeatsMovedCall, Call: c, Step: details["step"], Run: id.Run, DifferenceID: query.DifferenceID("0", a.callHash(c))}
	if details["caller"] != "" {
		found.Caller, found.Run = details["caller"], details["run"]
	}
	found.Repeater = details["repeater"]
	if details["reusable"] != "" {
		found.Remedy = ReuseResult
	}
	return found
}

func (a *Attempt) contradictedByCall(c *Call) *calls.Operation {
	if c.ContinuesMap {
		return nil
	}
	return a.contradicted(c.Once || c.Keyed)
}

// contradictedBy returns the decision that a new operation may contradict, or nil.
func (a *Attempt) contradictedBy(o *Operation) *calls.Operation {
	if o.accepted || o.ContinuesMap {
		return nil
	}
	// Beside other threads or coroutines, the calls before a decision do not show where its place is.
	if isAlone := o.Blocks && !o.Concurrent; !isAlone {
		if i := slices.IndexFunc(a.operations.decided, func(decided calls.Operation) bool { return decided.Kind == o.Kind }); i >= 0 {
			return new(a.operations.decided[i])
		}
	}
	return a.contradicted(false)
}

// contradicted returns the oldest decision that has not been replayed, or nil. Unless anywhere is set,
// it counts only once the replay has reached its place, so that a call can be added further up.
func (a *Attempt) contradicted(anywhere bool) *calls.Operation {
	decided := a.operations.decided
	if len(decided) > 0 && (anywhere || !a.changed.isBefore(decided[0].Decision.Follows)) {
		first := decided[0]
		return &first
	}
	return nil
}

// omittedChangedCall returns the oldest call from before the change that the function has not made again.
// Its Step is 0 if there is none.
func (a *Attempt) omittedChangedCall() calls.ChangedCall {
	return a.changed.unmatched.oldest(a.isOutsideMaps)
}
