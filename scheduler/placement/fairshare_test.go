package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func user(f *rig.SimNode) *core.Principal {
	return f.Token(nil, core.RoleSubmit, "", query.AllWorkspaces)
}

// runningTasks returns the number of running tasks of each root's job.
func runningTasks(f *rig.SimNode, roots ...string) (counts []int) {
	for _, root := range roots {
		n := 0
		for id := range f.EndTimes {
			if f.Execution(id).JobID() == f.Execution(root).Run {
				n++
			}
		}
		counts = append(counts, n)
	}
	return counts
}

func run(f *rig.SimNode, ticks int) {
	f.Helper()
	for range ticks {
		f.Tick()
	}
}

func TestSingleCallGetsNextFreeCapacity(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"plain", "half", "gpu", "gpus", "db", "lock", "api", "mail", "from", "db_lock"} {
		for _, users := range []bool{false, true} {
			t.Run(fmt.Sprint(target, " with users: ", users), func(t *testing.T) {
				f := rig.NewSimNode(t)
				var ann, bob *core.Principal
				if users {
					ann, bob = user(f), user(f)
				}
				f.SubmitCalls(f.Start(ann), target, 300)
				run(f, 20)
				startIndex := len(f.Started)
				small := f.Start(bob)
				if target == "plain" && len(f.Started) > startIndex+1 { // a root that waits frees its slot again
					t.Errorf("%d calls of the sweep started with the new run", len(f.Started)-startIndex)
				}
				f.Commit()
				if n := f.Await(f.SubmitCalls(small, target, 1)[0], 10); n > 0 {
					t.Errorf("%d calls of the sweep started first", n)
				}
			})
		}
	}
}

// Each sweep holds one permit, so its usage is zero at the moment that permit is released.
func TestSingleCallStartsBeforeSeveralSweeps(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	small := f.Start(user(f))
	f.SubmitCalls(f.Start(user(f)), "db", 100)
	f.SubmitCalls(f.Start(user(f)), "db", 100)
	for range 10 {
		run(f, 3)
		if n := f.Await(f.SubmitCalls(small, "db", 1)[0], 10); n > 0 {
			t.Fatalf("%d calls of the sweeps started first", n)
		}
	}
}

func TestSlotsAreSharedByUserAndThenByRun(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	ann, bob := user(f), user(f)
	roots := []string{f.Start(ann), f.Start(ann), f.Start(ann), f.Start(bob)}
	// Long tasks must not accumulate more than their share.
	f.Duration = func(e *state.Execution) int64 {
		if e.Run == f.Execution(roots[0]).Run {
			return 50_000 + f.IDs.Int64N(10_000)
		}
		return 5000 + f.IDs.Int64N(1000)
	}
	for i, root := range roots {
		f.SubmitCalls(root, []string{"plain", "other"}[i%2], 200)
	}
	run(f, 20)
	for range 50 {
		if f.Tick(); !slices.Equal(runningTasks(f, roots...), []int{1, 1, 1, 3}) {
			t.Fatalf("running tasks per run = %v, want one for each of the first user's runs and three for the second user's run", runningTasks(f, roots...))
		}
	}
}

func TestSlotsInUseDoNotReduceTheShareOfGPUs(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	annRoot, bobRoot := f.Start(user(f)), f.Start(user(f))
	f.SubmitCalls(annRoot, "gpu", 100)
	f.SubmitCalls(bobRoot, "plain", 100)
	run(f, 10)
	f.Await(f.SubmitCalls(bobRoot, "gpu", 1)[0], 8)
}

func TestCalledWorkflowsShareTheJobOfTheirCaller(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	large, small := f.Start(nil), f.Start(nil)
	for _, id := range f.SubmitCalls(large, "flow", 5) {
		f.SubmitCalls(f.Execution(id).Result.Link, "plain", 50)
	}
	f.SubmitCalls(small, "plain", 100)
	if run(f, 20); !slices.Equal(runningTasks(f, large, small), []int{3, 3}) {
		t.Errorf("running tasks per job = %v, want three each", runningTasks(f, large, small))
	}
}

