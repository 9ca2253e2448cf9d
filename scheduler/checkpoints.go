package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Limits on the checkpoints of a step, all of which are sent with each attempt.
const (
	maxCheckpoints         = 200
	maxCheckpointNameBytes = 200 // bytes
)

// SaveCheckpoints atomically writes named values that are available to the next attempt of the
// execution's step.
type SaveCheckpoints struct {
	Session, Execution string
	// Writes names each checkpoint at most once. If it is empty, the response confirms that all
	// earlier requests of the session are stored.
	Writes []CheckpointWrite
	// Observed is committed with the writes, because it records which calls a replay skips as a
	// result of those writes.
	Observed *Observed `codec:",omitempty"`
}

// CheckpointWrite is the new value of a checkpoint.
type CheckpointWrite struct {
	Name string `codec:"n"`
	// Value is nil for a checkpoint that is reset.
	Value *state.Value `codec:"v,omitempty"`
}

func (r *SaveCheckpoints) session() *string { return &r.Session }

func (r *SaveCheckpoints) decide(d *decision) (Response, error) {
	e, err := d.liveExecution(r.Session, r.Execution)
	if e == nil || err != nil && !d.streaming(e) {
		return Response{}, err
	}
	if d.record(e, r.Observed); len(r.Writes) == 0 {
		return Response{}, nil
	}
	step := e.ID().StepID()
	if existing := slices.Collect(d.Checkpoints(step, e.Workspace)); len(existing) == 0 {
		// From now on the base workspace is not consulted, because its values may be inconsistent
		// with the new ones.
		for _, c := range Checkpoints(&d.View, e) {
			d.Put(&state.Checkpoint{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Name: c.Name, Value: c.Value})
		}
	}
	for _, w := range r.Writes {
		if w.Name == "" || len(w.Name) > maxCheckpointNameBytes {
			return Response{}, refuse(CodeBadRequest, "the checkpoint name is %d bytes long: it must be 1 to %d bytes", len(w.Name), maxCheckpointNameBytes)
		}
		c := &state.Checkpoint{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Name: w.Name}
		if w.Value != nil {
			value, err := d.resolve(e.Workspace, *w.Value)
			if err != nil {
				return Response{}, err
			}
			c.Value = &value
		}
		d.Put(c)
	}
	d.noteItemProgress(e)
	n := 0
	for range d.Checkpoints(step, e.Workspace) {
		n++
	}
	if n > maxCheckpoints {
		return Response{}, refuse(CodeTooLarge, "step %s has more than %d checkpoints: store several values in one checkpoint", step, maxCheckpoints)
	}
	return Response{}, nil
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
