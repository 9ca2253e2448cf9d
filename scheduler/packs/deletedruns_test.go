package packs_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestForgottenRunIDsAreNotReused(t *testing.T) {
	t.Parallel()
	r, seen := rig.New(t), map[string]bool{}
	r.Session("S1", 8)
	for i := range 12 {
		r.IDs = rand.New(rand.NewPCG(1, 1)) // the same random characters each time
		run, pack := finishedRun(r), fmt.Sprint("P", i)
		if seen[run] {
			t.Fatalf("run ID %s was reused", run)
		}
		seen[run] = true
		r.OK(r.PackRequest(pack, run))
		r.OK(&packs.DeletePackedRuns{Pack: pack, Runs: []string{run}})
		r.OK(&packs.ForgetDeletedRuns{Packs: []string{pack, pack}})
	}
	if v := r.Store.View(); v.AnyPack() != nil || v.ForgottenRuns() != 12 || !v.HasRuns() {
		t.Errorf("pack %+v remains, with %d forgotten runs; HasRuns() = %v", v.AnyPack(), v.ForgottenRuns(), v.HasRuns())
	}
}

func TestForgottenRunsStayDeleted(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Session("S1", 8)
	deleted, packed, live := []string{finishedRun(r), finishedRun(r), finishedRun(r)}, finishedRun(r), finishedRun(r)
	r.OK(r.PackRequest("P", append([]string{packed}, deleted...)...))
	before := r.Store.View()
	for _, run := range deleted {
		r.OK(&packs.DeletePackedRuns{Pack: "P", Runs: []string{run}})
		r.OK(&packs.ForgetDeletedRuns{Packs: []string{"P"}})
	}
	lagging, frozen := r.Store.View(), r.Store.Freeze().View()
	later := finishedRun(r)
	for run, want := range map[string]bool{deleted[0]: true, deleted[2]: true, packed: false, live: false, later: false, "Report": false, "Revenues": false} {
		for _, v := range []*state.View{lagging, frozen, r.Store.View()} {
			handle := &state.Value{References: []state.Reference{{Kind: state.KindExecution, ID: run + ":1:1"}}}
			if query.IsDeleted(v, run) != want || core.HoldsDeletedHandle(v, handle) != want {
				t.Errorf("IsDeleted(%s) = %v at index %d, want %v, also for its handle", run, query.IsDeleted(v, run), v.Index(), want)
			}
		}
	}
	if p := before.PackByRun(deleted[0]); p == nil || !p.Has(deleted[0]) {
		t.Error("an earlier view has lost a packed run")
	}
	if epoch := lagging.RunEpoch(); epoch != 1 {
		t.Errorf("the epoch is %d, want 1", epoch)
	}
}
