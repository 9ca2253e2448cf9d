package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Preview decides one request in a scratch that is never committed. Unlike Step, it runs no timers and
// places nothing, so the scratch then differs only by the request.
func Preview(scratch *state.Scratch, in core.Input, r core.Request) *core.Error {
	reply, _ := decideRequest(core.NewBatch(scratch, in, hooks), r) // an empty batch is never full
	return reply.Err
}
