package placement

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// hasRoom reports whether the agent may be able to take an execution: in a free slot, in a shared
// process, or by prefetch.
func (c *candidate) hasRoom() bool {
	if c.free() || c.soft.Prefetch > 0 {
		return true
	}
	for sharing, calls := range c.soft.Shared {
		if calls.Running%sharing.Calls != 0 {
			return true
		}
	}
	return false
}

// canJoin reports whether an execution can start in a process that already uses a slot. While work
// that ranks higher waits for a slot, only a process that this batch has started is filled, so that
// the others eventually end.
func (c *candidate) canJoin(sharing query.Sharing) bool {
	return sharing.Calls > 0 && c.soft.Shared[sharing].Running%sharing.Calls != 0 && (!c.slotAwaited || c.started[sharing])
}

// awaitRoom records that an execution is next in line for a process on one of the agents.
func awaitRoom(agents []*candidate, e *state.Execution) {
	for _, c := range agents {
		c.slotAwaited = c.slotAwaited || !c.free()
		c.rootAwaited = c.rootAwaited || c.atRootLimit(e, query.Sharing{})
	}
}
