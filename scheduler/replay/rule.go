package replay

import (
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// hasConflict is the rule of strict runs. It is cheap, unlike conflictOf.
func (a *Attempt) hasConflict(c *Call) bool {
	return !c.Replay.Accepted && (a.changed.mayBeRepeatedBy(c) || a.changed.nestedRepeatedBy(c).Step != "" || a.contradictedByCall(c) != nil)
}

// conflictOf returns the recorded effect that a new call may repeat, or the recorded decision that it
// may contradict, or nil.
func (a *Attempt) conflictOf(c *Call) *Conflict {
	if !a.hasConflict(c) {
		return nil
	}
	if a.changed.mayBeRepeatedBy(c) {
		return a.repetition(c, a.changed.repeatedBy(c))
	}
	if step := a.changed.nestedRepeatedBy(c).Step; step != "" {
		return &Conflict{Kind: RepeatsNestedCall, Call: c, Step: step, Run: a.run, DifferenceID: core.DifferenceID("0", a.callHash(c))}
	}
	decided := a.contradictedByCall(c)
	return &Conflict{Kind: ContradictsDecision, Call: c, EarlierOperation: decided, Run: a.run, DifferenceID: core.DifferenceID(decisionName(decided), a.callHash(c))}
}

func (a *Attempt) repetition(c *Call, earlier calls.ChangedCall) *Conflict {
	return &Conflict{Kind: RepeatsCall, Call: c, Earlier: earlier, Remedy: remedyFor(earlier, c.Target),
		Run: a.run, DifferenceID: core.DifferenceID(strconv.Itoa(earlier.Step), a.callHash(c))}
}

// movedCall returns the conflict for the details of a calls.CodeExtractedCall.
func (a *Attempt) movedCall(c *Call, details map[string]string) *Conflict {
	id, _ := state.ParseStepID(details["step"])
	found := &Conflict{Kind: RepeatsMovedCall, Call: c, Step: details["step"], Run: id.Run, DifferenceID: core.DifferenceID("0", a.callHash(c))}
	if details["caller"] != "" {
		found.Caller, found.Run = details["caller"], details["run"]
	}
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
	return a.contradicted(false)
}

// contradicted returns the oldest decision that has not been replayed, or nil. Unless anywhere is set,
// it counts only once the replay has reached its place, so that a call can be added further up.
func (a *Attempt) contradicted(anywhere bool) *calls.Operation {
	if decided := a.operations.decided; len(decided) > 0 && (anywhere || !a.changed.isBefore(decided[0].Decision.Follows)) {
		first := decided[0]
		return &first
	}
	return nil
}

// ContinueAsNew returns the conflict of a strict workflow that calls continue_as_new() before it has
// made all earlier calls again, or nil. The next run could repeat them.
func (a *Attempt) ContinueAsNew() *Conflict {
	if !a.Strict || a.Change() == calls.NoChange || len(a.changed.unmatched) == 0 {
		return nil
	}
	return &Conflict{Kind: ContinuesEarly, Earlier: a.changed.oldest(anyCall)}
}

func anyCall(calls.ChangedCall) bool { return true }

// StopsWith reports whether the attempt must stop because a call that it waits for was stopped at a
// conflict. An except clause would otherwise treat the stop as a failure of the call.
func (a *Attempt) StopsWith(r *state.Result) bool {
	return a.Strict && r.Error != nil && r.ReasonCode() == state.ReasonChangedCode
}
