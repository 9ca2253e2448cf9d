package backlog

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

func NextDueExecution(v *state.View) int64 {
	if e := v.NextDue(); e != nil {
		return max(e.ExecuteAfter, 1)
	}
	return 0
}

func QueueDueExecution(d *core.Decision) {
	e := *d.NextDue()
	e.Due = true
	if NewMover(&d.View).movesWhenDue(&e) {
		useCurrentCode(d, &e) // not the code from when it was scheduled (../RULES.md 9)
	} else if startsNewWork(&d.View, &e) {
		e.EnvRevision = d.EnvRevision(e.Workspace)
	}
	d.Put(&e)
	d.OnDue(e.ID())
}

// startsNewWork reports whether an execution is the first of a run that has no caller, or the first
// of a recurrence.
func startsNewWork(v *state.View, e *state.Execution) bool {
	if e.Attempt == 1 {
		return e.Step == 1 && v.Run(e.Run).Parent == ""
	}
	return e.RecurrenceStart == e.Attempt
}

// movesWhenDue reports whether a delayed execution gets the current code when its time has come.
func (m *Mover) movesWhenDue(e *state.Execution) bool {
	if !startsNewWork(m.view, e) {
		return m.followsLatest(e)
	}
	return e.Attempt > 1 || e.Code == "" || m.misfit(e) == nil
}