// With a single permit, every run's usage is zero whenever the permit is granted.
func TestRunsTakeTurnsForOnePermit(t *testing.T) {
	t.Parallel()
	for _, runs := range []int{2, 4} {
		f := rig.NewSimNode(t)
		for range runs {
			f.SubmitCalls(f.Start(nil), "lock", 50)
		}
		run(f, 41)
		counts := map[string]int{}
		for _, e := range f.Started[len(f.Started)-40:] {
			counts[e.Run]++
		}
		for run, n := range counts {
			if n != 40/runs {
				t.Errorf("one of %d runs, %s, got %d of 40 turns", runs, run, n)
			}
		}
	}
}

// More runs are waiting than placement considers in one batch (MaxLanes).
func TestSingleCallsOfManyRunsStartInOrder(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	var want, got []string
	for range 2 * placement.MaxLanes {
		want = append(want, f.SubmitCalls(f.Start(nil), "lock", 1)...)
	}
	run(f, len(want))
	for _, e := range f.Started {
		got = append(got, e.ID().String())
	}
	if !slices.Equal(got, want) {
		t.Errorf("the calls started in the order\n%v, want\n%v", got, want)
	}
}

func TestPriorityOutranksFairShare(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	highPriorityRun := rig.SubmitRun(f.W, f.Now)
	highPriorityRun.Priority = new(state.NormalPriority + 1)
	high := f.Commit(highPriorityRun)[0].Response.IDs().ExecutionID
	normal := f.Start(nil)
	f.SubmitCalls(high, "plain", 1000)
	id, since := f.SubmitCalls(normal, "plain", 1)[0], f.Now
	if reason := f.WaitReason(id); !strings.HasSuffix(reason, "goes first, because it has a higher priority") {
		t.Errorf("the call %s", reason)
	}
	if f.Await(id, 900); f.Now-since < 9*60_000 || f.Now-since > 11*60_000 {
		t.Errorf("the call started after %d s, want ten minutes", (f.Now-since)/1000)
	}
}

// Without a reservation, the sweeps would take each resource as soon as it became free.
func TestReservationPreventsStarvation(t *testing.T) {
	t.Parallel()
	for large, sweeps := range map[string][]string{
		"gpus": {"gpu"}, "gpu": {"half"}, "db_lock": {"db", "lock"}, "db_gpu": {"db", "gpu"}, "lock_api": {"lock", "api"},
		"api_mail": {"api", "mail"}, "from_to": {"from", "to"}, "db_from": {"db", "from"},
	} {
		t.Run(large, func(t *testing.T) {
			f := rig.NewSimNode(t)
			for _, target := range sweeps {
				f.SubmitCalls(f.Start(nil), target, 300)
			}
			run(f, 5)
			id, since := f.SubmitCalls(f.Start(nil), large, 1)[0], f.Now
			if f.Await(id, 200); f.Now-since > placement.ReserveAfter+2*170_000 {
				t.Errorf("the call started after %d s", (f.Now-since)/1000)
			}
		})
	}
}

func TestReservationIsExplainedAndYieldsToLighterUsers(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	f.Duration = func(*state.Execution) int64 { return 1_000_000 + int64(len(f.Started))*100_000 }
	annRoot, bobRoot := f.Start(user(f)), f.Start(user(f))
	small := f.SubmitCalls(annRoot, "gpu", 3)[2]
	large := f.SubmitCalls(bobRoot, "gpus", 1)[0]
	for len(f.EndTimes) == 2 {
		f.Tick()
	}
	want := fmt.Sprintf("is queued: the free resources on S1 are reserved for %[1]s:2 m/gpus, which is ahead in the queue and is waiting for more capacity; "+
		"run %[1]s goes first, because its user has fewer executions running (0 versus 1)", f.Execution(large).Run)
	if got := f.WaitReason(small); got != want {
		t.Errorf("the small call\n%s, want\n%s", got, want)
	}
	if n := f.Await(large, 50); n > 0 {
		t.Errorf("%d small calls started first", n)
	}
	f.SubmitCalls(bobRoot, "gpus", 5)
	if n := f.Await(small, 50); n > 0 {
		t.Errorf("%d more large calls started first", n)
	}
}

