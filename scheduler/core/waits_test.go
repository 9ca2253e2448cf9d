package core_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
)

// callWaitingFor makes a call that waits for the arguments listed in waitFor, and returns its
// execution.
func callWaitingFor(r *rig.Rig, parent string, number int64, waitFor []int, arguments ...state.Value) string {
	r.Helper()
	c := rig.Call("S1", parent, number)
	c.Arguments, c.WaitFor = arguments, waitFor
	return r.OK(c).ExecutionID
}

func reportRefs(execution string, ids ...string) *executions.ReportResult {
	v := rig.Refs(ids...)
	return &executions.ReportResult{Session: "S1", Execution: execution, Result: state.Result{Type: state.ResultValue, Value: &v}}
}

func TestCallWaitsForHandlesInArguments(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	var ids []string
	for n := range 4 {
		ids = append(ids, r.OK(rig.Call("S1", root, int64(n+1))).ExecutionID)
	}
	id := callWaitingFor(r, root, 5, []int{2, 0, 9}, rig.Refs(ids[0]), rig.Refs(ids[3]), rig.Refs(ids[1], "Rnone:1:1", ids[2]))
	wantPending := func(want ...string) {
		t.Helper()
		var got []string
		for _, ref := range query.WaitsFor(r.Store.View(), r.Execution(id)) {
			got = append(got, ref.ID)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("awaited executions differ: %s", diff)
		}
		if e := r.Execution(id); (e.Session != "") != (len(want) == 0) {
			t.Errorf("remaining waits are %v; execution is %+v", r.RemainingWaits(), e)
		}
	}
	wantPending(ids[0], ids[1], ids[2])
	r.OK(rig.ReportValue("S1", ids[2], "1"))
	wantPending(ids[0], ids[1])
	r.OK(rig.Failed("S1", ids[1], state.ResultError)) // a failure also ends the wait
	wantPending(ids[0])
	r.OK(rig.Suspend("S1", ids[0]))
	wantPending(ids[0])
	r.OK(rig.ReportValue("S1", rig.Next(ids[0], 1), "1"))
	wantPending()
	if len(r.RemainingWaits()) != 0 {
		t.Errorf("waits remain: %v", r.RemainingWaits())
	}
}

func TestCallWaitsForTransitiveReferences(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	var ids []string
	for n := range 6 {
		ids = append(ids, r.OK(rig.Call("S1", root, int64(n+1))).ExecutionID)
	}
	id := callWaitingFor(r, root, 10, []int{0}, rig.Refs(ids[0], ids[5]))
	for _, end := range []struct {
		execution string
		refs      []string
	}{
		{ids[0], []string{ids[1], ids[2]}},
		{ids[2], []string{ids[0], ids[3]}}, // a cycle, from an execution that is not currently awaited
		{ids[1], []string{ids[1]}},         // a self-reference
		{ids[3], []string{ids[2], ids[4]}},
		{ids[4], nil},
		{ids[5], []string{ids[4]}},
	} {
		if e := r.Execution(id); e.Session != "" || e.Wait != state.WaitAll {
			t.Fatalf("before %s ended: %+v", end.execution, e)
		}
		r.OK(reportRefs(end.execution, end.refs...))
	}
	if e := r.Execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// A value that was final before the call may still refer, transitively, to an unfinished execution.
func TestCallWaitsForReferencesInFinalValues(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first, second, unfinished := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID, r.OK(rig.Call("S1", root, 3)).ExecutionID
	r.OK(reportRefs(second, unfinished))
	r.OK(reportRefs(first, second))
	id := callWaitingFor(r, root, 4, []int{0}, rig.Refs(first))
	if e := r.Execution(id); e.Session != "" || e.Wait != state.WaitAll {
		t.Fatalf("not waiting: %+v", e)
	}
	r.OK(rig.ReportValue("S1", unfinished, "1"))
	if e := r.Execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// Values may refer back to the waiting execution, which does not wait for itself.
func TestCallDoesNotWaitForItself(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	producer, unfinished := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	id := callWaitingFor(r, root, 3, []int{0}, rig.Refs(producer))
	second := callWaitingFor(r, root, 4, []int{0}, rig.Refs(id))
	r.OK(reportRefs(producer, id, second, root, unfinished))
	if e := r.Execution(id); e.Session != "" || len(query.WaitsFor(r.Store.View(), e)) != 1 {
		t.Errorf("waiting for %v: %+v", query.WaitsFor(r.Store.View(), e), e)
	}
	r.OK(rig.ReportValue("S1", unfinished, "1"))
	if e := r.Execution(id); e.Session == "" {
		t.Errorf("waiting for %v, which in turn wait for this call", query.WaitsFor(r.Store.View(), e))
	}
}

// The next attempt of a caller may reuse the call and wait for it, so the call does not wait for
// that attempt.
func TestCallDoesNotWaitForNextAttemptOfCaller(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.Suspend("S1", root))
	if e := r.Execution(callWaitingFor(r, child, 1, []int{0}, rig.Refs(rig.Next(root, 1)))); e.Session == "" {
		t.Errorf("waiting for %v", query.WaitsFor(r.Store.View(), e))
	}
}

func TestCallWithFinalHandlesDoesNotWait(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	done := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", done, "1"))
	unfinished := r.OK(rig.Call("S1", root, 2)).ExecutionID
	input := r.OK(&calls.SubmitInput{Session: "S1", Execution: root, Number: 3, Template: "?"}).InputID
	other := state.Value{References: []state.Reference{{Kind: state.KindInput, ID: input}, {Kind: "fragment", BlobKey: "ab"}}}
	for n, c := range []struct {
		waitFor   []int
		arguments []state.Value
	}{
		{[]int{0}, []state.Value{rig.Refs(done)}},
		{[]int{1}, []state.Value{rig.Refs(unfinished), rig.Refs(done)}},
		{nil, []state.Value{rig.Refs(unfinished)}},
		{[]int{7}, []state.Value{rig.Refs(unfinished)}},
		{[]int{0}, []state.Value{other}},
	} {
		if e := r.Execution(callWaitingFor(r, root, int64(10+n), c.waitFor, c.arguments...)); e.Session == "" {
			t.Errorf("%d: unexpectedly waiting: %+v", n, e)
		}
	}
	c := rig.Call("S1", root, 20)
	c.WaitFor = []int{-1}
	r.Refused(core.CodeBadRequest, c)
}

func TestWaitAndDelayBothApply(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"the delay", "the result"} {
		r := rig.New(t)
		root := r.StartRoot()
		awaited := r.OK(rig.Call("S1", root, 1)).ExecutionID
		c := rig.Call("S1", root, 2)
		c.Arguments, c.WaitFor, c.Delay = []state.Value{rig.Refs(awaited)}, []int{0}, 100
		id := r.OK(c).ExecutionID
		for n := range 2 {
			if r.Execution(id).Session != "" {
				t.Errorf("the call started after only %s", first)
			}
			if (first == "the delay") == (n == 0) {
				r.Now += 100
				r.Step()
			} else {
				r.OK(rig.ReportValue("S1", awaited, "1"))
			}
		}
		if r.Execution(id).Session == "" {
			t.Errorf("the call did not start after both conditions were met (%s first)", first)
		}
	}
}

