package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A map item that leaves its batch runs again in a step of its own, but the calls that it has made
// belong to the batch. They are found by their idempotency keys, which do not depend on the batch.

// callInBatch returns the latest attempt of the step that c's caller has created for the same call
// while it was an item of a batch, or nil.
func callInBatch(d *core.Decision, c *stepCall) (latest *state.Execution) {
	if !c.own || c.Identity == nil || c.item != nil || c.usesCallerFiles() {
		return nil
	}
	item := d.Step(c.caller.ID().StepID()).Item
	if item == nil {
		return nil
	}
	key := newStepKey(d, c)
	for attempt := range d.Attempts(state.StepID{Run: c.caller.Run, Number: item.Batch}) {
		for s := range d.Children(attempt.ID()) {
			if s.Key == key && key != "" && d.Inherits(c.caller.Workspace, attempt.Workspace) {
				latest = d.LatestAttempt(s.ID())
			}
		}
	}
	return latest
}

// matchCallInBatch returns such a call if it has succeeded, is in progress, or must not be repeated.
func matchCallInBatch(d *core.Decision, c *stepCall) *state.Execution {
	e := callInBatch(d, c)
	if e == nil || !canReuse(d, e, c.caller, true) && !(c.Once && query.InterruptedAttempt(&d.View, e) != nil) {
		return nil
	}
	return query.FirstAttempt(&d.View, e)
}
