package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// openMachine opens a session that has size GiB of memory and serves a workflow and a task.
func openMachine(r *rig.Rig, session string, size int64, needs state.Amounts) {
	r.Helper()
	w := r.Workspace()
	r.OK(&sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 99,
		Resources: state.Amounts{state.ResourceMemory: size * rig.GiB * state.AmountUnit},
		Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask, Resources: needs}}})
	r.MarkReady(session, w)
}

// oomKill ends an execution as if the kernel had OOM-killed it.
func oomKill(r *rig.Rig, id string, memory int64) {
	r.Helper()
	r.OK(&executions.ReportResult{Session: r.Execution(id).Session, Execution: id, Used: &state.Usage{Memory: memory, OOMKilled: true},
		Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Message: "killed", Crashed: true}}})
}

// startCaller starts a run, and returns its root and a function that makes the root's next call.
func startCaller(r *rig.Rig) (root string, next func(...func(*calls.SubmitStep)) string) {
	root = r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	number := int64(0)
	return root, func(changes ...func(*calls.SubmitStep)) string {
		number++
		request := rig.Call(r.Execution(root).Session, root, number)
		for _, change := range changes {
			change(request)
		}
		return r.OK(request).ExecutionID
	}
}

func TestExpectedMemory(t *testing.T) {
	t.Parallel()
	repeat := func(n int, peak int64, more ...int64) (all []int64) {
		for range n {
			all = append(all, peak)
		}
		return append(all, more...)
	}
	for name, c := range map[string]struct {
		needs   state.Amounts
		history []int64
		started int    // how many of five calls start
		reason  string // why the others wait
	}{
		"no history":                       {started: 5},
		"one sample is not enough":         {history: repeat(1, 3*rig.GiB), started: 5},
		"calls that fit start immediately": {history: repeat(2, rig.GiB), started: 5},
		"two fit":                          {history: []int64{3 * rig.GiB, rig.GiB}, started: 2, reason: "calls of this task have needed 3.0GiB of memory before. Other executions are expected to use 6.0GiB of the 7.2GiB available to tasks on S1"},
		"a tenth stays free":               {history: repeat(2, 4*rig.GiB), started: 1},
		"an oversized call runs alone":     {history: repeat(2, 11*rig.GiB), started: 1, reason: "no node has that much available, so it will run alone"},
		"one outlier among many":           {history: repeat(9, rig.GiB, 7*rig.GiB), started: 5},
		"old peaks are discarded":          {history: append(repeat(5, 7*rig.GiB), repeat(19, 1<<20)...), started: 5},
		"declared memory takes precedence": {needs: state.Amounts{state.ResourceMemory: 2 * rig.GiB * state.AmountUnit}, history: repeat(2, 7*rig.GiB), started: 4, reason: "it needs memory=2G"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			openMachine(r, "S1", 8, c.needs)
			_, next := startCaller(r)
			for _, peak := range c.history {
				r.FinishWithMemory(next(), peak)
			}
			ids := []string{next(), next(), next(), next(), next()}
			if got := r.AssignedIndexes(ids); len(got) != c.started {
				t.Fatalf("%d have started, want %d", len(got), c.started)
			}
			if got := r.PlacementOf(ids[4]); !strings.Contains(got, c.reason) {
				t.Errorf("the last call: %s", got)
			}
			for _, id := range ids { // each starts once the earlier ones have finished
				r.FinishWithMemory(id, 0)
			}
		})
	}
}

func TestSmallTasksAreNotTracked(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := startCaller(r)
	for range 3 {
		r.FinishWithMemory(next(), state.MinTrackedMemory-1)
	}
	e := r.Execution(next())
	if v := r.Store.View(); v.Hold(e) != nil || v.TargetHistory(e.Workspace, "m", "task").Peaks != nil {
		t.Error("memory was reserved or a peak was recorded")
	}
}

// Programs that used to work must not deadlock: a caller that uses a lot of memory does not block
// its own calls. It does block new runs.
func TestCallerDoesNotBlockItsCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	for range 2 {
		root, next := startCaller(r)
		r.FinishWithMemory(next(), 5*rig.GiB)
		r.FinishWithMemory(root, 5*rig.GiB)
	}
	root, next := startCaller(r)
	first, second := next(), next()
	other, _ := startCaller(r)
	if got := r.AssignedIndexes([]string{first, second, other}); len(got) != 1 || r.PlacementOf(first) != "S1" {
		t.Fatalf("started: %v", got)
	}
	r.FinishWithMemory(first, 5*rig.GiB)
	r.FinishWithMemory(second, 5*rig.GiB)
	if got := r.PlacementOf(other); !strings.Contains(got, "have needed 5.0GiB") {
		t.Errorf("the next run: %s", got)
	}
	r.FinishWithMemory(root, 5*rig.GiB)
	if got := r.PlacementOf(other); got != "S1" {
		t.Errorf("the next run, after the first: %s", got)
	}
}

