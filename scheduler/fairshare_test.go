package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// simNode simulates a node that runs tasks for given durations of log time. Root executions start,
// make their calls and then wait without a slot.
type simNode struct {
	*rig
	w              string
	endTimes       map[string]int64 // keyed by the ID of each running task
	duration       func(*state.Execution) int64
	started        []*state.Execution // tasks, in order
	lastCallNumber int64
}

const simNodeSlots = 6

var simNodeTasks = func() []state.DeclaredTarget {
	task := func(name string, gpus int64, limits ...state.DeclaredLimit) state.DeclaredTarget {
		t := state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask, Limits: limits}
		if gpus > 0 {
			t.Resources = state.Amounts{state.ResourceGPU: gpus}
		}
		return t
	}
	db, lock := state.DeclaredLimit{Name: "db", Max: 2}, state.DeclaredLimit{Name: "lock", Max: 1}
	api := state.DeclaredLimit{Name: "api", Rate: &state.Rate{Count: 2, Period: 30_000}}
	mail := state.DeclaredLimit{Name: "mail", Rate: &state.Rate{Count: 1, Period: 170_000}}
	from := state.DeclaredLimit{Name: "from:{a}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	to := state.DeclaredLimit{Name: "to:{a}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	return []state.DeclaredTarget{
		task("plain", 0), task("other", 0), task("half", state.AmountUnit/2), task("gpu", state.AmountUnit), task("gpus", 2*state.AmountUnit),
		task("db", 0, db), task("lock", 0, lock), task("api", 0, api), task("mail", 0, mail), task("from", 0, from), task("to", 0, to),
		task("db_lock", 0, db, lock), task("db_gpu", state.AmountUnit, db), task("lock_api", 0, lock, api), task("api_mail", 0, api, mail),
		task("from_to", 0, from, to), task("db_from", 0, db, from),
	}
}()

func newSimNode(t *testing.T) *simNode {
	f := &simNode{rig: newRig(t), endTimes: map[string]int64{}}
	// The durations differ, so that tasks rarely end together.
	f.duration = func(*state.Execution) int64 { return 10_000 + f.ids.Int64N(10_000) }
	f.w = f.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: simNodeSlots,
		Resources: state.Amounts{state.ResourceGPU: 2 * state.AmountUnit}, Targets: simNodeTasks}).WorkspaceID
	f.markReady("S1", f.w)
	for _, task := range simNodeTasks {
		f.soft.Sessions["S1"].Serves[task.Class(f.w)] = true
	}
	f.soft.Holds = func(_, execution string) bool { return f.endTimes[execution] > 0 }
	f.soft.Working = func() (ids []state.ExecutionID) {
		for name := range f.endTimes {
			ids = append(ids, f.execution(name).ID())
		}
		return ids
	}
	return f
}

// commit decides requests a millisecond later, and starts the tasks that are assigned.
func (f *simNode) commit(requests ...Request) (replies []Reply) {
	f.Helper()
	for more := true; more; more = f.last.More || len(replies) < len(requests) {
		f.now++
		f.occupy("S1", len(f.endTimes), 0)
		replies = append(replies, f.step(requests[len(replies):]...)...)
		for _, event := range f.last.Events {
			if e := f.store.View().Execution(event.Execution); event.Kind == EventAssigned && e.Type == state.TypeTask {
				f.endTimes[e.ID().String()], f.started = f.now+f.duration(e), append(f.started, e)
			}
		}
	}
	return replies
}

// tick advances the clock until the next task ends, or until the scheduler's next wakeup.
func (f *simNode) tick() {
	f.Helper()
	next, at := "", f.now+3_600_000
	if f.last.RecheckAt > 0 {
		at = f.last.RecheckAt
	}
	for id, end := range f.endTimes {
		if end < at || end == at && id > next {
			next, at = id, end
		}
	}
	if f.now = max(f.now, at); next == "" {
		f.commit()
		return
	}
	delete(f.endTimes, next)
	f.commit(reportValue("S1", next, "1"))
}

func (f *simNode) user() *Principal { return f.token(nil, RoleSubmit, "", AllWorkspaces) }

// start submits a run and waits until its root has started.
func (f *simNode) start(principal *Principal) (root string) {
	f.Helper()
	root = f.commit(f.onBehalfOf(principal, submitRun(f.w, f.now)))[0].Response.ExecutionID
	f.await(root, 100)
	return root
}

func (f *simNode) submitCalls(root, target string, n int) (ids []string) {
	f.Helper()
	var calls []Request
	for range n {
		f.lastCallNumber++
		c := call("S1", root, f.lastCallNumber)
		if c.Target, c.Arguments = target, intArgs(7); target == "flow" {
			c.Type = state.TypeWorkflow
		}
		calls = append(calls, c)
	}
	for _, reply := range f.commit(calls...) {
		ids = append(ids, reply.Response.ExecutionID)
	}
	return ids
}

