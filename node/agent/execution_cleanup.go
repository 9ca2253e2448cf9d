package agent

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// interrupter tells a workflow with the cleanup option that it was cancelled or has timed out. It
// is the only part that changes cleanup.
type interrupter struct {
	*assignment
	history *history
	cleanup *cleanup
	effects *effects
	outbox  *outbox
	replay  *replayer
	waits   *waits
}

// cleanup is the state of a workflow with the cleanup option. It is accessed only from the
// effects queue.
type cleanup struct {
	timeoutMS    int64
	interruption *protocol.Interruption
	notify       func(protocol.Interruption) // nil unless the process awaits the interruption
	stop         string                      // as in executions.CleanupResponse
}

// errInterrupted refuses the requests of a workflow that has to clean up.
var errInterrupted = &protocol.RequestError{Code: core.CodeInterrupted, Message: "the workflow was cancelled or has timed out"}

// Cleanup records the cleanup option, and replies with the state of the clean-up.
func (it *interrupter) Cleanup(req protocol.CleanupRequest, reply func(protocol.CleanupReply, error)) {
	it.effects.do(func() {
		it.cleanup.timeoutMS = int64(req.Timeout)
		if req.Started && it.history != nil {
			it.mu.Lock()
			it.replay.applyLocked(it.history.attempt.Interrupt())
			it.mu.Unlock()
		}
		request := &executions.SyncCleanup{
			Execution: it.id,
			Timeout:   int64(req.Timeout),
			Raised:    req.Started,
			Default:   req.Default,
		}
		it.outbox.sendRequest(request, func(decided core.Reply) {
			p := decided.To(request)
			if p.Err != nil {
				reply(protocol.CleanupReply{}, &protocol.RequestError{Code: "cleanup_error", Message: p.Err.Message})
				return
			}
			it.effects.do(func() {
				it.interrupt(p.Response.Interruption)
				it.cleanup.stop = cmp.Or(it.cleanup.stop, p.Response.Stop)
				reply(protocol.CleanupReply{Ready: p.Response.Ready}, nil)
			})
		})
	})
}

// AwaitInterruption replies once the workflow has to clean up.
func (it *interrupter) AwaitInterruption(reply func(protocol.Interruption)) {
	it.effects.do(func() {
		if it.cleanup.notify = reply; it.cleanup.interruption != nil {
			reply(*it.cleanup.interruption)
		}
	})
}

// StartCleanup starts the clean-up of a workflow that has exceeded its timeout.
func (it *interrupter) StartCleanup() {
	it.effects.do(func() {
		it.outbox.sendRequest(&executions.SyncCleanup{Execution: it.id, Timeout: cmp.Or(it.cleanup.timeoutMS, it.assign.CleanupMS), TimedOut: it.timeoutReason()}, nil)
	})
}

func (a *Agent) handleInterrupt(f *wire.Interrupt) {
	a.mu.Lock()
	e := a.executions[f.Execution]
	a.mu.Unlock()
	if e != nil {
		e.effects.do(func() { e.interrupter.interrupt(&f.Interruption) })
	}
}

// interrupt notifies the process once, and then ends its interruptible waits. It ignores nil. It is
// called only from the effects queue, so the notification precedes every errInterrupted.
func (it *interrupter) interrupt(i *state.Interruption) {
	if i == nil || it.cleanup.interruption != nil {
		return
	}
	if it.cleanup.interruption = (&protocol.Interruption{Reason: i.Reason, At: i.At}); it.cleanup.notify != nil {
		it.cleanup.notify(*it.cleanup.interruption)
	}
	it.waits.interrupt()
}
