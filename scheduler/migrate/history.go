package migrate

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// History returns the history with which an attempt is compared. It never modifies h.
//
// Version 0.6.0 let a strict run without state.Run.NoExemption omit calls and decisions after a change.
// If a step has continued in that way, History marks those as passed. Otherwise the attempt must record
// the returned observations before its first call, so that its own progress is not mistaken for that.
//
// This is not a step, because a run that is restored from the archive needs it too.
func History(h *calls.History) (migrated *calls.History, record []state.Observation) {
	isFirstAttempt := h.Change == ""
	if !h.Strict || h.NoExemption || isFirstAttempt || slices.Contains(h.Observations, calls.OwesAll) {
		return h, nil
	}
	if !hasContinuedAfterChange(h) {
		return h, []state.Observation{calls.OwesAll}
	}
	migrated = new(*h)
	migrated.ChangedCalls = slices.Clone(h.ChangedCalls)
	for i, call := range h.ChangedCalls {
		migrated.ChangedCalls[i].Passed = !call.Owed && !call.Skipped
	}
	if h.Journal != nil && !h.ReturnedEarly {
		migrated.Journal = new(*h.Journal)
		migrated.Journal.Passed = true
	}
	return migrated, nil
}

// hasContinuedAfterChange reports whether an earlier attempt has made progress since the latest change.
func hasContinuedAfterChange(h *calls.History) bool {
	if h.Change == calls.NoChange {
		return false
	}
	var operations []calls.Operation
	if h.Journal != nil {
		operations = h.Journal.Operations
	}
	if slices.ContainsFunc(operations, func(o calls.Operation) bool { return o.Changed }) {
		return false // only the first attempt since a change has these
	}
	if h.Suspensions > 0 || slices.ContainsFunc(h.ChangedCalls, func(c calls.ChangedCall) bool { return c.Owed }) {
		return true
	}
	if !slices.Contains([]string{calls.ChangeOfCode, calls.ChangeOfResults, calls.ChangeOfArguments}, h.Change) {
		return false // a new result keeps the calls and operations that precede it
	}
	return len(h.Calls) > 0 || slices.ContainsFunc(operations, func(o calls.Operation) bool { return o.Expected })
}
