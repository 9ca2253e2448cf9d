package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Preview decides one request in a scratch that is never committed. Unlike Step, it runs no timers and
// places nothing, so the scratch then differs only by the request.
func Preview(scratch *state.Scratch, in core.Input, r core.Request) *core.Error {
	return core.AsError(core.NewBatch(scratch, in, hooks).Try(func(d *core.Decision) error {
		_, err := r.Decide(d)
		return err
	}))
}
