package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// simPacker moves finished runs out of the tables, and restores them when a decision needs them.
// The property under test is that packing is transparent to all other actors.
type simPacker struct {
	*sim
	blobs   map[string]map[string][]state.Effect // rows by pack key and run
	packed  *state.View                          // view of the packed rows, or nil
	runs    string                               // the packs and runs in the packed view
	pending *packs.PackRuns                      // written, but not yet submitted
	n       int
}

// view returns the state that all actors see: the tables and the packed rows.
func (s *sim) view() *state.View {
	v := s.stores[s.leaderIndex].View()
	if s.packer.packed != nil {
		return v.WithFallback(s.packer.packed)
	}
	return v
}

// act packs some runs, or merges packs.
func (p *simPacker) act() {
	v := p.stores[p.leaderIndex].View()
	switch n := p.rng.IntN(100); {
	case p.faultsDisabled:
	case p.pending != nil && n < 80:
		p.send(p.pending, nil)
		p.pending = nil
	case p.pending == nil && n < 60:
		p.pending = p.write(v)
	case n > 96:
		p.merge(v)
	}
}

// newPackFile returns the description of a new pack file.
func (p *simPacker) newPackFile() packs.PackFile {
	p.n++
	return packs.PackFile{ID: fmt.Sprintf("P%d", p.n), BlobKey: fmt.Sprintf("blob%d", p.n), Size: 1}
}

// write builds a pack from some of a workspace's finished runs.
func (p *simPacker) write(v *state.View) *packs.PackRuns {
	cutoff := p.now - int64(p.rng.IntN(30))
	workspace, allRuns := "", map[string]bool{}
	for run := range p.oracle.runs {
		allRuns[run] = true
	}
	r := &packs.PackRuns{File: p.newPackFile(), Before: cutoff}
	rows := map[string][]state.Effect{}
	for _, id := range slices.Sorted(maps.Keys(allRuns)) {
		run := v.Run(id)
		if run == nil || workspace != "" && run.Workspace != workspace || p.rng.IntN(3) == 0 || !packs.Packable(v, id, cutoff, allRuns) && p.rng.IntN(10) > 0 {
			continue
		}
		effects, digest, err := state.EncodeRun(v, id)
		if err != nil {
			p.failf("encode %s: %v", id, err)
		}
		workspace, rows[id] = run.Workspace, effects
		r.Runs = append(r.Runs, packs.PackedRun{ID: id, Digest: digest, Kept: reusableValues(v, id)})
	}
	if len(rows) == 0 {
		return nil
	}
	r.Workspace, p.blobs[r.File.BlobKey] = workspace, rows
	return r
}

// reusableValues returns the values of a run that later calls may reuse.
func reusableValues(v *state.View, run string) (values []packs.PackedCacheEntry) {
	for e := range v.RunExecutions(run, 0) {
		if e.CacheKey != "" && e.Result != nil && e.Result.Type == state.ResultValue {
			values = append(values, packs.PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: e.ID().String(), CreatedAt: e.CreatedAt,
				CompletedAt: e.CompletedAt, Value: *e.Result.Value})
		}
	}
	return values
}

// merge replaces all packs of a workspace with one.
func (p *simPacker) merge(v *state.View) {
	r := &packs.MergePacks{File: p.newPackFile()}
	rows, workspace := map[string][]state.Effect{}, ""
	for pack := range v.Packs() {
		if workspace == "" || pack.Workspace == workspace {
			workspace = pack.Workspace
			from := packs.MergedPack{Pack: pack.ID}
			for run := range pack.RunIDs() {
				rows[run], from.Runs = p.blobs[pack.BlobKey][run], append(from.Runs, run)
			}
			r.From = append(r.From, from)
		}
	}
	p.blobs[r.File.BlobKey] = rows
	if len(r.From) > 0 {
		p.send(r, nil)
	}
}

// refreshPacked updates the view of the packed rows.
func (p *simPacker) refreshPacked() {
	v, runs := p.stores[p.leaderIndex].View(), ""
	var rows []state.Effect
	for pack := range v.Packs() {
		for run := range pack.RunIDs() {
			effects := p.blobs[pack.BlobKey][run]
			if effects == nil {
				p.failf("pack %s has no run %s", pack.ID, run)
			}
			if v.Run(run) != nil {
				p.failf("run %s is in the tables and in pack %s", run, pack.ID)
			}
			runs, rows = runs+pack.ID+" "+run+"\n", append(rows, effects...)
		}
	}
	if runs == p.runs {
		return
	}
	p.packed, p.runs = nil, runs
	if len(rows) > 0 {
		var err error
		if p.packed, err = state.NewView(rows); err != nil {
			p.failf("packed rows: %v", err)
		}
	}
}

