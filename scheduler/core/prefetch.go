package core

import "github.com/coflux-mesh/coflux/consensus/state"

// A prefetched execution is assigned to an agent that has no free slot, so that it can later start
// without a commit. The leader withholds it from the agent until then (node/leader/DESIGN.md).

// MayPrefetch reports whether e may be assigned before it can start. After a crash it
// counts as started, so another attempt must follow.
func MayPrefetch(v *state.View, e *state.Execution) bool {
	s := v.Step(e.ID().StepID())
	return s != nil && !s.Once && (s.Durable || retriesLeft(s, e)) &&
		e.Attempt == 1 && s.Items == 0 && e.DeferKey == "" && e.BlockedBy == "" && e.Interruption == nil && !state.IsSent(e.Code)
}

// Unassign returns a prefetched execution to its place in the queue. Its agent must never have
// received it.
func (d *Decision) Unassign(id state.ExecutionID) {
	e := d.Execution(id)
	if e == nil || e.Session == "" || e.Result != nil {
		return
	}
	queued := *e
	queued.Session, queued.Node, queued.AssignedAt = "", "", 0
	queued.Files, queued.FilesDiffer = d.preferredFiles(e, d.Step(id.StepID())), false
	d.Put(&queued)
	if tally := d.Tally(e.Session); tally != nil {
		d.Put(&state.Tally{Session: e.Session, Executions: tally.Executions - 1})
	}
	d.Emit(EventUnassigned, e.Session, id)
}
