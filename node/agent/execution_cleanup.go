package agent

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// cleanup is the state of a workflow with the cleanup option. It is accessed only from the
// effects queue.
type cleanup struct {
	timeoutMS    int64
	interruption *protocol.Interruption
	notify       func(protocol.Interruption) // nil unless the process awaits the interruption
	stop         string                      // as in core.Response
}

// errInterrupted refuses the requests of a workflow that has to clean up.
var errInterrupted = &protocol.RequestError{Code: core.CodeInterrupted, Message: "the workflow was cancelled or has timed out"}

// Cleanup records the cleanup option, and replies with the state of the clean-up.
func (e *execution) Cleanup(req protocol.CleanupRequest, reply func(protocol.CleanupReply, error)) {
	e.do(func() {
		e.cleanup.timeoutMS = int64(req.Timeout)
		if req.Started && e.history != nil {
			e.a.mu.Lock()
			e.applyLocked(e.history.attempt.Interrupt())
			e.a.mu.Unlock()
		}
		e.sendRequest(&executions.SyncCleanup{Execution: e.id, Timeout: int64(req.Timeout), Raised: req.Started, Default: req.Default}, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.CleanupReply{}, &protocol.RequestError{Code: "cleanup_error", Message: p.Err.Message})
				return
			}
			e.do(func() {
				e.interrupt(p.Response.Interruption)
				e.cleanup.stop = cmp.Or(e.cleanup.stop, p.Response.Stop)
				reply(protocol.CleanupReply{Ready: p.Response.Ready}, nil)
			})
		})
	})
}

// AwaitInterruption replies once the workflow has to clean up.
func (e *execution) AwaitInterruption(reply func(protocol.Interruption)) {
	e.do(func() {
		if e.cleanup.notify = reply; e.cleanup.interruption != nil {
			reply(*e.cleanup.interruption)
		}
	})
}

// StartCleanup starts the clean-up of a workflow that has exceeded its timeout.
func (e *execution) StartCleanup() {
	e.do(func() {
		e.sendRequest(&executions.SyncCleanup{Execution: e.id, Timeout: cmp.Or(e.cleanup.timeoutMS, e.assign.CleanupMS), TimedOut: e.timeoutReason()}, nil)
	})
}

func (e *execution) timeoutReason() string {
	return query.TimeoutReason(e.assign.Target, e.assign.TimeoutMS)
}

func (a *Agent) handleInterrupt(f *wire.Interrupt) {
	a.mu.Lock()
	e := a.executions[f.Execution]
	a.mu.Unlock()
	if e != nil {
		e.do(func() { e.interrupt(&f.Interruption) })
	}
}

// interrupt notifies the process once, and then ends its interruptible waits. It ignores nil. It is
// called only from the effects queue, so the notification precedes every errInterrupted.
func (e *execution) interrupt(i *state.Interruption) {
	if i == nil || e.cleanup.interruption != nil {
		return
	}
	if e.cleanup.interruption = (&protocol.Interruption{Reason: i.Reason, At: i.At}); e.cleanup.notify != nil {
		e.cleanup.notify(*e.cleanup.interruption)
	}
	var replies []func(*protocol.Outcome, error)
	e.a.mu.Lock()
	for _, q := range e.selects {
		if q.request.Interruptible && !e.suspending { // otherwise the next attempt is interrupted
			replies = append(replies, q.reply)
			e.withdrawLocked(q)
			e.a.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: e.id, Number: q.request.Number}})
		}
	}
	e.a.mu.Unlock()
	for _, reply := range replies {
		reply(nil, errInterrupted)
	}
}