func TestOOMIsRetriedWithMoreMemory(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "alpha", 4, nil)
	_, next := startCaller(r)
	retryLimit := 2
	retried, plain := next(func(c *calls.SubmitStep) { c.Retries = &state.Retries{Limit: &retryLimit} }), next()
	openMachine(r, "beta", 16, nil)
	oomKill(r, plain, 3*rig.GiB)
	want := "killed. It was using 3.0GiB of the 4.0GiB on alpha when the node ran out of memory. beta has 16.0GiB. With retries=, it would have been retried with more memory."
	if got := r.Execution(plain).Result.Error.Message; got != want {
		t.Errorf("without retries: %s", got)
	}
	onBeta := func(c *calls.SubmitStep) { c.Requires = rig.TagSet("node:beta") }
	r.FinishWithMemory(next(onBeta), 3*rig.GiB)
	others := []string{next(onBeta), next(onBeta), next(onBeta)}
	oomKill(r, retried, 3*rig.GiB)
	secondAttempt := state.ExtractRunID(retried) + ":2:2"
	if got := r.PlacementOf(
		secondAttempt,
	); !strings.Contains(
		got,
		"an earlier attempt ran out of memory, so it is expected to need 6.0GiB, and only beta has that",
	) {
		t.Errorf("the next attempt: %s", got)
	}
	r.Now++
	if got := r.PlacementOf(next()); got != "alpha" && got != "beta" {
		t.Errorf("a call queued behind the retry: %s", got)
	}
	r.FinishWithMemory(others[0], rig.GiB)
	r.FinishWithMemory(others[1], rig.GiB)
	if got := r.PlacementOf(secondAttempt); got != "beta" {
		t.Errorf("once memory is free: %s", got)
	}
}

// The usage of a cancelled execution arrives after its result. A repeated report adds nothing.
func TestUsageAfterTheResult(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := startCaller(r)
	id := next()
	r.OK(&runs.Cancel{Workspace: r.Workspace(), Execution: id})
	r.Drain()
	for range 2 {
		r.OK(&sessions.EndLease{Session: "S1", Execution: id, Used: &state.Usage{CPU: 7, Memory: rig.GiB}})
	}
	e := r.Execution(id)
	if peaks := r.Store.View().TargetHistory(e.Workspace, "m", "task").Peaks; e.Usage == nil || e.Usage.CPU != 7 || e.Result.Type != state.ResultCancelled || len(peaks) != 1 {
		t.Errorf("used %+v, result %v, peaks %v", e.Usage, e.Result.Type, peaks)
	}
}

// withMemoryHistory records that the task uses the given number of bytes, and returns a caller.
func withMemoryHistory(r *rig.Rig, memory int64) (root string, next func(...func(*calls.SubmitStep)) string) {
	root, next = startCaller(r)
	r.FinishWithMemory(next(), memory)
	r.FinishWithMemory(next(), memory)
	return root, next
}

// Tasks that have requested a result that is available or being computed will finish on their own,
// so other tasks wait for them.
func TestOnlyBlockedTasksCountAsWaiting(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := withMemoryHistory(r, 3*rig.GiB)
	done, _ := startCaller(r)
	r.FinishWithMemory(done, 0)
	running, _ := startCaller(r)
	ids := []string{next(), next(), next()}
	r.OK(&calls.AddDependency{Session: "S1", Execution: ids[0], On: []string{done}})
	r.OK(&calls.AddDependency{Session: "S1", Execution: ids[1], On: []string{running}})
	if got := r.AssignedIndexes(ids); len(got) != 2 {
		t.Errorf("started: %v", got)
	}
	r.OK(&calls.AddDependency{Session: "S1", Execution: ids[0], On: ids[2:]})
	r.OK(&calls.AddDependency{Session: "S1", Execution: ids[1], On: ids[2:]})
	if got := r.PlacementOf(ids[2]); got != "S1" {
		t.Errorf("when both wait for the third: %s", got)
	}
}

func TestMemoryIsReservedForOverdueCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := withMemoryHistory(r, 2*rig.GiB)
	retryLimit := 2
	large, first := next(func(c *calls.SubmitStep) { c.Retries = &state.Retries{Limit: &retryLimit} }), next()
	oomKill(r, large, 3*rig.GiB)
	large = large[:len(large)-1] + "2"
	r.Now++
	second := next()
	r.FinishWithMemory(first, rig.GiB)
	r.Now += placement.OverdueAfter
	third := next()
	if got := r.PlacementOf(third); !strings.Contains(got, "S1 is reserving its memory for "+large[:len(large)-2]) || r.Last.RecheckAt == 0 {
		t.Errorf("while another call is overdue: %s", got)
	}
	r.Now += placement.LongRunningAfter
	if r.Step(); r.PlacementOf(third) != "S1" {
		t.Errorf("when the blocking call is long-running: %s", r.PlacementOf(third))
	}
	r.FinishWithMemory(second, rig.GiB)
	fourth := next()
	r.FinishWithMemory(third, rig.GiB)
	if a, b := r.PlacementOf(large), r.PlacementOf(fourth); a != "S1" || b == "S1" {
		t.Errorf("the overdue call: %s; the call after it: %s", a, b)
	}
}

