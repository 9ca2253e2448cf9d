package sessions

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A prefetched execution is assigned to an agent that has no free slot, so that it can later start
// without a commit. The leader withholds it from the agent until then (node/leader/DESIGN.md).

// PreviousSession describes a session whose process has died.
type PreviousSession struct {
	Session string
	// Received includes every unfinished execution that its agent has received.
	Received []string `codec:",omitempty"`
}

// maxUnreceived bounds the log entry of unassignUnreceived. It exceeds what the leader withholds from
// one agent.
const maxUnreceived = 128

// unassignUnreceived returns the executions that never reached the agent of s to the queue, so that
// the loss of s costs them no attempt. It does nothing unless previous describes s.
func unassignUnreceived(d *core.Decision, s *state.Session, previous *PreviousSession) {
	if previous == nil || previous.Session != s.ID || s.State == state.SessionLost {
		return
	}
	received := slices.Sorted(slices.Values(previous.Received))
	var unreceived []state.ExecutionID
	for e := range d.Assigned(s.ID) {
		if _, found := slices.BinarySearch(received, e.ID().String()); !found && query.MayPrefetch(&d.View, e) && d.Hold(e) == nil {
			unreceived = append(unreceived, e.ID())
		}
	}
	for _, id := range unreceived[:min(len(unreceived), maxUnreceived)] {
		d.Unassign(id)
	}
}