// unpack restores a run and the runs that it links to, possibly in parts.
func (p *simPacker) unpack(run string) {
	v, seen := p.stores[p.leaderIndex].View(), map[string]bool{}
	var runs []packs.UnpackedRun
	var add func(run string)
	add = func(run string) {
		pack := v.PackByRun(run)
		if seen[run] || pack == nil || !pack.Has(run) {
			return
		}
		seen[run] = true
		runs = append(runs, packs.UnpackedRun{Run: run, Pack: pack.ID, Rows: p.blobs[pack.BlobKey][run], Digest: state.RowsDigest(p.blobs[pack.BlobKey][run])})
		for e := range p.packed.RunExecutions(run, 0) {
			if e.Result.Link != "" {
				add(runOf(e.Result.Link))
			}
		}
	}
	add(run)
	if len(runs) > 0 {
		if first := &runs[0]; p.rng.IntN(2) == 0 {
			n := p.rng.IntN(len(first.Rows))
			part := *first
			part.Rows, part.More = first.Rows[:n], true
			first.Rows = first.Rows[n:]
			p.inbox = append(p.inbox, pendingRequest{&packs.UnpackRuns{Runs: []packs.UnpackedRun{part}}, nil})
		}
		p.inbox = append(p.inbox, pendingRequest{&packs.UnpackRuns{Runs: runs}, nil})
	}
}

// unpackIfNeeded reports whether a reply requires a packed run, and if so restores the run and
// retries the request.
func (p *simPacker) unpackIfNeeded(m pendingRequest, r core.Reply) bool {
	switch request := m.request.(type) {
	case *packs.UnpackRuns:
		if r.Err != nil && p.faultsDisabled && !request.Runs[0].More { // as the leader does, even if no request needs the run any more
			p.unpack(request.Runs[0].Run)
		}
		return true
	case *packs.PackRuns, *packs.MergePacks, *packs.EraseLeftovers:
		return true
	}
	if r.Err == nil || r.Err.Code != core.CodePacked {
		return false
	}
	p.unpack(r.Err.Details["run"])
	p.inbox = append(p.inbox, m)
	return true
}

// checkPackReply reports whether a reply is about packs, which the oracle does not model.
func (o *oracle) checkPackReply(t *turn, r core.Request, reply core.Reply) (handled bool, err error) {
	switch r.(type) {
	case *packs.UnpackRuns:
		if reply.Err != nil && reply.Err.Code != packs.CodeBusy && reply.Err.Code != core.CodePacked {
			err = fmt.Errorf("unpacking was refused")
		}
		return true, err
	case *packs.PackRuns, *packs.EraseLeftovers:
		if reply.Err != nil {
			err = fmt.Errorf("packing was refused")
		}
		return true, err
	case *packs.MergePacks:
		return true, nil // refused when packs have changed
	}
	switch {
	case reply.Err == nil:
	case reply.Err.Code == core.CodePacked:
		return true, nil
	case reply.Err.Code == core.CodeFenced: // a late request about a packed execution
		return o.wasPacked(t, runOf(requestingExecution(r))), nil
	}
	return false, nil
}

// requestingExecution returns the execution on whose behalf a request is made, or "" for none.
func requestingExecution(r core.Request) string {
	switch r := r.(type) {
	case *calls.SubmitStep:
		return r.Parent
	case *executions.ReportResult:
		return r.Execution
	case *runs.CancelHandles:
		return r.Execution
	case *calls.SubmitInput:
		return r.Execution
	case *calls.AddDependency:
		return r.Execution
	case *executions.Suspend:
		return r.Execution
	case *assets.PersistAsset:
		return r.Execution
	case *assets.UseAsset:
		return r.Execution
	case *calls.SaveCheckpoints:
		return r.Execution
	}
	return ""
}

// wasPacked reports whether a run is packed, or was unpacked in the turn.
func (o *oracle) wasPacked(t *turn, run string) bool {
	if p := o.view.PackByRun(run); p != nil && p.Has(run) {
		return true
	}
	for _, m := range t.batch {
		if u, ok := m.request.(*packs.UnpackRuns); ok && slices.ContainsFunc(u.Runs, func(r packs.UnpackedRun) bool { return r.Run == run }) {
			return true
		}
	}
	return false
}
