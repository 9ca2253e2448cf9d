package state

import "iter"

// Checkpoint is a named value that a step saves for its next attempt. The row is kept when
// the checkpoint is reset, because it also records that the workspace has its own checkpoints for
// the step.
type Checkpoint struct {
	rowCommon
	Run       string `codec:"r"`
	Step      int    `codec:"s"`
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// Value is nil after a reset.
	Value *Value `codec:"v,omitempty"`
}

func (*Checkpoint) table() Table  { return TableCheckpoints }
func (c *Checkpoint) key() string { return checkpointKeyPrefix(c.StepID(), c.Workspace) + c.Name }

func checkpointKeyPrefix(step StepID, workspace string) string {
	return step.Run + "\x00" + be4(step.Number) + join(workspace)
}

// StepID returns the ID of the checkpoint's step.
func (c *Checkpoint) StepID() StepID { return StepID{Run: c.Run, Number: c.Step} }

// Checkpoints walks the checkpoints of a step that were written in a workspace, by name, including
// those that were reset.
func (v *View) Checkpoints(step StepID, workspace string) iter.Seq[*Checkpoint] {
	return walk[*Checkpoint](v, TableCheckpoints, "id", checkpointKeyPrefix(step, workspace), "")
}
