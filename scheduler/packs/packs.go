package packs

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// PackRuns moves finished runs from the tables to a pack that has already been stored. The leader
// issues it for a few runs at a time. Runs that have changed since they were written, or are still
// needed, stay in the tables. It is idempotent.
type PackRuns struct {
	File      PackFile
	Workspace string
	// Before is the log time, in milliseconds, after which the runs must have had no activity.
	Before int64
	Runs   []PackedRun
	// Evict is the number of oldest cached values to evict to make room.
	Evict int
}

// PackFile describes a stored pack. Its fields match those of the pack's row.
type PackFile struct {
	ID          string
	BlobKey     string
	Size        int64
	First, Last int64
	Targets     []string
	RefsKey     string
}

func (f *PackFile) row(workspace string) *state.Pack {
	return &state.Pack{ID: f.ID, Workspace: workspace, BlobKey: f.BlobKey, Size: f.Size, First: f.First, Last: f.Last, Targets: f.Targets, RefsKey: f.RefsKey}
}

// putPack writes a pack's row, or deletes it if there is nothing left to record. A pack with no
// runs no longer needs its file.
func putPack(d *core.Decision, p *state.Pack) {
	if p.Runs == "" {
		p.BlobKey, p.RefsKey, p.Size, p.Targets = "", "", 0, nil
	}
	switch old := d.Pack(p.ID); {
	case p.Runs != "" || p.Removed != "":
		d.Put(p)
	case old != nil:
		d.Delete(old)
	}
}

// PackedRun is a run as it was written into a pack.
type PackedRun struct {
	ID string
	// Digest is the digest of the run's rows, as returned by state.EncodeRun.
	Digest uint64
	// Kept holds the run's cached values, which later calls may reuse.
	Kept []PackedCacheEntry
}

// PackedCacheEntry is a cached value: the value of an execution with a cache key.
type PackedCacheEntry struct {
	Workspace, Key, Execution string
	CreatedAt, CompletedAt    int64
	Value                     state.Value
	Sources                   []state.CacheSource `codec:",omitempty"`
	Code                      string              `codec:",omitempty"`
	Inputs                    *state.CacheInputs  `codec:",omitempty"`
}

func (r *PackRuns) Decide(d *core.Decision) (core.NoResponse, error) {
	pack := r.File.row(r.Workspace)
	if old := d.Pack(pack.ID); old != nil {
		if old.BlobKey != pack.BlobKey || old.Workspace != pack.Workspace {
			return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "a different pack already has ID %s", pack.ID)
		}
		*pack = *old
	}
	before := r.Before
	for _, a := range slices.Collect(d.Alerts()) {
		if a.EvaluatedUntil > r.Before {
			continue // already evaluated for all these runs
		}
		if err := alerts.EvaluateAlert(d, a, nil, true); err != nil { // alerts do not evaluate archived runs
			return core.NoResponse{}, err
		}
		if a = d.Alert(a.Workspace, a.Name); a.Resume != nil {
			before = min(before, a.EvaluatedUntil-1)
		}
	}
	if err := alerts.CreateDeskEmails(d); err != nil { // while the results are still available
		return core.NoResponse{}, err
	}
	ids := slices.Collect(pack.RunIDs())
	packed := r.packable(d, before)
	for _, run := range packed {
		eraseRun(d, run.ID)
		for i := range run.Kept {
			CacheValue(d, &run.Kept[i])
		}
		ids = append(ids, run.ID)
	}
	for range r.Evict {
		for k := range d.OldestCachedValues() {
			d.Delete(k)
			break
		}
	}
	if len(packed) > 0 {
		pack.Runs = state.JoinIDs(ids...)
		putPack(d, pack)
	}
	return core.NoResponse{}, nil
}

// packable returns the runs of the request that can be packed: those that are unchanged since they
// were written and that nothing else needs.
func (r *PackRuns) packable(d *core.Decision, before int64) (out []PackedRun) {
	batchRuns := map[string]bool{}
	for _, run := range r.Runs {
		row := d.Run(run.ID)
		if row == nil || row.Workspace != r.Workspace || d.PackByRun(run.ID) != nil {
			continue
		}
		if _, digest, err := state.EncodeRun(&d.View, run.ID); err == nil && digest == run.Digest {
			batchRuns[run.ID] = true
		}
	}
	for changed := true; changed; {
		changed = false
		for run := range batchRuns {
			if !Packable(&d.View, run, before, batchRuns) {
				delete(batchRuns, run)
				changed = true
			}
		}
	}
	for _, run := range r.Runs {
		if batchRuns[run.ID] {
			out = append(out, run)
		}
	}
	return out
}