// A holder of one GPU calls a task that needs the other. Reserving both would deadlock.
func TestReservationDoesNotBlockCallsOfHolders(t *testing.T) {
	t.Parallel()
	for large, small := range map[string]string{"gpus": "gpu", "db_lock": "db"} {
		f := rig.NewSimNode(t)
		f.Duration = func(*state.Execution) int64 { return 1_000_000 }
		holder := f.SubmitCalls(f.Start(nil), map[string]string{"gpu": "gpu", "db": "db_lock"}[small], 1)[0]
		f.SubmitCalls(f.Start(nil), large, 1)
		f.Now += 2 * placement.ReserveAfter
		if id := f.SubmitCalls(holder, small, 1)[0]; f.Execution(id).Session == "" {
			t.Errorf("while %s is queued, the holder's call %s", large, f.WaitReason(id))
		}
	}
}

func TestReservationExpiresBehindLongRunningTask(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	f.Duration = func(*state.Execution) int64 { return 10 * placement.LongLivedAfter }
	root, since := f.Start(nil), f.Now
	f.SubmitCalls(root, "gpu", 1)
	f.SubmitCalls(f.Start(nil), "gpus", 1)
	f.Now += 2 * placement.ReserveAfter
	if f.Await(f.SubmitCalls(root, "gpu", 1)[0], 2000); f.Now-since < placement.LongLivedAfter {
		t.Errorf("the reservation expired after %d s", (f.Now-since)/1000)
	}
}

// The tasks that fill a run's share poll for another of its calls.
func TestUsageStopsCountingAfterALongWait(t *testing.T) {
	t.Parallel()
	f := rig.NewSimNode(t)
	f.Duration = func(e *state.Execution) int64 {
		return map[string]int64{"other": placement.LongLivedAfter, "plain": 60_000}[e.Target] + f.IDs.Int64N(1000)
	}
	pollingRoot, sweep := f.Start(nil), f.Start(nil)
	f.SubmitCalls(pollingRoot, "other", 4)
	f.SubmitCalls(sweep, "plain", 1000)
	f.Await(f.SubmitCalls(pollingRoot, "plain", 1)[0], 200)
}

// A backlog that lacks memory ranks first. It must not hide a call for which the holder of that
// memory is waiting.
func TestBacklogWithoutMemoryDoesNotHideOtherLanes(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	r := rig.New(t)
	w := r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: 99,
		Resources: state.Amounts{state.ResourceMemory: 8 * gib * state.AmountUnit},
		Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}}).WorkspaceID
	r.MarkReady("S1", w)
	other := r.Token(nil, core.RoleSubmit, "", query.AllWorkspaces)
	for range 3 {
		result := rig.ReportValue("S1", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "1")
		result.Used = &state.Usage{Memory: 5 * gib}
		r.OK(result)
	}
	holder := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	for range placement.MaxGatedPerBatch + 10 {
		r.Accepted(r.OnBehalfOf(other, rig.SubmitRun(w, r.Now)))
	}
	r.Now += 2 * state.NewRunDelay
	c := rig.Call("S1", holder, 1)
	c.Target, c.Type = "flow", state.TypeWorkflow
	called := r.Execution(r.OK(c).ExecutionID).Result.Link
	if r.Drain(); r.Execution(called).Session == "" {
		t.Errorf("the call has not started, so its caller holds the memory forever: %s", why.NewExplainer(r.Store.View()).Queued(r.Execution(called)))
	}
}