// await runs until an execution has started, and returns how many other tasks started first.
func (f *simNode) await(id string, ticks int) (startedBefore int) {
	f.Helper()
	startIndex := len(f.started)
	for ; f.execution(id).Session == ""; f.tick() {
		if ticks--; ticks < 0 {
			f.Fatalf("%s %s is starved: %s", id, f.execution(id).Target, f.waitReason(id))
		}
	}
	if i := slices.IndexFunc(f.started[startIndex:], func(e *state.Execution) bool { return e.ID().String() == id }); i >= 0 {
		return i
	}
	return len(f.started) - startIndex
}

func (f *simNode) waitReason(id string) string {
	c := NewExplainer(f.store.View()).Causes(f.execution(id).ID(), f.now)[0]
	return c.Reason + "; " + c.Order
}

// runningTasks returns the number of running tasks of each root's job.
func (f *simNode) runningTasks(roots ...string) (counts []int) {
	for _, root := range roots {
		n := 0
		for id := range f.endTimes {
			if f.execution(id).JobID() == f.execution(root).Run {
				n++
			}
		}
		counts = append(counts, n)
	}
	return counts
}

func (f *simNode) run(ticks int) {
	f.Helper()
	for range ticks {
		f.tick()
	}
}

func TestSingleCallGetsNextFreeCapacity(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"plain", "half", "gpu", "gpus", "db", "lock", "api", "mail", "from", "db_lock"} {
		for _, users := range []bool{false, true} {
			t.Run(fmt.Sprint(target, " with users: ", users), func(t *testing.T) {
				f := newSimNode(t)
				var ann, bob *Principal
				if users {
					ann, bob = f.user(), f.user()
				}
				f.submitCalls(f.start(ann), target, 300)
				f.run(20)
				startIndex := len(f.started)
				small := f.start(bob)
				if target == "plain" && len(f.started) > startIndex+1 { // a root that waits frees its slot again
					t.Errorf("%d calls of the sweep started with the new run", len(f.started)-startIndex)
				}
				f.commit()
				if n := f.await(f.submitCalls(small, target, 1)[0], 10); n > 0 {
					t.Errorf("%d calls of the sweep started first", n)
				}
			})
		}
	}
}

// Each sweep holds one permit, so its usage is zero at the moment that permit is released.
func TestSingleCallStartsBeforeSeveralSweeps(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	small := f.start(f.user())
	f.submitCalls(f.start(f.user()), "db", 100)
	f.submitCalls(f.start(f.user()), "db", 100)
	for range 10 {
		f.run(3)
		if n := f.await(f.submitCalls(small, "db", 1)[0], 10); n > 0 {
			t.Fatalf("%d calls of the sweeps started first", n)
		}
	}
}

func TestSlotsAreSharedByUserAndThenByRun(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	ann, bob := f.user(), f.user()
	roots := []string{f.start(ann), f.start(ann), f.start(ann), f.start(bob)}
	// Long tasks must not accumulate more than their share.
	f.duration = func(e *state.Execution) int64 {
		if e.Run == f.execution(roots[0]).Run {
			return 50_000 + f.ids.Int64N(10_000)
		}
		return 5000 + f.ids.Int64N(1000)
	}
	for i, root := range roots {
		f.submitCalls(root, []string{"plain", "other"}[i%2], 200)
	}
	f.run(20)
	for range 50 {
		if f.tick(); !slices.Equal(f.runningTasks(roots...), []int{1, 1, 1, 3}) {
			t.Fatalf("running tasks per run = %v, want one for each of the first user's runs and three for the second user's run", f.runningTasks(roots...))
		}
	}
}

func TestSlotsInUseDoNotReduceTheShareOfGPUs(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	annRoot, bobRoot := f.start(f.user()), f.start(f.user())
	f.submitCalls(annRoot, "gpu", 100)
	f.submitCalls(bobRoot, "plain", 100)
	f.run(10)
	f.await(f.submitCalls(bobRoot, "gpu", 1)[0], 8)
}

func TestCalledWorkflowsShareTheJobOfTheirCaller(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	large, small := f.start(nil), f.start(nil)
	for _, id := range f.submitCalls(large, "flow", 5) {
		f.submitCalls(f.execution(id).Result.Link, "plain", 50)
	}
	f.submitCalls(small, "plain", 100)
	if f.run(20); !slices.Equal(f.runningTasks(large, small), []int{3, 3}) {
		t.Errorf("running tasks per job = %v, want three each", f.runningTasks(large, small))
	}
}