func TestCacheHitDoesNotWait(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	unfinished := r.OK(rig.Call("S1", root, 1)).ExecutionID
	cached := func(number int64, version string, waitFor ...int) *calls.SubmitStep {
		c := rig.Call("S1", root, number)
		c.Arguments, c.WaitFor, c.Cache = []state.Value{rig.Refs(unfinished)}, waitFor, &state.Cache{All: true, Version: version}
		return c
	}
	wantLinked := func(id, target string) {
		t.Helper()
		if e := r.Execution(id); r.Result(id) != "cached" || e.Result.Link != target {
			t.Errorf("%s is not linked to %s: %+v", id, target, e)
		}
	}
	withValue := r.OK(cached(2, "a")).ExecutionID
	r.OK(rig.ReportValue("S1", withValue, "1"))
	wantLinked(r.OK(cached(3, "a", 0)).ExecutionID, withValue) // linked to an execution that has a value
	stillWaiting := r.OK(cached(4, "b", 0)).ExecutionID
	wantLinked(r.OK(cached(5, "b", 0)).ExecutionID, stillWaiting) // linked to an execution that is itself waiting
	if got := r.Result(stillWaiting); got != "none" {
		t.Errorf("without a cache source the result is %s", got)
	}
}

// An execution must not be linked to another execution that is waiting for it.
func TestExecutionIsNotLinkedToItsWaiter(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	producer := r.OK(rig.Call("S1", root, 1)).ExecutionID
	c := rig.Call("S1", root, 2)
	c.Arguments, c.WaitFor, c.Cache = []state.Value{rig.Refs(producer)}, []int{0}, &state.Cache{}
	waiter := r.OK(c).ExecutionID
	delayedCall := rig.Call("S1", producer, 1)
	delayedCall.Delay, delayedCall.Cache = 50, &state.Cache{}
	delayed := r.OK(delayedCall).ExecutionID
	r.OK(reportRefs(producer, delayed))
	r.Now += 50
	r.Step()
	if e := r.Execution(delayed); e.Session == "" || r.Execution(waiter).Wait != state.WaitAll {
		t.Errorf("the execution waits for its own waiter: %+v", e.Result)
	}
}

func TestWorkflowCallWaitsBeforeSpawningRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	unfinished := r.OK(rig.Call("S1", root, 1)).ExecutionID
	c := rig.Call("S1", root, 2)
	c.Target, c.Type, c.Arguments, c.WaitFor = "flow", state.TypeWorkflow, []state.Value{rig.Refs(unfinished)}, []int{0}
	id := r.OK(c).ExecutionID
	if got := r.Result(id); got != "none" {
		t.Fatalf("the result is %s", got)
	}
	r.OK(rig.ReportValue("S1", unfinished, "1"))
	r.Drain()
	link := r.Execution(id).Result
	if link == nil || link.Type != state.ResultSpawned || r.Execution(link.Link).Session == "" {
		t.Errorf("the result is %+v", link)
	}
}

