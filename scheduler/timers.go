package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// fireTimers queues the executions that have become due.
func (b *batch) fireTimers() {
	for range maxDue {
		next := b.scratch.View().NextDue()
		if next == nil || next.ExecuteAfter > b.Now {
			return
		}
		err := b.try(func(d *decision) error {
			e := *next
			e.Due = true
			if d.startsNewWork(&e) {
				d.useCurrentCode(&e) // not the code from when it was scheduled (RULES.md 9)
				if d.wasRemovedFromDeployment(next) {
					e.Code = next.Code
				}
			}
			d.Put(&e)
			d.onDue(e.ID())
			return nil
		})
		if err != nil {
			break
		}
	}
	b.out.More = true
}

// startsNewWork reports whether an execution is the first of a run that has no caller, or the first
// of a recurrence.
func (d *decision) startsNewWork(e *state.Execution) bool {
	if e.Attempt == 1 {
		return e.Step == 1 && d.Run(e.Run).Parent == ""
	}
	return e.RecurrenceStart == e.Attempt
}

// wasRemovedFromDeployment reports whether a delayed run has a workflow that its version of deployed
// code has, but that is no longer registered. No node could run it with the current code.
func (d *decision) wasRemovedFromDeployment(e *state.Execution) bool {
	_, version := d.DeploymentByCode(e.Workspace, e.Code)
	return version != nil && e.Attempt == 1 && e.Type == state.TypeWorkflow && d.Workflow(e.Workspace, e.Module, e.Target) == nil
}

// expireRequests deletes expired deduplication records. It deletes only a few at a time, because
// the cleanup is not urgent.
func (b *batch) expireRequests() {
	const maxPerBatch = 50
	_ = b.try(func(d *decision) error {
		n := 0
		for r := range d.RequestsByExpiry() {
			if r.ExpiresAt > d.now || n == maxPerBatch {
				break
			}
			d.Delete(r)
			n++
		}
		return nil
	})
}