// With a single permit, every run's usage is zero whenever the permit is granted.
func TestRunsTakeTurnsForOnePermit(t *testing.T) {
	t.Parallel()
	for _, runs := range []int{2, 4} {
		f := newSimNode(t)
		for range runs {
			f.submitCalls(f.start(nil), "lock", 50)
		}
		f.run(41)
		counts := map[string]int{}
		for _, e := range f.started[len(f.started)-40:] {
			counts[e.Run]++
		}
		for run, n := range counts {
			if n != 40/runs {
				t.Errorf("one of %d runs, %s, got %d of 40 turns", runs, run, n)
			}
		}
	}
}

// More runs are waiting than placement considers in one batch (maxLanes).
func TestSingleCallsOfManyRunsStartInOrder(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	var want, got []string
	for range 2 * maxLanes {
		want = append(want, f.submitCalls(f.start(nil), "lock", 1)...)
	}
	f.run(len(want))
	for _, e := range f.started {
		got = append(got, e.ID().String())
	}
	if !slices.Equal(got, want) {
		t.Errorf("the calls started in the order\n%v, want\n%v", got, want)
	}
}

func TestPriorityOutranksFairShare(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	highPriorityRun := submitRun(f.w, f.now)
	highPriorityRun.Priority = new(state.NormalPriority + 1)
	high, normal := f.commit(highPriorityRun)[0].Response.ExecutionID, f.start(nil)
	f.submitCalls(high, "plain", 1000)
	id, since := f.submitCalls(normal, "plain", 1)[0], f.now
	if reason := f.waitReason(id); !strings.HasSuffix(reason, "goes first, because it has a higher priority") {
		t.Errorf("the call %s", reason)
	}
	if f.await(id, 900); f.now-since < 9*60_000 || f.now-since > 11*60_000 {
		t.Errorf("the call started after %d s, want ten minutes", (f.now-since)/1000)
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
			f := newSimNode(t)
			for _, target := range sweeps {
				f.submitCalls(f.start(nil), target, 300)
			}
			f.run(5)
			id, since := f.submitCalls(f.start(nil), large, 1)[0], f.now
			if f.await(id, 200); f.now-since > reserveAfter+2*170_000 {
				t.Errorf("the call started after %d s", (f.now-since)/1000)
			}
		})
	}
}

func TestReservationIsExplainedAndYieldsToLighterUsers(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	f.duration = func(*state.Execution) int64 { return 1_000_000 + int64(len(f.started))*100_000 }
	annRoot, bobRoot := f.start(f.user()), f.start(f.user())
	small := f.submitCalls(annRoot, "gpu", 3)[2]
	large := f.submitCalls(bobRoot, "gpus", 1)[0]
	for len(f.endTimes) == 2 {
		f.tick()
	}
	want := fmt.Sprintf("is queued: the free resources on S1 are reserved for %[1]s:2 m/gpus, which is ahead in the queue and is waiting for more capacity; "+
		"run %[1]s goes first, because its user has fewer executions running (0 versus 1)", f.execution(large).Run)
	if got := f.waitReason(small); got != want {
		t.Errorf("the small call\n%s, want\n%s", got, want)
	}
	if n := f.await(large, 50); n > 0 {
		t.Errorf("%d small calls started first", n)
	}
	f.submitCalls(bobRoot, "gpus", 5)
	if n := f.await(small, 50); n > 0 {
		t.Errorf("%d more large calls started first", n)
	}
}

// A holder of one GPU calls a task that needs the other. Reserving both would deadlock.
func TestReservationDoesNotBlockCallsOfHolders(t *testing.T) {
	t.Parallel()
	for large, small := range map[string]string{"gpus": "gpu", "db_lock": "db"} {
		f := newSimNode(t)
		f.duration = func(*state.Execution) int64 { return 1_000_000 }
		holder := f.submitCalls(f.start(nil), map[string]string{"gpu": "gpu", "db": "db_lock"}[small], 1)[0]
		f.submitCalls(f.start(nil), large, 1)
		f.now += 2 * reserveAfter
		if id := f.submitCalls(holder, small, 1)[0]; f.execution(id).Session == "" {
			t.Errorf("while %s is queued, the holder's call %s", large, f.waitReason(id))
		}
	}
}

func TestReservationExpiresBehindLongRunningTask(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	f.duration = func(*state.Execution) int64 { return 10 * longLivedAfter }
	root, since := f.start(nil), f.now
	f.submitCalls(root, "gpu", 1)
	f.submitCalls(f.start(nil), "gpus", 1)
	f.now += 2 * reserveAfter
	if f.await(f.submitCalls(root, "gpu", 1)[0], 2000); f.now-since < longLivedAfter {
		t.Errorf("the reservation expired after %d s", (f.now-since)/1000)
	}
}