func TestLaterAttemptsWaitAgain(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	unfinished := r.OK(rig.Call("S1", root, 1)).ExecutionID
	id := callWaitingFor(r, root, 2, []int{0}, rig.Refs(unfinished))
	step, _ := state.ParseExecutionID(id)
	rerunID := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Execution(id).Workspace, Step: step.StepID().String()}).ExecutionID
	if e := r.Execution(rerunID); r.Result(id) != "cancelled" || e.Wait != state.WaitAll || e.Session != "" {
		t.Errorf("%s; %+v", r.Result(id), e)
	}
	r.OK(rig.ReportValue("S1", unfinished, "1"))
	r.Drain()
	if e := r.Execution(rerunID); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
	if len(r.RemainingWaits()) != 0 {
		t.Errorf("waits remain: %v", r.RemainingWaits())
	}
}

// If an awaited execution turns out to be a link, the waiter waits for the link's target.
func TestWaitsFollowLinks(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	other := rig.Call("S1", root, 3)
	other.Cache = &state.Cache{}
	source := r.OK(other).ExecutionID
	delayedCall := rig.Call("S1", root, 1)
	delayedCall.Delay, delayedCall.Cache = 50, &state.Cache{}
	delayed := r.OK(delayedCall).ExecutionID
	id := callWaitingFor(r, root, 2, []int{0}, rig.Refs(delayed))
	r.Now += 50
	r.Step()
	if r.Result(delayed) != "cached" || r.Execution(id).Wait != state.WaitAll {
		t.Fatalf("%s %+v", r.Result(delayed), r.Execution(id))
	}
	r.OK(rig.ReportValue("S1", source, "1"))
	r.Drain()
	if e := r.Execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// The size of an entry does not depend on the number of awaited executions.
func TestWaitEntrySizeIsConstant(t *testing.T) {
	t.Parallel()
	sizes := map[int]int{}
	for _, count := range []int{2, 300} {
		r := rig.New(t)
		root := r.StartRoot()
		var ids []string
		for n := range count {
			ids = append(ids, r.OK(rig.Call("S1", root, int64(n+1))).ExecutionID)
		}
		id := callWaitingFor(r, root, 9999, []int{0}, rig.Refs(ids...))
		for _, awaited := range ids[:count-1] {
			r.OK(rig.ReportValue("S1", awaited, "1"))
			sizes[count] = max(sizes[count], r.EntrySize)
		}
		if e := r.Execution(id); e.Wait != state.WaitAll || e.Session != "" {
			t.Errorf("%+v", e)
		}
	}
	if sizes[300] > sizes[2]+20 {
		t.Errorf("entry sizes in bytes: %v", fmt.Sprint(sizes))
	}
}

// A call waits for all its handles, even if there are more than can be recorded at once.
func TestWaitForMoreHandlesThanAreRecorded(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	var ids []string
	for n := range core.MaxWaits + 2 {
		ids = append(ids, r.OK(rig.Call("S1", root, int64(n+1))).ExecutionID)
	}
	id := callWaitingFor(r, root, 9999, []int{0}, rig.Refs(ids...))
	if n := len(r.RemainingWaits()); n != core.MaxWaits {
		t.Errorf("%d wait rows were written", n)
	}
	for i, awaited := range ids {
		if e := r.Execution(id); e.Wait != state.WaitAll {
			t.Fatalf("resumed before execution %d ended", i)
		}
		r.OK(rig.ReportValue("S1", awaited, "1"))
	}
	r.Drain()
	if e := r.Execution(id); e.Session == "" {
		t.Errorf("still waiting for %v", r.RemainingWaits())
	}
}

// The cost of the search is linear, not quadratic, in the number of attempts.
func TestWaiterSearchIsLinear(t *testing.T) { // not parallel: it counts allocations
	r := rig.New(t)
	root := r.StartRoot()
	suspended, allocs := 0, map[int]float64{}
	for _, count := range []int{50, 400} {
		for ; suspended < count; suspended++ {
			r.Now++
			r.OK(rig.Suspend("S1", root))
			root = rig.Next(root, 1)
		}
		v := r.Store.View()
		e := r.Execution(root)
		if waiting, complete := query.TransitiveWaiters(v, e); len(waiting) != count+1 || !complete {
			t.Fatalf("found %d of %d attempts", len(waiting), count+1)
		}
		allocs[count] = testing.AllocsPerRun(1, func() { query.TransitiveWaiters(v, e) })
	}
	if allocs[400] > 16*allocs[50] {
		t.Errorf("with 50 and 400 attempts: %v allocations", allocs)
	}
}
