package core_test

import (
	"sort"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

func TestWorkflowCallSpawnsRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	caller := r.StartRoot()
	q := rig.WorkflowCall(caller, 1)
	q.Arguments, q.Timeout, q.Retries = []state.Value{{Data: []byte("7")}}, 500, rig.LimitedRetries(1)
	q.Requires = state.Tags{"gpu": {}}
	call := r.OK(q).ExecutionID
	if repeated := r.OK(q).ExecutionID; repeated != call {
		t.Errorf("a duplicate request created %s", repeated)
	}
	root := r.SpawnedRoot(call)
	id, _ := state.ParseExecutionID(root)
	v := r.Store.View()
	step, run := v.Step(id.StepID()), v.Run(id.Run)
	if run.Parent != call || run.Module != "m" || run.Target != "flow" || run.Steps != 1 || step.Parent != "" || step.Timeout != 500 ||
		string(step.Arguments[0].Data) != "7" || *step.Retries.Limit != 1 {
		t.Errorf("run %+v, step %+v", run, step)
	}
	if e := r.Execution(root); e.Session != "S1" || e.Tier != state.TierChild {
		t.Errorf("the root is %+v", e)
	}
	if r.Execution(call).Session != "" {
		t.Error("the call itself was assigned to a session")
	}
	r.OK(rig.Failed("S1", root, state.ResultError)) // retried within the run
	if r.Outcome(call) != "none" {
		t.Errorf("waiters see %s", r.Outcome(call))
	}
	r.OK(rig.ReportValue("S1", rig.Next(root, 1), "8"))
	if r.Outcome(call) != "value" {
		t.Errorf("waiters see %s", r.Outcome(call))
	}
}

func TestSpawnedRunInheritsCallTags(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	s := rig.SubmitRun(r.Workspace(), r.Now)
	s.Requires = state.Tags{"a": {"1"}, "b": {"2"}}
	r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n1", NodeName: "n1", Boot: "1", Slots: 8,
		Provides: state.Tags{"a": {"1"}, "b": {"2"}}})
	r.MarkReady("S1", r.Workspace())
	caller := r.OK(s).ExecutionID
	q := rig.WorkflowCall(caller, 1)
	q.Requires = state.Tags{"b": {}}
	id, _ := state.ParseExecutionID(r.SpawnedRoot(r.OK(q).ExecutionID))
	if diff := cmp.Diff(state.Tags{"a": {"1"}}, r.Store.View().Run(id.Run).Requires); diff != "" {
		t.Error(diff)
	}
}

func TestDelayDeferAndCacheApplyBeforeSpawn(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	caller := r.StartRoot()
	q := rig.WorkflowCall(caller, 1)
	q.Delay, q.Defer, q.Cache = 100, &query.Params{}, &state.Cache{}
	first := r.OK(q).ExecutionID
	p := *q
	p.Number = 2
	second := r.OK(&p).ExecutionID
	if diff := cmp.Diff([]string{"deferred " + second, "none"}, r.Links(first, second)); diff != "" {
		t.Fatal(diff)
	}
	r.Now += 100
	r.Drain()
	root := r.SpawnedRoot(second)
	third := rig.WorkflowCall(caller, 3)
	third.Cache = &state.Cache{}
	if diff := cmp.Diff([]string{"cached " + root}, r.Links(r.OK(third).ExecutionID)); diff != "" {
		t.Error(diff)
	}
	r.OK(rig.ReportValue("S1", root, "8"))
	if r.Outcome(first) != "value" {
		t.Errorf("the outcome of the deferred call is %s", r.Outcome(first))
	}
}

func TestCancellationPropagatesToSpawnedRuns(t *testing.T) {
	t.Parallel()
	for name, pick := range map[string]func(caller, call, root string) string{
		"the caller": func(caller, _, _ string) string { return caller },
		"the call":   func(_, call, _ string) string { return call },
		"the root":   func(_, _, root string) string { return root },
	} {
		r := rig.New(t)
		caller := r.StartRoot()
		call := r.OK(rig.WorkflowCall(caller, 1)).ExecutionID
		root := r.SpawnedRoot(call)
		inner := r.SpawnedRoot(r.OK(rig.WorkflowCall(root, 1)).ExecutionID)
		task := r.OK(firstCall(r, inner)).ExecutionID
		delayed := rig.WorkflowCall(inner, 2)
		delayed.Delay = 10
		delayedID := r.OK(delayed).ExecutionID
		r.OK(r.Cancel(pick(caller, call, root)))
		r.Refused(core.CodeFenced, rig.WorkflowCall(root, 2))
		r.Now += 10
		r.Drain()
		want := map[bool]string{true: "cancelled", false: "none"}[name == "the caller"]
		if diff := cmp.Diff([]string{want, "cancelled", "cancelled", "cancelled", "cancelled"},
			[]string{r.Result(caller), r.Result(root), r.Result(inner), r.Result(task), r.Result(delayedID)}); diff != "" {
			t.Error(name, diff)
		}
		if r.Outcome(call) != "cancelled" {
			t.Errorf("%s: the call ended with %s", name, r.Outcome(call))
		}
	}
}