// The tasks that fill a run's share poll for another of its calls.
func TestUsageStopsCountingAfterALongWait(t *testing.T) {
	t.Parallel()
	f := newSimNode(t)
	f.duration = func(e *state.Execution) int64 {
		return map[string]int64{"other": longLivedAfter, "plain": 60_000}[e.Target] + f.ids.Int64N(1000)
	}
	pollingRoot, sweep := f.start(nil), f.start(nil)
	f.submitCalls(pollingRoot, "other", 4)
	f.submitCalls(sweep, "plain", 1000)
	f.await(f.submitCalls(pollingRoot, "plain", 1)[0], 200)
}

// A backlog that lacks memory ranks first. It must not hide a call for which the holder of that
// memory is waiting.
func TestBacklogWithoutMemoryDoesNotHideOtherLanes(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	r := newRig(t)
	w := r.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node-S1", NodeName: "S1", Boot: "1", Slots: 99,
		Resources: state.Amounts{state.ResourceMemory: 8 * gib * state.AmountUnit},
		Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}}).WorkspaceID
	r.markReady("S1", w)
	other := r.token(nil, RoleSubmit, "", AllWorkspaces)
	for range 3 {
		result := reportValue("S1", r.ok(submitRun(w, r.now)).ExecutionID, "1")
		result.Used = &state.Usage{Memory: 5 * gib}
		r.ok(result)
	}
	holder := r.ok(submitRun(w, r.now)).ExecutionID
	for range maxGatedPerBatch + 10 {
		r.ok(r.onBehalfOf(other, submitRun(w, r.now)))
	}
	r.now += 2 * state.NewRunDelay
	c := call("S1", holder, 1)
	c.Target, c.Type = "flow", state.TypeWorkflow
	called := r.execution(r.ok(c).ExecutionID).Result.Link
	if r.drain(); r.execution(called).Session == "" {
		t.Errorf("the call has not started, so its caller holds the memory forever: %s", NewExplainer(r.store.View()).Queued(r.execution(called)))
	}
}

// With random sweeps keeping the node busy, a call of a new run starts within a time that does not
// depend on the size of the sweeps.
func TestWaitIsBounded(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	faulttest.NoRetry(t)
	// The slowest rate has a period of 170 s, and each of the four sweeps may have a turn first.
	const bound = reserveAfter + 5*170_000
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			f, random := newSimNode(t), rand.New(rand.NewPCG(seed, 2))
			users := []*Principal{nil, f.user(), f.user()}
			submit := func(n int) string {
				return f.submitCalls(f.start(users[random.IntN(len(users))]), simNodeTasks[random.IntN(len(simNodeTasks))].Name, n)[0]
			}
			for range 4 {
				submit(500)
				f.run(random.IntN(10))
			}
			for range 3 {
				since, id := f.now, submit(1)
				if f.await(id, 500); f.now-since > bound {
					t.Errorf("%s started after %d s", f.execution(id).Target, (f.now-since)/1000)
				}
			}
		})
	}
}

// A call that needs a particular node gets its turn there, even while another run keeps starting
// the same target on another node.
func TestStartsOnOtherNodesDoNotUseUpRunsTurn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	roots := []string{r.startRoot()}
	w := r.workspace()
	for range 2 {
		roots = append(roots, r.ok(submitRun(w, r.now)).ExecutionID)
	}
	serves := map[state.Class]bool{}
	for _, target := range []string{"x", "y"} {
		serves[state.Class{Workspace: w, Module: "m", Target: target, Type: state.TypeTask}] = true
	}
	for _, s := range []string{"A", "B"} {
		r.ok(&OpenSession{Session: s, Project: "p", Workspace: "w", Node: "node-" + s, NodeName: s, Boot: "1", Slots: 1, Provides: state.Tags{"at": {s}}})
	}
	submit := func(root string, number int64, target, node string) string {
		r.now++
		c := call("S1", root, number)
		c.Target, c.Requires = target, state.Tags{"at": {node}}
		return r.ok(c).ExecutionID
	}
	for n := range int64(10) {
		submit(roots[0], n+1, "y", "A")
		submit(roots[1], n+1, "x", "B")
	}
	single := submit(roots[2], 1, "x", "A")
	for _, s := range []string{"B", "A", "B", "A"} {
		r.now += 1000
		r.soft.Sessions[s] = SoftSession{Serves: serves}
		r.step()
		delete(r.soft.Sessions, s)
		r.now += 10
		r.ok(reportValue(s, r.last.Events[0].Execution.String(), "1"))
	}
	if r.execution(single).Session == "" {
		t.Error("the single call was overtaken twice by the same run")
	}
}