// The larger machine will never have capacity, because the caller holds its GPU.
func TestExpectedMemoryWithGPU(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	gpu := state.Amounts{state.ResourceGPU: state.AmountUnit}
	open := func(name string, size int64) {
		r.OK(&sessions.OpenSession{Session: name, Project: "p", Workspace: "w", Node: name, NodeName: name, Boot: "1", Slots: 9,
			Resources: state.Amounts{state.ResourceMemory: size * rig.GiB * state.AmountUnit, state.ResourceGPU: state.AmountUnit},
			Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Resources: gpu}, {Module: "m", Name: "task", Type: state.TypeTask, Resources: gpu}}})
		r.MarkReady(name, r.Workspace())
	}
	r.Workspace()
	open("alpha", 64)
	_, next := startCaller(r)
	open("beta", 8)
	for range 3 {
		id := next()
		if got := r.PlacementOf(id); got != "beta" {
			t.Fatal(got)
		}
		r.FinishWithMemory(id, 8*rig.GiB-1)
	}
}

// An attempt that may exceed the free memory, because its caller waits for it, must still wait
// until the previous attempt's process has exited.
func TestOvercommitWaitsForThePreviousAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: append(r.Store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "inner", Type: state.TypeTask})})
	r.Soft.Sessions["S1"].Serves[state.Class{Workspace: r.Workspace(), Module: "m", Target: "inner", Type: state.TypeTask}] = true
	_, next := withMemoryHistory(r, 5*rig.GiB)
	inner := func(c *calls.SubmitStep) { c.Target = "inner" }
	nested := rig.Call("S1", next(), 1)
	inner(nested)
	nested.Retries = &state.Retries{}
	first := r.OK(nested).ExecutionID // reserves no memory, as the target has no history yet
	r.FinishWithMemory(next(inner), 4*rig.GiB)
	r.FinishWithMemory(next(inner), 4*rig.GiB)

	alive := true
	r.Soft.Holds = func(_, execution string) bool { return execution != first || alive }
	r.OK(&executions.ReportResult{Session: "S1", Execution: first, Result: state.Result{Type: state.ResultTimeout}})
	r.Drain()
	second := strings.TrimSuffix(first, "1") + "2"
	if r.Execution(second).Session != "" {
		t.Fatal("the second attempt started while the first was alive")
	}
	alive = false
	r.Step()
	if got := r.PlacementOf(second); got != "S1" {
		t.Errorf("the second attempt did not start after the first exited: %s", got)
	}
}

// Callers do not pile up: an awaited call starts before the next caller, whether or not it fits in
// memory alongside its own caller.
func TestAwaitedCallsStartBeforeNewCallers(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{2 * rig.GiB, 4 * rig.GiB} {
		r := rig.New(t)
		openMachine(r, "S1", 8, nil)
		r.OK(&sessions.UpdateSession{Session: "S1", Targets: append(r.Store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "inner", Type: state.TypeTask})})
		r.Soft.Sessions["S1"].Serves[state.Class{Workspace: r.Workspace(), Module: "m", Target: "inner", Type: state.TypeTask}] = true
		_, next := withMemoryHistory(r, 5*rig.GiB)
		inner := func(c *calls.SubmitStep) { c.Target = "inner" }
		r.FinishWithMemory(next(inner), size)
		r.FinishWithMemory(next(inner), size)
		callers := []string{next(), next(), next()}
		r.Now++
		nested := rig.Call("S1", callers[0], 1)
		inner(nested)
		id := r.OK(nested).ExecutionID
		r.Drain()
		if got := r.AssignedIndexes(callers); len(got) != 1 || r.PlacementOf(id) != "S1" {
			t.Errorf("calls of %d GiB: started callers %v, and the call: %s", size/rig.GiB, got, r.PlacementOf(id))
		}
	}
}

// A new run waits for the memory of other runs, unless one of them has made a call that was
// deferred to it.
func TestRunThatSupersededCallIsAwaited(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		order  []string // oldest first
		starts bool
	}{
		"a call":             {[]string{"call", "run"}, true},
		"a call, indirectly": {[]string{"call", "run", "run"}, true},
		"only other runs":    {[]string{"run", "run", "run"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			openMachine(r, "S1", 8, nil)
			for range 2 {
				root, _ := startCaller(r)
				r.FinishWithMemory(root, 5*rig.GiB)
			}
			_, next := startCaller(r)
			var survivor string
			for _, kind := range c.order {
				if kind == "call" {
					next(func(q *calls.SubmitStep) {
						q.Target, q.Type, q.Defer, q.Delay = "flow", state.TypeWorkflow, &query.Params{}, 100
					})
					continue
				}
				q := rig.SubmitRun(r.Workspace(), r.Now)
				q.Defer, q.Delay = &query.Params{}, 100
				survivor = r.OK(q).ExecutionID
			}
			r.Now += 100
			if r.Drain(); (r.Execution(survivor).Session != "") != c.starts {
				t.Errorf("the last run: %s, want started %v", r.PlacementOf(survivor), c.starts)
			}
		})
	}
}
