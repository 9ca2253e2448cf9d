package core

import "github.com/coflux-mesh/coflux/consensus/state"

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
