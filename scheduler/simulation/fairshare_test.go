package simulation

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// maxOvertakes is the number of times one target of another job may start ahead of a job that has
// nothing running: once because it has waited longer, and once more if both started in the same
// millisecond.
const maxOvertakes = 2

// checkBoundedWait fails if another job keeps taking the slots of a session for which e is waiting.
// It is called only if e's job has nothing running, and e is waiting only for a slot.
func (o *oracle) checkBoundedWait(t *turn, v *state.View, e *state.Execution, session string) error {
	if o.overtakeCounts[e.JobID()] == nil {
		o.overtakeCounts[e.JobID()] = map[string]int{}
	}
	counts := o.overtakeCounts[e.JobID()]
	for _, ev := range t.out.Events {
		if ev.Kind != scheduler.EventAssigned || ev.Session != session {
			continue
		}
		other := v.Execution(ev.Execution)
		if other.JobID() == e.JobID() || other.Priority > e.Priority || other.Tier == state.TierRoot {
			continue
		}
		key := fmt.Sprint(e.ID(), other.JobID(), other.Target)
		if max(other.CreatedAt, other.ExecuteAfter) < max(e.CreatedAt, e.ExecuteAfter) {
			key += other.Requires // calls that are alone in their lanes start in order of arrival
		}
		if counts[key]++; counts[key] > maxOvertakes {
			return fmt.Errorf("%s was overtaken %d times by %s of run %s", e.ID(), counts[key], other.Target, other.JobID())
		}
	}
	return nil
}

// jobIsRunning reports whether a call of e's job is assigned and unfinished.
func (o *oracle) jobIsRunning(v *state.View, e *state.Execution) bool {
	for other := range v.Unfinished(e.Workspace) {
		if other.Session != "" && other.Tier != state.TierRoot && other.JobID() == e.JobID() {
			return true
		}
	}
	return false
}

// mayBeBlockedByReservation reports whether e needs limits or resources, and another such execution
// has waited long enough to reserve them.
func mayBeBlockedByReservation(v *state.View, e *state.Execution) bool {
	if e.Type != state.TypeTask {
		return false
	}
	for other := range v.Unfinished(e.Workspace) {
		if other != e && other.Queued() && other.Type == state.TypeTask && v.Time()-max(other.CreatedAt, other.ExecuteAfter) >= 60_000 {
			return true
		}
	}
	return false
}
