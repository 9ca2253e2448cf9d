package scheduler

import (
	"sort"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// workflowCall returns a request that calls workflow m/flow.
func workflowCall(parent string, number int64) *SubmitStep {
	q := call("S1", parent, number)
	q.Target, q.Type = "flow", state.TypeWorkflow
	return q
}

// spawnedRoot returns the root execution of the run that a workflow call spawned.
func (r *rig) spawnedRoot(id string) string {
	r.Helper()
	e := r.execution(id)
	if e.Result == nil || e.Result.Type != state.ResultSpawned {
		r.Fatalf("execution %s did not spawn a run: %+v", id, e.Result)
	}
	return e.Result.Link
}

func TestWorkflowCallSpawnsRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	caller := r.startRoot()
	q := workflowCall(caller, 1)
	q.Arguments, q.Timeout, q.Retries = []state.Value{{Data: []byte("7")}}, 500, limitedRetries(1)
	q.Requires = state.Tags{"gpu": {}}
	call := r.ok(q).ExecutionID
	if repeated := r.ok(q).ExecutionID; repeated != call {
		t.Errorf("a duplicate request created %s", repeated)
	}
	root := r.spawnedRoot(call)
	id, _ := state.ParseExecutionID(root)
	v := r.store.View()
	step, run := v.Step(id.StepID()), v.Run(id.Run)
	if run.Parent != call || run.Module != "m" || run.Target != "flow" || run.Steps != 1 || step.Parent != "" || step.Timeout != 500 ||
		string(step.Arguments[0].Data) != "7" || *step.Retries.Limit != 1 {
		t.Errorf("run %+v, step %+v", run, step)
	}
	if e := r.execution(root); e.Session != "S1" || e.Tier != state.TierChild {
		t.Errorf("the root is %+v", e)
	}
	if r.execution(call).Session != "" {
		t.Error("the call itself was assigned to a session")
	}
	r.ok(failed("S1", root, state.ResultError)) // retried within the run
	if r.outcome(call) != "none" {
		t.Errorf("waiters see %s", r.outcome(call))
	}
	r.ok(reportValue("S1", next(root, 1), "8"))
	if r.outcome(call) != "value" {
		t.Errorf("waiters see %s", r.outcome(call))
	}
}

func TestSpawnedRunInheritsCallTags(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := submitRun(r.workspace(), r.now)
	s.Requires = state.Tags{"a": {"1"}, "b": {"2"}}
	r.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n1", NodeName: "n1", Boot: "1", Slots: 8,
		Provides: state.Tags{"a": {"1"}, "b": {"2"}}})
	r.markReady("S1", r.workspace())
	caller := r.ok(s).ExecutionID
	q := workflowCall(caller, 1)
	q.Requires = state.Tags{"b": {}}
	id, _ := state.ParseExecutionID(r.spawnedRoot(r.ok(q).ExecutionID))
	if diff := cmp.Diff(state.Tags{"a": {"1"}}, r.store.View().Run(id.Run).Requires); diff != "" {
		t.Error(diff)
	}
}

func TestDelayDeferAndCacheApplyBeforeSpawn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	caller := r.startRoot()
	q := workflowCall(caller, 1)
	q.Delay, q.Defer, q.Cache = 100, &Params{}, &state.Cache{}
	first := r.ok(q).ExecutionID
	p := *q
	p.Number = 2
	second := r.ok(&p).ExecutionID
	if diff := cmp.Diff([]string{"deferred " + second, "none"}, r.links(first, second)); diff != "" {
		t.Fatal(diff)
	}
	r.now += 100
	r.drain()
	root := r.spawnedRoot(second)
	third := workflowCall(caller, 3)
	third.Cache = &state.Cache{}
	if diff := cmp.Diff([]string{"cached " + root}, r.links(r.ok(third).ExecutionID)); diff != "" {
		t.Error(diff)
	}
	r.ok(reportValue("S1", root, "8"))
	if r.outcome(first) != "value" {
		t.Errorf("the outcome of the deferred call is %s", r.outcome(first))
	}
}

func TestCancellationPropagatesToSpawnedRuns(t *testing.T) {
	t.Parallel()
	for name, pick := range map[string]func(caller, call, root string) string{
		"the caller": func(caller, _, _ string) string { return caller },
		"the call":   func(_, call, _ string) string { return call },
		"the root":   func(_, _, root string) string { return root },
	} {
		r := newRig(t)
		caller := r.startRoot()
		call := r.ok(workflowCall(caller, 1)).ExecutionID
		root := r.spawnedRoot(call)
		inner := r.spawnedRoot(r.ok(workflowCall(root, 1)).ExecutionID)
		task := r.ok(r.firstCall(inner)).ExecutionID
		delayed := workflowCall(inner, 2)
		delayed.Delay = 10
		delayedID := r.ok(delayed).ExecutionID
		r.ok(r.cancel(pick(caller, call, root)))
		r.refused(CodeFenced, workflowCall(root, 2))
		r.now += 10
		r.drain()
		want := map[bool]string{true: "cancelled", false: "none"}[name == "the caller"]
		if diff := cmp.Diff([]string{want, "cancelled", "cancelled", "cancelled", "cancelled"},
			[]string{r.result(caller), r.result(root), r.result(inner), r.result(task), r.result(delayedID)}); diff != "" {
			t.Error(name, diff)
		}
		if r.outcome(call) != "cancelled" {
			t.Errorf("%s: the call ended with %s", name, r.outcome(call))
		}
	}
}

