package packs

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CodeBusy means that the run is being packed. The leader retries.
const CodeBusy = "busy"

// UnpackRuns restores packed runs to the tables. The leader issues this request itself. The targets
// of their links must be in the tables or in the same request.
type UnpackRuns struct {
	Runs []UnpackedRun
}

// UnpackedRun is a run from a pack, or a part of one.
type UnpackedRun struct {
	Run, Pack string
	// Rows are the rows as they are stored in the pack, with the run's own row last.
	Rows []state.Effect
	// More reports that more parts follow. The parts received so far are erased if the leader
	// changes before the last one.
	More bool
	// Digest is the state.RowsDigest of the rows of all parts.
	Digest uint64
}

func (r *UnpackRuns) Decide(d *core.Decision) (core.NoResponse, error) {
	for i := range r.Runs {
		if err := unpack(d, &r.Runs[i]); err != nil {
			return core.NoResponse{}, err
		}
	}
	for _, run := range r.Runs {
		for e := range d.RunExecutions(run.Run, 0) {
			if run.More || e.Result == nil || e.Result.Link == "" || e.Result.Value != nil {
				continue
			}
			// The linked execution may still be in the tables although its run is being erased.
			if err := d.RequireUnpacked(e.Workspace, state.ExtractRunID(e.Result.Link)); err != nil {
				return core.NoResponse{}, err
			}
		}
	}
	return core.NoResponse{}, nil
}

func unpack(d *core.Decision, r *UnpackedRun) error {
	if d.Run(r.Run) != nil {
		return nil // a duplicate
	}
	pack := d.Pack(r.Pack)
	if pack == nil || !pack.Has(r.Run) {
		return core.Refuse(CodeBusy, "run %s is no longer in pack %s", r.Run, r.Pack)
	}
	erase := d.Sweep(EraseSweepID(r.Run))
	if erase != nil && !erase.Held {
		return core.Refuse(CodeBusy, "run %s is being archived", r.Run)
	}
	for _, row := range r.Rows {
		if err := d.Load(row); err != nil {
			return err
		}
	}
	if r.More {
		d.Put(&state.Sweep{ID: EraseSweepID(r.Run), Kind: state.SweepErase, Subject: r.Run, Held: true})
		return nil
	}
	if d.LoadedDigest(r.Run) != r.Digest {
		return core.Refuse(CodeBusy, "not all rows of run %s have been received", r.Run)
	}
	if erase != nil {
		d.Delete(erase)
	}
	var remaining []string
	for id := range pack.RunIDs() {
		if id != r.Run {
			remaining = append(remaining, id)
		}
	}
	updated := *pack
	updated.Runs = state.JoinIDs(remaining...)
	putPack(d, &updated)
	return nil
}

// EraseLeftovers removes the runs that an earlier leader unpacked only partially. It is the first
// request of a new leader.
type EraseLeftovers struct{}

func (r *EraseLeftovers) Decide(d *core.Decision) (core.NoResponse, error) {
	for s := range d.Sweeps() {
		if s.Held {
			released := *s
			released.Held = false
			d.Put(&released)
		}
	}
	return core.NoResponse{}, nil
}
