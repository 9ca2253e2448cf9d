package packs

import (
	"cmp"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ForgetDeletedRuns drops the IDs of the deleted runs from packs (../RULES.md 21). The leader issues
// it. It is idempotent.
type ForgetDeletedRuns struct {
	Packs []string
}

func (r *ForgetDeletedRuns) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, id := range r.Packs {
		if p := d.Pack(id); p != nil && p.Removed != "" {
			forgetDeletedRuns(d, p)
		}
	}
	return core.NoResponse{}, nil
}

func forgetDeletedRuns(d *core.Decision, old *state.Pack) {
	current := d.RunEpoch()
	for run := range strings.FieldsSeq(old.Removed) {
		if epoch, _ := state.ParseRunEpoch(run); epoch == current {
			d.Put(&state.Setting{Name: state.SettingRunEpoch, Value: current + 1})
			break
		}
	}
	w, pack := *d.Workspace(old.Workspace), *old
	w.ForgottenRuns += old.RemovedCount()
	w.ForgottenUntil = max(w.ForgottenUntil, cmp.Or(old.Last, d.Now)) // an empty pack has no times
	d.Put(&w)
	pack.Removed = ""
	putPack(d, &pack)
}
