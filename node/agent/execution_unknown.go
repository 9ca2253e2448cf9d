package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file ends the callers of a task with on_unknown="stop". See scheduler/query/once_stops.go.

// stopWithUnknown fails the execution if it must not receive an outcome, and reports whether it did so.
func (e *execution) stopWithUnknown(o *wire.Outcome) bool {
	switch {
	case o.Stop != "":
		e.do(func() { e.failUnknown(o.Stop) })
	case o.Result.ReasonCode() == state.ReasonUnknownCall && o.Result.Error != nil:
		e.do(func() { e.failUnknown(o.Result.Error.Message) })
	default:
		return false
	}
	return true
}

// stopCleanup fails the execution if its clean-up would act on a guess, and reports whether it did so. A
// workflow that makes no call after its interruption needs no stop. It is called only from the effects queue.
func (e *execution) stopCleanup() bool {
	if e.cleanup.stop != "" {
		e.failUnknown(e.cleanup.stop)
	}
	return e.cleanup.stop != ""
}

// failUnknown fails the execution with a result of query.CallerStop. It is called only from the effects queue.
func (e *execution) failUnknown(message string) {
	e.abortWith(query.ErrorEffectUnknown, message, state.ReasonUnknownCall.Text())
}
