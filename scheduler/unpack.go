package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// CodePacked means that the decision needs a packed run. The leader unpacks the run (Details "run")
// and retries, so this code never leaves the leader.
const CodePacked = "packed"

// CodeBusy means that the run is being packed. The leader retries.
const CodeBusy = "busy"

// requireUnpacked refuses a decision that needs a run that is packed and visible from the
// workspace.
func (d *decision) requireUnpacked(workspace, run string) error {
	if run == "" || d.Run(run) != nil {
		return nil
	}
	if p := VisiblePack(&d.View, workspace, run); p != nil && p.Has(run) {
		return &Error{Code: CodePacked, Message: "run " + run + " is packed", Details: map[string]string{"run": run}}
	}
	return nil
}

// VisiblePack returns the pack of a run as seen from a workspace, or nil if the run is not packed
// or belongs to another project.
func VisiblePack(v *state.View, workspace, run string) *state.Pack {
	p := v.PackByRun(run)
	if p == nil || p.Workspace != workspace && v.Project(p.Workspace) != v.Project(workspace) {
		return nil
	}
	return p
}

// requireAwaitedUnpacked calls requireUnpacked for the references in the awaited arguments.
// References in the resulting values need no check, because packed runs have already finished.
func (d *decision) requireAwaitedUnpacked(workspace string, waitFor []int, arguments []state.Value) error {
	for _, i := range waitFor {
		if i < 0 || i >= len(arguments) {
			continue
		}
		for _, ref := range arguments[i].References {
			if ref.Kind != state.KindExecution && ref.Kind != state.KindInput {
				continue
			}
			if err := d.requireUnpacked(workspace, state.ExtractRunID(ref.ID)); err != nil {
				return err
			}
		}
	}
	return nil
}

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

func (r *UnpackRuns) decide(d *decision) (Response, error) {
	for i := range r.Runs {
		if err := d.unpack(&r.Runs[i]); err != nil {
			return Response{}, err
		}
	}
	for _, run := range r.Runs {
		for e := range d.RunExecutions(run.Run, 0) {
			if run.More || e.Result == nil || e.Result.Link == "" || e.Result.Value != nil {
				continue
			}
			// The linked execution may still be in the tables although its run is being erased.
			if err := d.requireUnpacked(e.Workspace, state.ExtractRunID(e.Result.Link)); err != nil {
				return Response{}, err
			}
		}
	}
	return Response{}, nil
}

func (d *decision) unpack(r *UnpackedRun) error {
	if d.Run(r.Run) != nil {
		return nil // a duplicate
	}
	pack := d.Pack(r.Pack)
	if pack == nil || !pack.Has(r.Run) {
		return refuse(CodeBusy, "run %s is no longer in pack %s", r.Run, r.Pack)
	}
	erase := d.Sweep(eraseSweepID(r.Run))
	if erase != nil && !erase.Held {
		return refuse(CodeBusy, "run %s is being archived", r.Run)
	}
	for _, row := range r.Rows {
		if err := d.Load(row); err != nil {
			return err
		}
	}
	if r.More {
		d.Put(&state.Sweep{ID: eraseSweepID(r.Run), Kind: state.SweepErase, Subject: r.Run, Held: true})
		return nil
	}
	if d.LoadedDigest(r.Run) != r.Digest {
		return refuse(CodeBusy, "not all rows of run %s have been received", r.Run)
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
	d.putPack(&updated)
	return nil
}

// EraseLeftovers removes the runs that an earlier leader unpacked only partially. It is the first
// request of a new leader.
type EraseLeftovers struct{}

func (r *EraseLeftovers) decide(d *decision) (Response, error) {
	for s := range d.Sweeps() {
		if s.Held {
			released := *s
			released.Held = false
			d.Put(&released)
		}
	}
	return Response{}, nil
}
