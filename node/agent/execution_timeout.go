package agent

import (
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

var _ protocol.TimeoutHost = (*execution)(nil)

// TimedOut withdraws the waits of an execution that is about to unwind. Otherwise the deadline of a
// wait, or a drain, could turn the timeout into a suspension.
func (e *execution) TimedOut() (suspending bool) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if e.suspending || e.migrating {
		return true
	}
	e.timedOut = true
	for number, q := range e.selects {
		e.withdrawLocked(q)
		e.a.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: e.id, Number: number}})
	}
	return false
}
