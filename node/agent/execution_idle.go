package agent

import "github.com/coflux-mesh/coflux/node/wire"

// idleWaits tells the leader when an execution needs no slot because it waits for a stream.
type idleWaits struct {
	*assignment
	status *status
	leader leaderLink
	reads  map[int64]*subscription // streamReaders.reads, which it only reads

	// numbers holds the wait numbers of those waits. mu guards it.
	numbers map[int64]bool
}

// setIdleLocked notifies the leader that the execution has started or stopped waiting for a stream.
// The caller must hold mu.
func (iw *idleWaits) setIdleLocked(number int64, idle bool) {
	if idle == iw.numbers[number] || (idle && iw.status.ended) {
		return
	}
	if idle {
		if iw.numbers == nil {
			iw.numbers = map[int64]bool{}
		}
		iw.numbers[number] = true
		iw.leader.sendLocked(&wire.Frame{Select: iw.idleWaitLocked(number)})
	} else {
		delete(iw.numbers, number)
		iw.leader.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: iw.id, Number: number}})
	}
}

// idleWaitLocked returns the Select frame for an idle execution's wait. The caller must hold mu.
func (iw *idleWaits) idleWaitLocked(number int64) *wire.Select {
	q := &wire.Select{Execution: iw.id, Number: number}
	if r := iw.reads[number-returnedWaitNumber-1]; r != nil {
		q.Stream = r.request.Stream
	}
	return q
}
