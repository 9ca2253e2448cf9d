package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func countGates(r *rig.Rig) (n int) {
	for row := range r.Store.View().Rows() {
		if _, ok := row.(*state.Gate); ok {
			n++
		}
	}
	return n
}

// Limit names without free capacity add no cost to a step, however many there are. When their
// limits change, all calls that wait for them start.
func TestFullLimitNamesAreNotExamined(t *testing.T) { // not parallel: it counts allocations
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	allocsPerStep := func(customers int) float64 {
		r := rig.New(t)
		root := r.StartWithLimits(9_999, customer)
		w := r.Execution(root).Workspace
		r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name})
		ids := r.CallMany(root, customers)
		if started, gates := r.AssignedIndexes(ids), countGates(r); len(started) > 0 || gates != customers {
			t.Fatalf("%d have started, %d of %d are waiting behind gates", len(started), gates, customers)
		}
		allocs := testing.AllocsPerRun(20, func() {
			scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft})
		})
		r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name, Clear: true})
		r.Drain()
		if started := r.AssignedIndexes(ids); len(started) != customers {
			t.Errorf("%d of %d have started after the limit was cleared", len(started), customers)
		}
		r.Drain()
		if gates := countGates(r); gates > 0 {
			t.Errorf("%d gates remain", gates)
		}
		return allocs
	}
	if smallAllocs, largeAllocs := allocsPerStep(100), allocsPerStep(2_000); largeAllocs > 2*smallAllocs {
		t.Errorf("a step takes %.0f allocations with 2,000 names, %.0f with 100", largeAllocs, smallAllocs)
	}
}

// Each name's gate opens at its own time, and the earliest time is reported to the leader.
func TestGatesOpenOnTime(t *testing.T) {
	t.Parallel()
	customer := rig.RateLimit("customer:{id}", 1, 60_000)
	customer.Params = []state.LimitParam{{Index: 0}}
	r := rig.New(t)
	root := r.StartWithLimits(9_999, customer)
	first := r.CallWithInts(root, 1, 1, 1)
	r.Now += 20_000
	second := r.CallWithInts(root, 10, 2, 2)
	r.Drain()
	for _, want := range []int{1, 2} {
		if r.Last.RecheckAt <= r.Now {
			t.Fatalf("the leader's next wakeup is at %d, now is %d", r.Last.RecheckAt, r.Now)
		}
		r.Now = r.Last.RecheckAt
		r.Drain()
		if got := len(r.AssignedIndexes(first)) + len(r.AssignedIndexes(second)); got != 2+want {
			t.Errorf("%d have started after %d ms, want %d", got, r.Now-rig.Start, 2+want)
		}
	}
}

// Earlier versions had no gates. Calls that were queued by such a version still start.
func TestCallsWaitingWithoutGateStart(t *testing.T) {
	t.Parallel()
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	r := rig.New(t)
	root := r.StartWithLimits(9_999, customer)
	w := r.Execution(root).Workspace
	r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name})
	ids := r.CallMany(root, 300)
	scratch := r.Store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		for row := range r.Store.View().Rows() {
			if g, ok := row.(*state.Gate); ok {
				tx.Delete(g)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(r.Now).Encode(); err != nil || r.Store.Apply(data) != nil {
		t.Fatal(err)
	}
	r.Migrate()
	r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name, Clear: true})
	r.Drain()
	if started := r.AssignedIndexes(ids); len(started) != len(ids) {
		t.Errorf("%d of %d have started", len(started), len(ids))
	}
}

// If more names have free capacity than one batch examines, all of them get a turn.
func TestNamesTakeTurns(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const customers = placement.MaxGates + 50
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	r := rig.New(t)
	root := r.StartWithLimits(9_999, customer)
	w := r.Execution(root).Workspace
	r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name})
	var ids []string
	for n := range 3 * customers {
		ids = append(ids, r.CallWithInts(root, int64(n+1), n%customers)...)
	}
	r.Drain()
	r.Soft.Holds = func(string, string) bool { return false }
	r.Occupy("S1", 9_998, 0)
	r.OK(&settings.SetLimit{Workspace: w, Name: customer.Name, Clear: true})
	done := map[string]bool{}
	for len(done) < customers*3/2 {
		r.Now++
		r.Step()
		for _, i := range r.AssignedIndexes(ids) {
			if id := ids[i]; !done[id] {
				done[id] = true
				r.OK(rig.ReportValue("S1", id, "1"))
			}
		}
		if r.Now > rig.Start+5_000 {
			t.Fatal("no progress")
		}
	}
	if first := r.AssignedIndexes(ids[:customers]); len(first) != customers {
		t.Errorf("%d have started, but only %d of the first %d", len(r.AssignedIndexes(ids)), len(first), customers)
	}
}

// After a limit changes, every name is reexamined, but not all in one batch, because nothing could
// start until that batch finished.
func TestLimitChangeIsAppliedInBatches(t *testing.T) {
	t.Parallel()
	customer := rig.RateLimit("customer:{id}", 1, 3_600_000)
	customer.Params = []state.LimitParam{{Index: 0}}
	r := rig.New(t)
	root := r.StartWithLimits(9_999, customer)
	r.CallMany(root, 3*placement.MaxGates) // these start
	r.CallManyFrom(root, 3*placement.MaxGates, 3*placement.MaxGates)
	countLimitVersions := func() (n int) {
		byVersion := map[int64]int{}
		for row := range r.Store.View().Rows() {
			if g, ok := row.(*state.Gate); ok {
				byVersion[g.LimitsVersion]++
				n = max(n, len(byVersion))
			}
		}
		return n
	}
	if countLimitVersions() != 1 {
		t.Fatal("the gates differ before the change")
	}
	r.OK(&settings.SetLimit{Workspace: r.Execution(root).Workspace, Name: "other", Most: 1})
	if countLimitVersions() != 2 || !r.Last.More {
		t.Error("all names were examined in one batch")
	}
	if r.Drain(); countLimitVersions() != 1 || countGates(r) != 3*placement.MaxGates {
		t.Errorf("got %d gates with %d different limit versions", countGates(r), countLimitVersions())
	}
}

func TestArchivedWorkspacesHaveNoGates(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}})
	w := r.Execution(root).Workspace
	r.CallWithInts(root, 1, 1, 1)
	if countGates(r) == 0 {
		t.Fatal("no call is waiting")
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	if remaining := countGates(r); remaining != 0 {
		t.Errorf("%d gates remain", remaining)
	}
}
