package leader

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
)

// abortFrame returns the frame that ends the process of an execution.
func abortFrame(view *state.View, execution string) *wire.Frame {
	abort := &wire.Abort{Execution: execution}
	id, _ := state.ParseExecutionID(execution)
	if e := view.Execution(id); e != nil && e.Result != nil {
		switch e.Result.Type {
		case state.ResultCancelled, state.ResultTimeout:
			abort.Unwind = true
		case state.ResultValue: // its streams may have been cancelled
			abort.Unwind = !mayKeepRunning(view, e.Session, execution)
		}
	}
	return &wire.Frame{Abort: abort}
}