// Packable reports whether a run can be removed from the tables along with the runs in batchRuns.
// The whole run must have finished permanently by log time before, and nothing that remains in the
// tables may share its outcome or wait for it.
func Packable(v *state.View, run string, before int64, batchRuns map[string]bool) bool {
	if v.IsTriggerArgument(run) {
		return false
	}
	for s := range v.Sweeps() {
		if state.ExtractRunID(s.Subject) == run {
			return false
		}
	}
	for e := range v.RunExecutions(run, 0) {
		if e.Result == nil || e.Lease > 0 || e.CompletedAt > before || query.Outcome(v, e.ID()) == nil {
			return false
		}
		for other := range v.Linked(e.ID()) {
			if other.Run != run && !batchRuns[other.Run] {
				return false
			}
		}
		for range v.Waiters(state.KindExecution, e.ID().String()) {
			return false
		}
	}
	for in := range v.RunInputs(run) {
		switch {
		case in.Response == nil && calls.IsAwaited(v, in.ID()), in.Response != nil && in.Response.CreatedAt > before:
			return false
		}
		for range v.Waiters(state.KindInput, in.ID().String()) {
			return false
		}
	}
	return true
}

// eraseRun removes the rows of a run. The run's own row is removed immediately, so that the run is
// read from its pack from now on.
func eraseRun(d *core.Decision, run string) {
	var rows []state.Row
	for r := range d.RunRows(run) {
		if rows = append(rows, r); len(rows) > d.Sizes.Erase {
			d.Put(&state.Sweep{ID: EraseSweepID(run), Kind: state.SweepErase, Subject: run})
			d.Delete(d.Run(run))
			return
		}
	}
	for _, r := range rows {
		d.Delete(r)
	}
}

func EraseSweepID(run string) string { return "erase " + run }

// SweepErase removes the remaining rows of a packed run.
func SweepErase(d *core.Decision, s *state.Sweep, limit int) (used int, done bool) {
	var rows []state.Row
	for r := range d.RunRows(s.Subject) {
		if rows = append(rows, r); len(rows) == limit {
			break
		}
	}
	for _, r := range rows {
		d.Delete(r)
	}
	return len(rows), len(rows) < limit
}

// CacheValue makes a value available under its cache key, unless the key already has a value that
// was created and completed later. It replaces values that were created and completed earlier.
func CacheValue(d *core.Decision, k *PackedCacheEntry) {
	var older []*state.CachedValue
	for old := range d.CachedValues(k.Workspace, k.Key) {
		switch {
		case old.CreatedAt >= k.CreatedAt && old.CompletedAt >= k.CompletedAt:
			return
		case old.CreatedAt <= k.CreatedAt && old.CompletedAt <= k.CompletedAt:
			older = append(older, old)
		}
	}
	for _, old := range older {
		d.Delete(old)
	}
	d.Put(&state.CachedValue{Workspace: k.Workspace, Key: k.Key, Execution: k.Execution, CreatedAt: k.CreatedAt,
		CompletedAt: k.CompletedAt, Value: k.Value, Sources: k.Sources, Code: k.Code, Inputs: k.Inputs})
}

// DeletePackedRuns permanently removes packed runs under the retention policy. Their IDs are not
// reused.
type DeletePackedRuns struct {
	Pack string
	Runs []string
}

func (r *DeletePackedRuns) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Pack(r.Pack)
	if old == nil {
		return core.NoResponse{}, nil // a duplicate
	}
	toRemove := map[string]bool{}
	for _, run := range r.Runs {
		toRemove[run] = old.Has(run)
	}
	var remaining, removed []string
	for run := range old.RunIDs() {
		if toRemove[run] {
			removed = append(removed, run)
		} else {
			remaining = append(remaining, run)
		}
	}
	if len(removed) == 0 {
		return core.NoResponse{}, nil
	}
	pack := *old
	pack.Runs, pack.Removed = state.JoinIDs(remaining...), state.JoinIDs(append(removed, old.RemovedRuns()...)...)
	putPack(d, &pack)
	return core.NoResponse{}, nil
}

// MergePacks replaces several packs of one workspace with a single pack that contains their runs.
type MergePacks struct {
	File PackFile
	From []MergedPack
}

// MergedPack describes one source pack of a merge.
type MergedPack struct {
	Pack string
	// Runs are the runs copied into the new pack. Runs that have since been removed from the source
	// pack are not read from the new pack either.
	Runs []string
}

func (r *MergePacks) Decide(d *core.Decision) (core.NoResponse, error) {
	pack := r.File.row("")
	if d.Pack(pack.ID) != nil {
		return core.NoResponse{}, nil // a duplicate
	}
	var runs, removed []string
	for _, from := range r.From {
		old := d.Pack(from.Pack)
		if old == nil || pack.Workspace != "" && old.Workspace != pack.Workspace {
			return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "pack %s is not available to merge", from.Pack)
		}
		copied := map[string]bool{} // a run may have moved to another of the packs, as a different version
		for _, run := range from.Runs {
			copied[run] = true
		}
		pack.Workspace = old.Workspace
		for run := range old.RunIDs() {
			if !copied[run] {
				return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
					"run %s of pack %s is missing from the new pack", run, from.Pack)
			}
			runs = append(runs, run)
		}
		removed = append(removed, old.RemovedRuns()...)
		d.Delete(old)
	}
	pack.Runs, pack.Removed = state.JoinIDs(runs...), state.JoinIDs(removed...)
	putPack(d, pack)
	return core.NoResponse{}, nil
}
