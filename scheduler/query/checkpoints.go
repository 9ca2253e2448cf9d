package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CheckpointWrite is the new value of a checkpoint.
type CheckpointWrite struct {
	Name string `codec:"n"`
	// Value is nil for a checkpoint that is reset.
	Value *state.Value `codec:"v,omitempty"`
}

// Checkpoints returns the values that an attempt starts with, by name. They are its step's
// checkpoints in its workspace, or in the nearest base workspace that has any. They are never mixed
// from two workspaces, because a cursor from one would not match a total from the other.
func Checkpoints(v *state.View, e *state.Execution) (set []CheckpointWrite) {
	for w := range v.Lineage(e.Workspace) {
		found := false
		for c := range v.Checkpoints(e.ID().StepID(), w.ID) {
			found = true
			if c.Value != nil {
				set = append(set, CheckpointWrite{Name: c.Name, Value: c.Value})
			}
		}
		if found {
			break
		}
	}
	return set
}

// ItemProgressCheckpoint is the checkpoint that a batch writes before its first item, if it records
// its progress. See "Progress of batches" in ../core/DESIGN.md.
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

// HasItemProgress reports whether e is an attempt of a batch that has begun to record its items.
func HasItemProgress(v *state.View, e *state.Execution) bool {
	return v.Step(e.ID().StepID()).Items > 0 &&
		slices.ContainsFunc(Checkpoints(v, e), func(c CheckpointWrite) bool { return c.Name == ItemProgressCheckpoint })
}