func (r *rig) firstCall(parent string) *SubmitStep { return call("S1", parent, 1) }

// Once a cancellation is committed, no descendant in any run spawns a run or is rerun.
func TestCancelledCallSpawnsNoRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	caller := r.startRoot()
	for n := range int64(maxSweep + 100) {
		c := call("S1", caller, n+1)
		c.Delay = 100_000
		r.ok(c)
	}
	root := r.spawnedRoot(r.ok(workflowCall(caller, maxSweep+200)).ExecutionID)
	delayed := workflowCall(root, 1)
	delayed.Delay = 10
	delayedID := r.ok(delayed).ExecutionID
	id, _ := state.ParseExecutionID(root)
	rerunRequest := r.rerun(id.StepID().String())
	r.now += 10
	r.step(r.cancel(caller), workflowCall(root, 2), rerunRequest)
	for i, want := range []string{"", CodeCancelled, CodeCancelled} {
		if reply := r.last.Replies[i]; reply.Err != nil && reply.Err.Code != want || reply.Err == nil && want != "" {
			t.Errorf("request %d: %v, want %q", i, reply.Err, want)
		}
	}
	r.drain()
	if diff := cmp.Diff([]string{"cancelled", "cancelled"}, r.links(root, delayedID)); diff != "" {
		t.Error(diff)
	}
}

func TestRerunOfCallSpawnsNewRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	caller := r.startRoot()
	call := r.ok(workflowCall(caller, 1)).ExecutionID
	root := r.spawnedRoot(call)
	id, _ := state.ParseExecutionID(call)
	rerunID := r.ok(r.rerun(id.StepID().String())).ExecutionID
	if r.result(root) != "cancelled" {
		t.Errorf("the run of the first attempt is %s", r.result(root))
	}
	if other := r.spawnedRoot(rerunID); other == root || r.outcome(call) != "cancelled" || r.outcome(rerunID) != "none" {
		t.Errorf("%s, then %s; outcomes %s and %s", root, other, r.outcome(call), r.outcome(rerunID))
	}
}

// Memo lookups follow the link from a call to its execution. A call never resolves to an execution
// that is waiting for that call.
func TestMemoizedCallsFollowLinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	caller := r.startRoot()
	memoizedFlow := func(parent string, number int64) string {
		q := workflowCall(parent, number)
		q.Memo = &Memo{Params: Params{All: true}}
		return r.ok(q).ExecutionID
	}
	first := memoizedFlow(caller, 1)
	root := r.spawnedRoot(first)
	if repeated := memoizedFlow(caller, 2); repeated != first {
		t.Errorf("a call that has spawned a run was not reused: got %s", repeated)
	}
	r.ok(reportValue("S1", root, "1"))
	if repeated := memoizedFlow(caller, 3); repeated != first {
		t.Errorf("a call whose run returned a value was not reused: got %s", repeated)
	}
	id, _ := state.ParseExecutionID(first)
	second := r.ok(r.rerun(id.StepID().String())).ExecutionID
	if repeated := memoizedFlow(caller, 4); repeated != second {
		t.Errorf("got %s, want the newest attempt %s", repeated, second)
	}
	r.ok(failed("S1", r.spawnedRoot(second), state.ResultError))
	if repeated := memoizedFlow(caller, 5); repeated != first {
		t.Errorf("the failed attempt was not skipped: got %s", repeated)
	}
	task := func(parent string, number int64) string {
		q := call("S1", parent, number)
		q.Memo = &Memo{Params: Params{All: true}}
		return r.ok(q).ExecutionID
	}
	outer := task(caller, 6)
	if inner := task(outer, 1); inner == outer {
		t.Error("a call resolved to its own caller")
	}
}

// An accepted workflow call spawns its run when it is due, however large it is. It never blocks the
// timers.
func TestLargestAcceptedCallSpawnsRun(t *testing.T) {
	t.Parallel()
	submitSized := func(size int) (r *rig, root string, reply Reply) {
		r = newRig(t)
		root = r.startRoot()
		c := call("S1", root, 1)
		c.Type, c.Target, c.Delay, c.Arguments = state.TypeWorkflow, "flow", 100, []state.Value{{Data: make([]byte, size)}}
		return r, root, r.step(c)[0]
	}
	tooLarge := sort.Search(state.MaxEntry, func(size int) bool {
		_, _, reply := submitSized(size)
		if reply.Err != nil && reply.Err.Code != CodeTooLarge {
			t.Fatal(reply.Err)
		}
		return reply.Err != nil
	})
	if tooLarge == 0 || tooLarge == state.MaxEntry {
		t.Fatal("no size limit found between 0 and MaxEntry")
	}
	r, root, reply := submitSized(tooLarge - 1)
	large := reply.Response.ExecutionID
	small := call("S1", root, 2)
	small.Delay = 101
	other := r.ok(small).ExecutionID
	r.now += 200
	for range 5 {
		r.step()
	}
	if got := r.result(large); got != "spawned" {
		t.Errorf("the large call has result %s, want spawned", got)
	}
	if e := r.execution(other); !e.Due {
		t.Error("the timer after the large call has not fired")
	}
}
