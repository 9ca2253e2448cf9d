package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// EndsPrefetch reports whether all prefetched executions must return to the queue before r is decided.
// That is the default, so a pause, a deploy, a new limit or a cancellation treats them as queued.
func EndsPrefetch(r core.Request) bool {
	switch unwrapRequest(r).(type) {
	case *core.SubmitRun, *runs.SubmitRuns, *calls.SubmitStep, *calls.SaveCheckpoints, *executions.ReportResult,
		*packs.PackRuns, *packs.EraseLeftovers, *packs.MergePacks, *packs.DeletePackedRuns:
		return false
	}
	return !IsDeferrable(r)
}

// unassign returns prefetched executions to the queue, and reports whether all have fit in the batch.
func unassign(b *core.Batch, ids []state.ExecutionID) bool {
	for _, id := range ids {
		if b.Scratch.Bytes() >= state.BatchBytes {
			return false
		}
		_ = b.Try(func(d *core.Decision) error { d.Unassign(id); return nil }) // the leader repeats it
	}
	return true
}
