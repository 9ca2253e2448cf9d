package rig

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// RowsToPack returns the rows that a pack file would contain for each run.
func (r *Rig) RowsToPack(runs ...string) map[string][]state.Effect {
	r.Helper()
	rows := map[string][]state.Effect{}
	for _, run := range runs {
		effects, _, err := state.EncodeRun(r.Store.View(), run)
		if err != nil {
			r.Fatal(err)
		}
		rows[run] = effects
	}
	return rows
}

// PackRequest returns a request to pack the given runs of workspace w in their current state.
func (r *Rig) PackRequest(pack string, runs ...string) *packs.PackRuns {
	r.Helper()
	q := &packs.PackRuns{File: packs.PackFile{ID: pack, BlobKey: "key of " + pack, Size: 1, First: 1, Last: 2}, Workspace: r.Workspace(), Before: r.Now}
	for _, run := range runs {
		_, digest, err := state.EncodeRun(r.Store.View(), run)
		if err != nil {
			r.Fatal(err)
		}
		q.Runs = append(q.Runs, packs.PackedRun{ID: run, Digest: digest})
	}
	return q
}

func (r *Rig) PackOf(run string) string {
	if p := r.Store.View().PackByRun(run); p != nil {
		return p.ID
	}
	return ""
}

// EncodedRows is a cmp option for comparing encoded rows.
var EncodedRows = cmpopts.IgnoreUnexported(state.Effect{}, state.Period{}, membership.RaiseSchema{})
