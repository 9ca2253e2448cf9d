package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Limits on the checkpoints of a step, all of which are sent with each attempt.
const (
	MaxCheckpoints         = 200
	MaxCheckpointNameBytes = 200 // bytes
)

// SaveCheckpoints atomically writes named values that are available to the next attempt of the
// execution's step.
type SaveCheckpoints struct {
	Session, Execution string
	// Writes names each checkpoint at most once. If it is empty, the response confirms that all
	// earlier requests of the session are stored.
	Writes []query.CheckpointWrite
	// Observed is committed with the writes, because it records which calls a replay skips as a
	// result of those writes.
	Observed *Observed `codec:",omitempty"`
	// Offers is sent without Writes and Observed.
	Offers *OfferRequest `codec:",omitempty"`
}

// CheckpointsResponse is the response to SaveCheckpoints.
type CheckpointsResponse struct {
	// Offers is the response to the OfferRequest, if there was one.
	Offers *Offers `codec:"of,omitempty"`
}

func (r *SaveCheckpoints) SessionField() *string { return &r.Session }

func (r *SaveCheckpoints) Decide(d *core.Decision) (CheckpointsResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil || err != nil && !d.Streaming(e) {
		return CheckpointsResponse{}, err
	}
	if r.Offers != nil {
		return r.Offers.decide(d, e)
	}
	if record(d, e, r.Observed); len(r.Writes) == 0 {
		return CheckpointsResponse{}, nil
	}
	if d.CancelIfRevoked(e, r.Writes) {
		return CheckpointsResponse{}, nil
	}
	step := e.ID().StepID()
	if existing := slices.Collect(d.Checkpoints(step, e.Workspace)); len(existing) == 0 {
		// From now on the base workspace is not consulted, because its values may be inconsistent
		// with the new ones.
		for _, c := range query.Checkpoints(&d.View, e) {
			d.Put(&state.Checkpoint{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Name: c.Name, Value: c.Value})
		}
	}
	var changed []string
	values := map[string]*state.Value{}
	for c := range d.Checkpoints(step, e.Workspace) {
		values[c.Name] = c.Value
	}
	for _, w := range r.Writes {
		if w.Name == "" || len(w.Name) > MaxCheckpointNameBytes {
			return CheckpointsResponse{}, core.Refuse(core.CodeBadRequest,
				"the checkpoint name is %d bytes long: it must be 1 to %d bytes", len(w.Name), MaxCheckpointNameBytes)
		}
		c := &state.Checkpoint{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Name: w.Name}
		if w.Value != nil {
			value, err := d.Resolve(e.Workspace, *w.Value)
			if err != nil {
				return CheckpointsResponse{}, err
			}
			c.Value = &value
		}
		if e.Losses > 0 && !query.SameValue(values[w.Name], c.Value) {
			changed = append(changed, w.Name)
		}
		values[w.Name] = c.Value
		d.Put(c)
	}
	d.NoteCheckpoints(e, changed)
	if len(values) > MaxCheckpoints {
		return CheckpointsResponse{}, core.Refuse(core.CodeTooLarge,
			"step %s has more than %d checkpoints: store several values in one checkpoint", step, MaxCheckpoints)
	}
	return CheckpointsResponse{}, nil
}
