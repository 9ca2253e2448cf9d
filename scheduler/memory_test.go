package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const gib = 1 << 30

// openMachine opens a session that has size GiB of memory and serves a workflow and a task.
func (r *rig) openMachine(session string, size int64, needs state.Amounts) {
	r.Helper()
	w := r.workspace()
	r.ok(&OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 99,
		Resources: state.Amounts{state.ResourceMemory: size * gib * state.AmountUnit},
		Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "task", Type: state.TypeTask, Resources: needs}}})
	r.markReady(session, w)
}

// finishWithMemory completes an execution with a value, reporting the given memory usage in bytes.
func (r *rig) finishWithMemory(id string, memory int64) {
	r.Helper()
	result := reportValue(r.execution(id).Session, id, "1")
	result.Used = &state.Usage{Memory: memory}
	r.ok(result)
}

// oomKill ends an execution as if the kernel had OOM-killed it.
func (r *rig) oomKill(id string, memory int64) {
	r.Helper()
	r.ok(&ReportResult{Session: r.execution(id).Session, Execution: id, Used: &state.Usage{Memory: memory, OOMKilled: true},
		Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Message: "killed", Crashed: true}}})
}

// startCaller starts a run, and returns its root and a function that makes the root's next call.
func (r *rig) startCaller() (root string, next func(...func(*SubmitStep)) string) {
	root = r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	number := int64(0)
	return root, func(changes ...func(*SubmitStep)) string {
		number++
		request := call(r.execution(root).Session, root, number)
		for _, change := range changes {
			change(request)
		}
		return r.ok(request).ExecutionID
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
		"one sample is not enough":         {history: repeat(1, 3*gib), started: 5},
		"calls that fit start immediately": {history: repeat(2, gib), started: 5},
		"two fit":                          {history: []int64{3 * gib, gib}, started: 2, reason: "calls of this task have needed 3 GiB of memory before. Other executions are expected to use 6 GiB of the 7.2 GiB available to tasks on S1"},
		"a tenth stays free":               {history: repeat(2, 4*gib), started: 1},
		"an oversized call runs alone":     {history: repeat(2, 11*gib), started: 1, reason: "no node has that much available, so it will run alone"},
		"one outlier among many":           {history: repeat(9, gib, 7*gib), started: 5},
		"old peaks are discarded":          {history: append(repeat(5, 7*gib), repeat(19, 1<<20)...), started: 5},
		"declared memory takes precedence": {needs: state.Amounts{state.ResourceMemory: 2 * gib * state.AmountUnit}, history: repeat(2, 7*gib), started: 4, reason: "it needs memory=2G"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.openMachine("S1", 8, c.needs)
			_, next := r.startCaller()
			for _, peak := range c.history {
				r.finishWithMemory(next(), peak)
			}
			ids := []string{next(), next(), next(), next(), next()}
			if got := r.assignedIndexes(ids); len(got) != c.started {
				t.Fatalf("%d have started, want %d", len(got), c.started)
			}
			if got := r.placementOf(ids[4]); !strings.Contains(got, c.reason) {
				t.Errorf("the last call: %s", got)
			}
			for _, id := range ids { // each starts once the earlier ones have finished
				r.finishWithMemory(id, 0)
			}
		})
	}
}

func TestSmallTasksAreNotTracked(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.startCaller()
	for range 3 {
		r.finishWithMemory(next(), state.MinTrackedMemory-1)
	}
	e := r.execution(next())
	if v := r.store.View(); v.Hold(e) != nil || v.TargetHistory(e.Workspace, "m", "task").Peaks != nil {
		t.Error("memory was reserved or a peak was recorded")
	}
}

// Programs that used to work must not deadlock: a caller that uses a lot of memory does not block
// its own calls. It does block new runs.
func TestCallerDoesNotBlockItsCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	for range 2 {
		root, next := r.startCaller()
		r.finishWithMemory(next(), 5*gib)
		r.finishWithMemory(root, 5*gib)
	}
	root, next := r.startCaller()
	first, second := next(), next()
	other, _ := r.startCaller()
	if got := r.assignedIndexes([]string{first, second, other}); len(got) != 1 || r.placementOf(first) != "S1" {
		t.Fatalf("started: %v", got)
	}
	r.finishWithMemory(first, 5*gib)
	r.finishWithMemory(second, 5*gib)
	if got := r.placementOf(other); !strings.Contains(got, "have needed 5 GiB") {
		t.Errorf("the next run: %s", got)
	}
	r.finishWithMemory(root, 5*gib)
	if got := r.placementOf(other); got != "S1" {
		t.Errorf("the next run, after the first: %s", got)
	}
}

func TestOOMIsRetriedWithMoreMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("alpha", 4, nil)
	_, next := r.startCaller()
	retryLimit := 2
	retried, plain := next(func(c *SubmitStep) { c.Retries = &state.Retries{Limit: &retryLimit} }), next()
	r.openMachine("beta", 16, nil)
	r.oomKill(plain, 3*gib)
	want := "killed. It was using 3 GiB of the 4 GiB on alpha when the node ran out of memory. beta has 16 GiB. With retries=, it would have been retried with more memory."
	if got := r.execution(plain).Result.Error.Message; got != want {
		t.Errorf("without retries: %s", got)
	}
	onBeta := func(c *SubmitStep) { c.Requires = tagSet("node:beta") }
	r.finishWithMemory(next(onBeta), 3*gib)
	others := []string{next(onBeta), next(onBeta), next(onBeta)}
	r.oomKill(retried, 3*gib)
	secondAttempt := state.ExtractRunID(retried) + ":2:2"
	if got := r.placementOf(secondAttempt); !strings.Contains(got, "an earlier attempt ran out of memory, so it is expected to need 6 GiB, and only beta has that") {
		t.Errorf("the next attempt: %s", got)
	}
	r.now++
	if got := r.placementOf(next()); got != "alpha" && got != "beta" {
		t.Errorf("a call queued behind the retry: %s", got)
	}
	r.finishWithMemory(others[0], gib)
	r.finishWithMemory(others[1], gib)
	if got := r.placementOf(secondAttempt); got != "beta" {
		t.Errorf("once memory is free: %s", got)
	}
}

// The usage of a cancelled execution arrives after its result. A repeated report adds nothing.
func TestUsageAfterTheResult(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.startCaller()
	id := next()
	r.ok(&Cancel{Workspace: r.workspace(), Execution: id})
	r.drain()
	for range 2 {
		r.ok(&EndLease{Session: "S1", Execution: id, Used: &state.Usage{CPU: 7, Memory: gib}})
	}
	e := r.execution(id)
	if peaks := r.store.View().TargetHistory(e.Workspace, "m", "task").Peaks; e.Usage == nil || e.Usage.CPU != 7 || e.Result.Type != state.ResultCancelled || len(peaks) != 1 {
		t.Errorf("used %+v, result %v, peaks %v", e.Usage, e.Result.Type, peaks)
	}
}

// withMemoryHistory records that the task uses the given number of bytes, and returns a caller.
func (r *rig) withMemoryHistory(memory int64) (root string, next func(...func(*SubmitStep)) string) {
	root, next = r.startCaller()
	r.finishWithMemory(next(), memory)
	r.finishWithMemory(next(), memory)
	return root, next
}

// Tasks that have requested a result that is available or being computed will finish on their own,
// so other tasks wait for them.
func TestOnlyBlockedTasksCountAsWaiting(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.withMemoryHistory(3 * gib)
	done, _ := r.startCaller()
	r.finishWithMemory(done, 0)
	running, _ := r.startCaller()
	ids := []string{next(), next(), next()}
	r.ok(&AddDependency{Session: "S1", Execution: ids[0], On: []string{done}})
	r.ok(&AddDependency{Session: "S1", Execution: ids[1], On: []string{running}})
	if got := r.assignedIndexes(ids); len(got) != 2 {
		t.Errorf("started: %v", got)
	}
	r.ok(&AddDependency{Session: "S1", Execution: ids[0], On: ids[2:]})
	r.ok(&AddDependency{Session: "S1", Execution: ids[1], On: ids[2:]})
	if got := r.placementOf(ids[2]); got != "S1" {
		t.Errorf("when both wait for the third: %s", got)
	}
}

func TestMemoryIsReservedForOverdueCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.withMemoryHistory(2 * gib)
	retryLimit := 2
	large, first := next(func(c *SubmitStep) { c.Retries = &state.Retries{Limit: &retryLimit} }), next()
	r.oomKill(large, 3*gib)
	large = large[:len(large)-1] + "2"
	r.now++
	second := next()
	r.finishWithMemory(first, gib)
	r.now += overdueAfter
	third := next()
	if got := r.placementOf(third); !strings.Contains(got, "S1 is reserving its memory for "+large[:len(large)-2]) || r.last.RecheckAt == 0 {
		t.Errorf("while another call is overdue: %s", got)
	}
	r.now += longRunningAfter
	if r.step(); r.placementOf(third) != "S1" {
		t.Errorf("when the blocking call is long-running: %s", r.placementOf(third))
	}
	r.finishWithMemory(second, gib)
	fourth := next()
	r.finishWithMemory(third, gib)
	if a, b := r.placementOf(large), r.placementOf(fourth); a != "S1" || b == "S1" {
		t.Errorf("the overdue call: %s; the call after it: %s", a, b)
	}
}