func firstCall(r *rig.Rig, parent string) *calls.SubmitStep { return rig.Call("S1", parent, 1) }

// Once a cancellation is committed, no descendant in any run spawns a run or is rerun.
func TestCancelledCallSpawnsNoRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	caller := r.StartRoot()
	for n := range int64(core.MaxSweep + 100) {
		c := rig.Call("S1", caller, n+1)
		c.Delay = 100_000
		r.OK(c)
	}
	root := r.SpawnedRoot(r.OK(rig.WorkflowCall(caller, core.MaxSweep+200)).ExecutionID)
	delayed := rig.WorkflowCall(root, 1)
	delayed.Delay = 10
	delayedID := r.OK(delayed).ExecutionID
	id, _ := state.ParseExecutionID(root)
	rerunRequest := r.Rerun(id.StepID().String())
	r.Now += 10
	r.Step(r.Cancel(caller), rig.WorkflowCall(root, 2), rerunRequest)
	for i, want := range []string{"", core.CodeCancelled, core.CodeCancelled} {
		if reply := r.Last.Replies[i]; reply.Err != nil && reply.Err.Code != want || reply.Err == nil && want != "" {
			t.Errorf("request %d: %v, want %q", i, reply.Err, want)
		}
	}
	r.Drain()
	if diff := cmp.Diff([]string{"cancelled", "cancelled"}, r.Links(root, delayedID)); diff != "" {
		t.Error(diff)
	}
}

func TestRerunOfCallSpawnsNewRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	caller := r.StartRoot()
	call := r.OK(rig.WorkflowCall(caller, 1)).ExecutionID
	root := r.SpawnedRoot(call)
	id, _ := state.ParseExecutionID(call)
	rerunID := r.OK(r.Rerun(id.StepID().String())).ExecutionID
	if r.Result(root) != "cancelled" {
		t.Errorf("the run of the first attempt is %s", r.Result(root))
	}
	if other := r.SpawnedRoot(rerunID); other == root || r.Outcome(call) != "cancelled" || r.Outcome(rerunID) != "none" {
		t.Errorf("%s, then %s; outcomes %s and %s", root, other, r.Outcome(call), r.Outcome(rerunID))
	}
}

// Memo lookups follow the link from a call to its execution. A call never resolves to an execution
// that is waiting for that call.
func TestMemoizedCallsFollowLinks(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	caller := r.StartRoot()
	memoizedFlow := func(parent string, number int64) string {
		q := rig.WorkflowCall(parent, number)
		q.Memo = &calls.Memo{Params: query.Params{All: true}}
		return r.OK(q).ExecutionID
	}
	first := memoizedFlow(caller, 1)
	root := r.SpawnedRoot(first)
	if repeated := memoizedFlow(caller, 2); repeated != first {
		t.Errorf("a call that has spawned a run was not reused: got %s", repeated)
	}
	r.OK(rig.ReportValue("S1", root, "1"))
	if repeated := memoizedFlow(caller, 3); repeated != first {
		t.Errorf("a call whose run returned a value was not reused: got %s", repeated)
	}
	id, _ := state.ParseExecutionID(first)
	second := r.OK(r.Rerun(id.StepID().String())).ExecutionID
	if repeated := memoizedFlow(caller, 4); repeated != second {
		t.Errorf("got %s, want the newest attempt %s", repeated, second)
	}
	r.OK(rig.Failed("S1", r.SpawnedRoot(second), state.ResultError))
	if repeated := memoizedFlow(caller, 5); repeated != first {
		t.Errorf("the failed attempt was not skipped: got %s", repeated)
	}
	task := func(parent string, number int64) string {
		q := rig.Call("S1", parent, number)
		q.Memo = &calls.Memo{Params: query.Params{All: true}}
		return r.OK(q).ExecutionID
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
	submitSized := func(size int) (r *rig.Rig, root string, reply core.Reply) {
		r = rig.New(t)
		root = r.StartRoot()
		c := rig.Call("S1", root, 1)
		c.Type, c.Target, c.Delay, c.Arguments = state.TypeWorkflow, "flow", 100, []state.Value{{Data: make([]byte, size)}}
		return r, root, r.Step(c)[0]
	}
	tooLarge := sort.Search(state.MaxEntry, func(size int) bool {
		_, _, reply := submitSized(size)
		if reply.Err != nil && reply.Err.Code != core.CodeTooLarge {
			t.Fatal(reply.Err)
		}
		return reply.Err != nil
	})
	if tooLarge == 0 || tooLarge == state.MaxEntry {
		t.Fatal("no size limit found between 0 and MaxEntry")
	}
	r, root, reply := submitSized(tooLarge - 1)
	large := reply.Response.IDs().ExecutionID
	small := rig.Call("S1", root, 2)
	small.Delay = 101
	other := r.OK(small).ExecutionID
	r.Now += 200
	for range 5 {
		r.Step()
	}
	if got := r.Result(large); got != "spawned" {
		t.Errorf("the large call has result %s, want spawned", got)
	}
	if e := r.Execution(other); !e.Due {
		t.Error("the timer after the large call has not fired")
	}
}
