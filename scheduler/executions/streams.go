package executions

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// transferStreams transfers the streams of a suspended execution to the next attempt, which reopens
// all of them, including those that have ended.
func transferStreams(d *core.Decision, e, next *state.Execution) {
	for _, s := range slices.Collect(d.StreamsByStep(e.ID().StepID())) {
		if s.Attempt == e.Attempt {
			transferred := *s
			transferred.Attempt, transferred.Paused = next.Attempt, true
			d.Put(&transferred)
		}
	}
}

// reportEndedGenerator calls ReportUnfinishedGenerator for a stream that ended before the result
// arrived. A generator runs in its own thread, so either may come first.
func reportEndedGenerator(d *core.Decision, id state.ExecutionID) {
	if id.Step != 1 || !d.Step(id.StepID()).Durable {
		return
	}
	for _, s := range slices.Collect(d.StreamsByStep(id.StepID())) {
		if s.Attempt == id.Attempt && s.End != nil {
			d.ReportUnfinishedGenerator(d.Execution(id), s.ID())
		}
	}
}
