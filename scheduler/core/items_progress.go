package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ItemProgressCheckpoint is the checkpoint that a batch writes before its first item, if it records
// its progress. See "Progress of batches" in DESIGN.md.
const ItemProgressCheckpoint = "_items"

// ItemProgress allows an attempt of a batch to record each item, and says why the attempt starts.
type ItemProgress string

// The values of ItemProgress. With "", the batch does not begin to record its items.
const (
	ItemsStart        ItemProgress = "start" // the first attempt, or a rerun
	ItemsAfterLoss    ItemProgress = "lost"
	ItemsAfterTimeout ItemProgress = "timeout"
)

// ItemProgressOf returns the ItemProgress of an attempt of step s.
func ItemProgressOf(v *state.View, s *state.Step, e *state.Execution) ItemProgress {
	if s.Items < 2 || !s.Durable || !v.Run(e.Run).Strict {
		return ""
	}
	switch prev := PredecessorOf(v, e); {
	case prev == nil:
		return ItemsStart
	case prev.Result.Type == state.ResultTimeout:
		return ItemsAfterTimeout
	}
	return ItemsAfterLoss
}

// hasItemProgress reports whether e is an attempt of a batch that has begun to record its items.
func hasItemProgress(v *state.View, e *state.Execution) bool {
	return v.Step(e.ID().StepID()).Items > 0 &&
		slices.ContainsFunc(Checkpoints(v, e), func(c CheckpointWrite) bool { return c.Name == ItemProgressCheckpoint })
}

// settleItemProgress handles the recorded items of a batch that ends without another attempt. A
// value contains them, so they are deleted. An error is marked as not retryable, because the caller
// would otherwise retry every item.
func (d *Decision) settleItemProgress(e *state.Execution, result *state.Result) {
	if !hasItemProgress(&d.View, e) {
		return
	}
	if result.Type == state.ResultValue {
		for _, c := range slices.Collect(d.Checkpoints(e.ID().StepID(), e.Workspace)) {
			d.Delete(c)
		}
	} else if result.Error != nil {
		final := *result.Error
		final.Retryable = new(false)
		result.Error = &final
	}
}