// With random sweeps keeping the node busy, a call of a new run starts within a time that does not
// depend on the size of the sweeps.
func TestWaitIsBounded(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	faulttest.NoRetry(t)
	// The slowest rate has a period of 170 s, and each of the four sweeps may have a turn first.
	const bound = placement.ReserveAfter + 5*170_000
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			f, random := rig.NewSimNode(t), rand.New(rand.NewPCG(seed, 2))
			users := []*core.Principal{nil, user(f), user(f)}
			submit := func(n int) string {
				return f.SubmitCalls(f.Start(users[random.IntN(len(users))]), rig.SimNodeTasks[random.IntN(len(rig.SimNodeTasks))].Name, n)[0]
			}
			for range 4 {
				submit(500)
				run(f, random.IntN(10))
			}
			for range 3 {
				since, id := f.Now, submit(1)
				if f.Await(id, 500); f.Now-since > bound {
					t.Errorf("%s started after %d s", f.Execution(id).Target, (f.Now-since)/1000)
				}
			}
		})
	}
}

// A call that needs a particular node gets its turn there, even while another run keeps starting
// the same target on another node.
func TestStartsOnOtherNodesDoNotUseUpRunsTurn(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	roots := []string{r.StartRoot()}
	w := r.Workspace()
	for range 2 {
		roots = append(roots, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
	}
	serves := map[state.Class]bool{}
	for _, target := range []string{"x", "y"} {
		serves[state.Class{Workspace: w, Module: "m", Target: target, Type: state.TypeTask}] = true
	}
	for _, s := range []string{"A", "B"} {
		r.OK(&sessions.OpenSession{Session: s, Project: "p", Workspace: "w", Node: "node-" + s, NodeName: s, Boot: "1", Slots: 1, Provides: state.Tags{"at": {s}}})
	}
	submit := func(root string, number int64, target, node string) string {
		r.Now++
		c := rig.Call("S1", root, number)
		c.Target, c.Requires = target, state.Tags{"at": {node}}
		return r.OK(c).ExecutionID
	}
	for n := range int64(10) {
		submit(roots[0], n+1, "y", "A")
		submit(roots[1], n+1, "x", "B")
	}
	single := submit(roots[2], 1, "x", "A")
	for _, s := range []string{"B", "A", "B", "A"} {
		r.Now += 1000
		r.Soft.Sessions[s] = query.SoftSession{Serves: serves}
		r.Step()
		delete(r.Soft.Sessions, s)
		r.Now += 10
		r.OK(rig.ReportValue(s, r.Last.Events[0].Execution.String(), "1"))
	}
	if r.Execution(single).Session == "" {
		t.Error("the single call was overtaken twice by the same run")
	}
}

// BenchmarkPlaceAmongRuns measures a batch that records a result and places the next of 100,000
// queued calls, which belong to one run or to many.
func BenchmarkPlaceAmongRuns(b *testing.B) {
	for _, runs := range []int{1, 10, 1000} {
		b.Run(fmt.Sprint(runs, " runs"), func(b *testing.B) {
			r := rig.New(&testing.T{})
			w := r.Workspace()
			r.Session("S1", 8)
			var roots []string
			for range runs {
				r.Now++
				roots = append(roots, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
			}
			r.Occupy("S1", 8, 0)
			for _, root := range roots {
				var calls []core.Request
				for n := range 100_000 / runs {
					calls = append(calls, rig.Call("S1", root, int64(n+1)))
				}
				for chunk := range slices.Chunk(calls, 250) {
					r.Now++
					r.Step(chunk...)
				}
			}
			r.Occupy("S1", 0, 0)
			r.Step()
			var working []state.ExecutionID
			r.Soft.Working = func() []state.ExecutionID { return working }
			r.Occupy("S1", 7, 0)
			for b.Loop() {
				for _, event := range r.Last.Events {
					if event.Kind == core.EventAssigned {
						working = append(working, event.Execution)
					}
				}
				ended := working[0]
				working = working[1:]
				r.Now++
				r.Step(rig.ReportValue("S1", ended.String(), "1"))
			}
		})
	}
}
