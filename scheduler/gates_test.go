package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// callMany calls the task from the root, once for each of count customers.
func (r *rig) callMany(root string, count int) (ids []string) {
	r.Helper()
	return r.callManyFrom(root, 0, count)
}

// callManyFrom is like callMany for a root that has already made the given number of calls.
func (r *rig) callManyFrom(root string, previous, count int) (ids []string) {
	r.Helper()
	for n := 0; n < count; n += 100 {
		var calls []Request
		for i := range 100 {
			c := call("S1", root, int64(previous+n+i+1))
			c.Arguments = intArgs(n + i)
			calls = append(calls, c)
		}
		for _, reply := range r.step(calls...) {
			ids = append(ids, reply.Response.ExecutionID)
		}
	}
	r.drain()
	return ids
}

func (r *rig) countGates() (n int) {
	for row := range r.store.View().Rows() {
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
		r := newRig(t)
		root := r.startWithLimits(9_999, customer)
		w := r.execution(root).Workspace
		r.ok(&SetLimit{Workspace: w, Name: customer.Name})
		ids := r.callMany(root, customers)
		if started, gates := r.assignedIndexes(ids), r.countGates(); len(started) > 0 || gates != customers {
			t.Fatalf("%d have started, %d of %d are waiting behind gates", len(started), gates, customers)
		}
		allocs := testing.AllocsPerRun(20, func() {
			Step(r.store.Scratch(), Input{Now: r.now, Random: r.ids, Soft: r.soft})
		})
		r.ok(&SetLimit{Workspace: w, Name: customer.Name, Clear: true})
		r.drain()
		if started := r.assignedIndexes(ids); len(started) != customers {
			t.Errorf("%d of %d have started after the limit was cleared", len(started), customers)
		}
		r.drain()
		if gates := r.countGates(); gates > 0 {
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
	customer := rateLimit("customer:{id}", 1, 60_000)
	customer.Params = []state.LimitParam{{Index: 0}}
	r := newRig(t)
	root := r.startWithLimits(9_999, customer)
	first := r.callWithInts(root, 1, 1, 1)
	r.now += 20_000
	second := r.callWithInts(root, 10, 2, 2)
	r.drain()
	for _, want := range []int{1, 2} {
		if r.last.RecheckAt <= r.now {
			t.Fatalf("the leader's next wakeup is at %d, now is %d", r.last.RecheckAt, r.now)
		}
		r.now = r.last.RecheckAt
		r.drain()
		if got := len(r.assignedIndexes(first)) + len(r.assignedIndexes(second)); got != 2+want {
			t.Errorf("%d have started after %d ms, want %d", got, r.now-start, 2+want)
		}
	}
}

// Earlier versions had no gates. Calls that were queued by such a version still start.
func TestCallsWaitingWithoutGateStart(t *testing.T) {
	t.Parallel()
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	r := newRig(t)
	root := r.startWithLimits(9_999, customer)
	w := r.execution(root).Workspace
	r.ok(&SetLimit{Workspace: w, Name: customer.Name})
	ids := r.callMany(root, 300)
	scratch := r.store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		for row := range r.store.View().Rows() {
			if g, ok := row.(*state.Gate); ok {
				tx.Delete(g)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(r.now).Encode(); err != nil || r.store.Apply(data) != nil {
		t.Fatal(err)
	}
	r.step()
	r.ok(&SetLimit{Workspace: w, Name: customer.Name, Clear: true})
	r.drain()
	if started := r.assignedIndexes(ids); len(started) != len(ids) {
		t.Errorf("%d of %d have started", len(started), len(ids))
	}
}

// If more names have free capacity than one batch examines, all of them get a turn.
func TestNamesTakeTurns(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const customers = maxGates + 50
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	r := newRig(t)
	root := r.startWithLimits(9_999, customer)
	w := r.execution(root).Workspace
	r.ok(&SetLimit{Workspace: w, Name: customer.Name})
	var ids []string
	for n := range 3 * customers {
		ids = append(ids, r.callWithInts(root, int64(n+1), n%customers)...)
	}
	r.drain()
	r.soft.Holds = func(string, string) bool { return false }
	r.occupy("S1", 9_998, 0)
	r.ok(&SetLimit{Workspace: w, Name: customer.Name, Clear: true})
	done := map[string]bool{}
	for len(done) < customers*3/2 {
		r.now++
		r.step()
		for _, i := range r.assignedIndexes(ids) {
			if id := ids[i]; !done[id] {
				done[id] = true
				r.ok(reportValue("S1", id, "1"))
			}
		}
		if r.now > start+5_000 {
			t.Fatal("no progress")
		}
	}
	if first := r.assignedIndexes(ids[:customers]); len(first) != customers {
		t.Errorf("%d have started, but only %d of the first %d", len(r.assignedIndexes(ids)), len(first), customers)
	}
}

// After a limit changes, every name is reexamined, but not all in one batch, because nothing could
// start until that batch finished.
func TestLimitChangeIsAppliedInBatches(t *testing.T) {
	t.Parallel()
	customer := rateLimit("customer:{id}", 1, 3_600_000)
	customer.Params = []state.LimitParam{{Index: 0}}
	r := newRig(t)
	root := r.startWithLimits(9_999, customer)
	r.callMany(root, 3*maxGates) // these start
	r.callManyFrom(root, 3*maxGates, 3*maxGates)
	countLimitVersions := func() (n int) {
		byVersion := map[int64]int{}
		for row := range r.store.View().Rows() {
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
	r.ok(&SetLimit{Workspace: r.execution(root).Workspace, Name: "other", Most: 1})
	if countLimitVersions() != 2 || !r.last.More {
		t.Error("all names were examined in one batch")
	}
	if r.drain(); countLimitVersions() != 1 || r.countGates() != 3*maxGates {
		t.Errorf("got %d gates with %d different limit versions", r.countGates(), countLimitVersions())
	}
}

func TestArchivedWorkspacesHaveNoGates(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startWithLimits(9, state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}})
	w := r.execution(root).Workspace
	r.callWithInts(root, 1, 1, 1)
	if r.countGates() == 0 {
		t.Fatal("no call is waiting")
	}
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	if remaining := r.countGates(); remaining != 0 {
		t.Errorf("%d gates remain", remaining)
	}
}
