package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestForgottenRunIDsAreNotReused(t *testing.T) {
	t.Parallel()
	r, seen := newRig(t), map[string]bool{}
	r.session("S1", 8)
	for i := range 12 {
		r.ids = rand.New(rand.NewPCG(1, 1)) // the same random characters each time
		run, pack := r.finishedRun(), fmt.Sprint("P", i)
		if seen[run] {
			t.Fatalf("run ID %s was reused", run)
		}
		seen[run] = true
		r.ok(r.packRequest(pack, run))
		r.ok(&DeletePackedRuns{Pack: pack, Runs: []string{run}})
		r.ok(&ForgetDeletedRuns{Packs: []string{pack, pack}})
	}
	if v := r.store.View(); v.AnyPack() != nil || v.ForgottenRuns() != 12 || !v.HasRuns() {
		t.Errorf("pack %+v remains, with %d forgotten runs; HasRuns() = %v", v.AnyPack(), v.ForgottenRuns(), v.HasRuns())
	}
}

func TestForgottenRunsStayDeleted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.session("S1", 8)
	deleted, packed, live := []string{r.finishedRun(), r.finishedRun(), r.finishedRun()}, r.finishedRun(), r.finishedRun()
	r.ok(r.packRequest("P", append([]string{packed}, deleted...)...))
	before := r.store.View()
	for _, run := range deleted {
		r.ok(&DeletePackedRuns{Pack: "P", Runs: []string{run}})
		r.ok(&ForgetDeletedRuns{Packs: []string{"P"}})
	}
	lagging, frozen := r.store.View(), r.store.Freeze().View()
	later := r.finishedRun()
	for run, want := range map[string]bool{deleted[0]: true, deleted[2]: true, packed: false, live: false, later: false, "Report": false, "Revenues": false} {
		for _, v := range []*state.View{lagging, frozen, r.store.View()} {
			handle := &state.Value{References: []state.Reference{{Kind: state.KindExecution, ID: run + ":1:1"}}}
			if IsDeleted(v, run) != want || holdsDeletedHandle(v, handle) != want {
				t.Errorf("IsDeleted(%s) = %v at index %d, want %v, also for its handle", run, IsDeleted(v, run), v.Index(), want)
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