// The larger machine will never have capacity, because the caller holds its GPU.
func TestExpectedMemoryWithGPU(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	gpu := state.Amounts{state.ResourceGPU: state.AmountUnit}
	open := func(name string, size int64) {
		r.ok(&OpenSession{Session: name, Project: "p", Workspace: "w", Node: name, NodeName: name, Boot: "1", Slots: 9,
			Resources: state.Amounts{state.ResourceMemory: size * gib * state.AmountUnit, state.ResourceGPU: state.AmountUnit},
			Targets:   []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Resources: gpu}, {Module: "m", Name: "task", Type: state.TypeTask, Resources: gpu}}})
		r.markReady(name, r.workspace())
	}
	r.workspace()
	open("alpha", 64)
	_, next := r.startCaller()
	open("beta", 8)
	for range 3 {
		id := next()
		if got := r.placementOf(id); got != "beta" {
			t.Fatal(got)
		}
		r.finishWithMemory(id, 8*gib-1)
	}
}

// An attempt that may exceed the free memory, because its caller waits for it, must still wait
// until the previous attempt's process has exited.
func TestOvercommitWaitsForThePreviousAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	r.ok(&UpdateSession{Session: "S1", Targets: append(r.store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "inner", Type: state.TypeTask})})
	r.soft.Sessions["S1"].Serves[state.Class{Workspace: r.workspace(), Module: "m", Target: "inner", Type: state.TypeTask}] = true
	_, next := r.withMemoryHistory(5 * gib)
	inner := func(c *SubmitStep) { c.Target = "inner" }
	nested := call("S1", next(), 1)
	inner(nested)
	nested.Retries = &state.Retries{}
	first := r.ok(nested).ExecutionID // reserves no memory, as the target has no history yet
	r.finishWithMemory(next(inner), 4*gib)
	r.finishWithMemory(next(inner), 4*gib)

	alive := true
	r.soft.Holds = func(_, execution string) bool { return execution != first || alive }
	r.ok(&ReportResult{Session: "S1", Execution: first, Result: state.Result{Type: state.ResultTimeout}})
	r.drain()
	second := strings.TrimSuffix(first, "1") + "2"
	if r.execution(second).Session != "" {
		t.Fatal("the second attempt started while the first was alive")
	}
	alive = false
	r.step()
	if got := r.placementOf(second); got != "S1" {
		t.Errorf("the second attempt did not start after the first exited: %s", got)
	}
}

// Callers do not pile up: an awaited call starts before the next caller, whether or not it fits in
// memory alongside its own caller.
func TestAwaitedCallsStartBeforeNewCallers(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{2 * gib, 4 * gib} {
		r := newRig(t)
		r.openMachine("S1", 8, nil)
		r.ok(&UpdateSession{Session: "S1", Targets: append(r.store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "inner", Type: state.TypeTask})})
		r.soft.Sessions["S1"].Serves[state.Class{Workspace: r.workspace(), Module: "m", Target: "inner", Type: state.TypeTask}] = true
		_, next := r.withMemoryHistory(5 * gib)
		inner := func(c *SubmitStep) { c.Target = "inner" }
		r.finishWithMemory(next(inner), size)
		r.finishWithMemory(next(inner), size)
		callers := []string{next(), next(), next()}
		r.now++
		nested := call("S1", callers[0], 1)
		inner(nested)
		id := r.ok(nested).ExecutionID
		r.drain()
		if got := r.assignedIndexes(callers); len(got) != 1 || r.placementOf(id) != "S1" {
			t.Errorf("calls of %d GiB: started callers %v, and the call: %s", size/gib, got, r.placementOf(id))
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
			r := newRig(t)
			r.openMachine("S1", 8, nil)
			for range 2 {
				root, _ := r.startCaller()
				r.finishWithMemory(root, 5*gib)
			}
			_, next := r.startCaller()
			var survivor string
			for _, kind := range c.order {
				if kind == "call" {
					next(func(q *SubmitStep) { q.Target, q.Type, q.Defer, q.Delay = "flow", state.TypeWorkflow, &Params{}, 100 })
					continue
				}
				q := submitRun(r.workspace(), r.now)
				q.Defer, q.Delay = &Params{}, 100
				survivor = r.ok(q).ExecutionID
			}
			r.now += 100
			if r.drain(); (r.execution(survivor).Session != "") != c.starts {
				t.Errorf("the last run: %s, want started %v", r.placementOf(survivor), c.starts)
			}
		})
	}
}
