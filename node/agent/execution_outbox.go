package agent

import (
	"slices"
	"sync"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// outbox sends the requests of an execution to the leader, in order.
type outbox struct {
	*assignment
	status *status
	offers *offerGate
	leader leaderLink

	// mu guards these fields.
	lastRequest  uint64 // the ID of the latest request that an inline call must follow
	pendingCalls int    // task calls that are awaiting the leader's response
}

// callStartedLocked increments the number of calls that are waiting for the leader.
func (ob *outbox) callStartedLocked() { ob.pendingCalls++ }

// callCompleted decrements the number of calls that are waiting for the leader.
func (ob *outbox) callCompleted() {
	ob.mu.Lock()
	defer ob.mu.Unlock()
	ob.pendingCalls--
}

// sendRequest sends a request on behalf of the execution's session.
func (ob *outbox) sendRequest(r core.Request, done func(core.Reply)) {
	ob.mu.Lock()
	defer ob.mu.Unlock()
	ob.sendRequestLocked(r, done)
}

func (ob *outbox) sendRequestLocked(r core.Request, done func(core.Reply)) {
	if ob.status.sessionLost || ob.status.aborted {
		return // the process is being killed
	}
	if ob.offers.awaitsOffersLocked() {
		ob.offers.deferLocked(func() { ob.sendRequestLocked(r, done) })
		return
	}
	if session := core.SessionField(r); session != nil {
		*session = ob.leader.sessionLocked()
	}
	ob.leader.sendRequestLocked(r, done)
	ob.lastRequest = ob.leader.lastRequestLocked()
}

// cancelHandles cancels executions, several hundred per request, and reports the first refusal once
// all requests have completed.
func (ob *outbox) cancelHandles(handles []string, done func(error)) {
	chunks := slices.Collect(slices.Chunk(handles, wire.HandlesPerRequest))
	if len(chunks) == 0 {
		done(nil)
		return
	}
	var mu sync.Mutex // guards remaining and firstErr
	remaining := len(chunks)
	var firstErr error
	for _, chunk := range chunks {
		ob.cancelChunk(chunk, func(err error) {
			mu.Lock()
			defer mu.Unlock()
			if firstErr == nil {
				firstErr = err
			}
			if remaining--; remaining == 0 {
				done(firstErr)
			}
		})
	}
}

// cancelChunk cancels executions and inputs in one request. Inputs may be large, so if the changes
// do not fit in a log entry, it splits the request in half and sends the halves sequentially.
func (ob *outbox) cancelChunk(handles []string, done func(error)) {
	ob.sendRequest(&runs.CancelHandles{Execution: ob.id, Handles: handles}, func(p core.Reply) {
		switch half := len(handles) / 2; {
		case p.Err == nil:
			done(nil)
		case p.Err.Code == core.CodeTooLarge && half > 0:
			ob.cancelChunk(handles[:half], func(err error) {
				if err != nil {
					done(err)
					return
				}
				ob.cancelChunk(handles[half:], done)
			})
		default:
			done(&protocol.RequestError{Code: "cancel_error", Message: p.Err.Message})
		}
	})
}

// sendUnawaitedLocked sends a request that isCommittedLocked ignores.
func (ob *outbox) sendUnawaitedLocked(r core.Request) {
	awaited := ob.lastRequest
	ob.sendRequestLocked(r, nil)
	ob.lastRequest = awaited
}

// isCommittedLocked reports whether the leader has responded to the latest request.
func (ob *outbox) isCommittedLocked() bool {
	return ob.leader.pendingRequestLocked(ob.lastRequest) == nil
}
