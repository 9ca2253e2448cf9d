package scheduler

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// refs returns a value that refers to the given executions.
func refs(ids ...string) state.Value {
	v := state.Value{Data: []byte("[]")}
	for _, id := range ids {
		v.References = append(v.References, state.Reference{Kind: state.KindExecution, ID: id})
	}
	return v
}

// callWaitingFor makes a call that waits for the arguments listed in waitFor, and returns its
// execution.
func (r *rig) callWaitingFor(parent string, number int64, waitFor []int, arguments ...state.Value) string {
	r.Helper()
	c := call("S1", parent, number)
	c.Arguments, c.WaitFor = arguments, waitFor
	return r.ok(c).ExecutionID
}

func reportRefs(execution string, ids ...string) *ReportResult {
	v := refs(ids...)
	return &ReportResult{Session: "S1", Execution: execution, Result: state.Result{Type: state.ResultValue, Value: &v}}
}

func TestCallWaitsForHandlesInArguments(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	var ids []string
	for n := range 4 {
		ids = append(ids, r.ok(call("S1", root, int64(n+1))).ExecutionID)
	}
	id := r.callWaitingFor(root, 5, []int{2, 0, 9}, refs(ids[0]), refs(ids[3]), refs(ids[1], "Rnone:1:1", ids[2]))
	wantPending := func(want ...string) {
		t.Helper()
		var got []string
		for _, ref := range WaitsFor(r.store.View(), r.execution(id)) {
			got = append(got, ref.ID)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("awaited executions differ: %s", diff)
		}
		if e := r.execution(id); (e.Session != "") != (len(want) == 0) {
			t.Errorf("remaining waits are %v; execution is %+v", remainingWaits(r), e)
		}
	}
	wantPending(ids[0], ids[1], ids[2])
	r.ok(reportValue("S1", ids[2], "1"))
	wantPending(ids[0], ids[1])
	r.ok(failed("S1", ids[1], state.ResultError)) // a failure also ends the wait
	wantPending(ids[0])
	r.ok(suspend("S1", ids[0]))
	wantPending(ids[0])
	r.ok(reportValue("S1", next(ids[0], 1), "1"))
	wantPending()
	if len(remainingWaits(r)) != 0 {
		t.Errorf("waits remain: %v", remainingWaits(r))
	}
}

func TestCallWaitsForTransitiveReferences(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	var ids []string
	for n := range 6 {
		ids = append(ids, r.ok(call("S1", root, int64(n+1))).ExecutionID)
	}
	id := r.callWaitingFor(root, 10, []int{0}, refs(ids[0], ids[5]))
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
		if e := r.execution(id); e.Session != "" || e.Wait != state.WaitAll {
			t.Fatalf("before %s ended: %+v", end.execution, e)
		}
		r.ok(reportRefs(end.execution, end.refs...))
	}
	if e := r.execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// A value that was final before the call may still refer, transitively, to an unfinished execution.
func TestCallWaitsForReferencesInFinalValues(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first, second, unfinished := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID, r.ok(call("S1", root, 3)).ExecutionID
	r.ok(reportRefs(second, unfinished))
	r.ok(reportRefs(first, second))
	id := r.callWaitingFor(root, 4, []int{0}, refs(first))
	if e := r.execution(id); e.Session != "" || e.Wait != state.WaitAll {
		t.Fatalf("not waiting: %+v", e)
	}
	r.ok(reportValue("S1", unfinished, "1"))
	if e := r.execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// Values may refer back to the waiting execution, which does not wait for itself.
func TestCallDoesNotWaitForItself(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	producer, unfinished := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID
	id := r.callWaitingFor(root, 3, []int{0}, refs(producer))
	second := r.callWaitingFor(root, 4, []int{0}, refs(id))
	r.ok(reportRefs(producer, id, second, root, unfinished))
	if e := r.execution(id); e.Session != "" || len(WaitsFor(r.store.View(), e)) != 1 {
		t.Errorf("waiting for %v: %+v", WaitsFor(r.store.View(), e), e)
	}
	r.ok(reportValue("S1", unfinished, "1"))
	if e := r.execution(id); e.Session == "" {
		t.Errorf("waiting for %v, which in turn wait for this call", WaitsFor(r.store.View(), e))
	}
}

// The next attempt of a caller may reuse the call and wait for it, so the call does not wait for
// that attempt.
func TestCallDoesNotWaitForNextAttemptOfCaller(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(suspend("S1", root))
	if e := r.execution(r.callWaitingFor(child, 1, []int{0}, refs(next(root, 1)))); e.Session == "" {
		t.Errorf("waiting for %v", WaitsFor(r.store.View(), e))
	}
}

func TestCallWithFinalHandlesDoesNotWait(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	done := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(reportValue("S1", done, "1"))
	unfinished := r.ok(call("S1", root, 2)).ExecutionID
	input := r.ok(&SubmitInput{Session: "S1", Execution: root, Number: 3, Template: "?"}).InputID
	other := state.Value{References: []state.Reference{{Kind: state.KindInput, ID: input}, {Kind: "fragment", BlobKey: "ab"}}}
	for n, c := range []struct {
		waitFor   []int
		arguments []state.Value
	}{
		{[]int{0}, []state.Value{refs(done)}},
		{[]int{1}, []state.Value{refs(unfinished), refs(done)}},
		{nil, []state.Value{refs(unfinished)}},
		{[]int{7}, []state.Value{refs(unfinished)}},
		{[]int{0}, []state.Value{other}},
	} {
		if e := r.execution(r.callWaitingFor(root, int64(10+n), c.waitFor, c.arguments...)); e.Session == "" {
			t.Errorf("%d: unexpectedly waiting: %+v", n, e)
		}
	}
	c := call("S1", root, 20)
	c.WaitFor = []int{-1}
	r.refused(CodeBadRequest, c)
}

func TestWaitAndDelayBothApply(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"the delay", "the result"} {
		r := newRig(t)
		root := r.startRoot()
		awaited := r.ok(call("S1", root, 1)).ExecutionID
		c := call("S1", root, 2)
		c.Arguments, c.WaitFor, c.Delay = []state.Value{refs(awaited)}, []int{0}, 100
		id := r.ok(c).ExecutionID
		for n := range 2 {
			if r.execution(id).Session != "" {
				t.Errorf("the call started after only %s", first)
			}
			if (first == "the delay") == (n == 0) {
				r.now += 100
				r.step()
			} else {
				r.ok(reportValue("S1", awaited, "1"))
			}
		}
		if r.execution(id).Session == "" {
			t.Errorf("the call did not start after both conditions were met (%s first)", first)
		}
	}
}

func TestCacheHitDoesNotWait(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	unfinished := r.ok(call("S1", root, 1)).ExecutionID
	cached := func(number int64, version string, waitFor ...int) *SubmitStep {
		c := call("S1", root, number)
		c.Arguments, c.WaitFor, c.Cache = []state.Value{refs(unfinished)}, waitFor, &state.Cache{All: true, Version: version}
		return c
	}
	wantLinked := func(id, target string) {
		t.Helper()
		if e := r.execution(id); r.result(id) != "cached" || e.Result.Link != target {
			t.Errorf("%s is not linked to %s: %+v", id, target, e)
		}
	}
	withValue := r.ok(cached(2, "a")).ExecutionID
	r.ok(reportValue("S1", withValue, "1"))
	wantLinked(r.ok(cached(3, "a", 0)).ExecutionID, withValue) // linked to an execution that has a value
	stillWaiting := r.ok(cached(4, "b", 0)).ExecutionID
	wantLinked(r.ok(cached(5, "b", 0)).ExecutionID, stillWaiting) // linked to an execution that is itself waiting
	if got := r.result(stillWaiting); got != "none" {
		t.Errorf("without a cache source the result is %s", got)
	}
}

// An execution must not be linked to another execution that is waiting for it.
func TestExecutionIsNotLinkedToItsWaiter(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	producer := r.ok(call("S1", root, 1)).ExecutionID
	c := call("S1", root, 2)
	c.Arguments, c.WaitFor, c.Cache = []state.Value{refs(producer)}, []int{0}, &state.Cache{}
	waiter := r.ok(c).ExecutionID
	delayedCall := call("S1", producer, 1)
	delayedCall.Delay, delayedCall.Cache = 50, &state.Cache{}
	delayed := r.ok(delayedCall).ExecutionID
	r.ok(reportRefs(producer, delayed))
	r.now += 50
	r.step()
	if e := r.execution(delayed); e.Session == "" || r.execution(waiter).Wait != state.WaitAll {
		t.Errorf("the execution waits for its own waiter: %+v", e.Result)
	}
}

func TestWorkflowCallWaitsBeforeSpawningRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	unfinished := r.ok(call("S1", root, 1)).ExecutionID
	c := call("S1", root, 2)
	c.Target, c.Type, c.Arguments, c.WaitFor = "flow", state.TypeWorkflow, []state.Value{refs(unfinished)}, []int{0}
	id := r.ok(c).ExecutionID
	if got := r.result(id); got != "none" {
		t.Fatalf("the result is %s", got)
	}
	r.ok(reportValue("S1", unfinished, "1"))
	r.drain()
	link := r.execution(id).Result
	if link == nil || link.Type != state.ResultSpawned || r.execution(link.Link).Session == "" {
		t.Errorf("the result is %+v", link)
	}
}

func TestLaterAttemptsWaitAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	unfinished := r.ok(call("S1", root, 1)).ExecutionID
	id := r.callWaitingFor(root, 2, []int{0}, refs(unfinished))
	step, _ := state.ParseExecutionID(id)
	rerunID := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: r.execution(id).Workspace, Step: step.StepID().String()}).ExecutionID
	if e := r.execution(rerunID); r.result(id) != "cancelled" || e.Wait != state.WaitAll || e.Session != "" {
		t.Errorf("%s; %+v", r.result(id), e)
	}
	r.ok(reportValue("S1", unfinished, "1"))
	r.drain()
	if e := r.execution(rerunID); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
	if len(remainingWaits(r)) != 0 {
		t.Errorf("waits remain: %v", remainingWaits(r))
	}
}

// If an awaited execution turns out to be a link, the waiter waits for the link's target.
func TestWaitsFollowLinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	other := call("S1", root, 3)
	other.Cache = &state.Cache{}
	source := r.ok(other).ExecutionID
	delayedCall := call("S1", root, 1)
	delayedCall.Delay, delayedCall.Cache = 50, &state.Cache{}
	delayed := r.ok(delayedCall).ExecutionID
	id := r.callWaitingFor(root, 2, []int{0}, refs(delayed))
	r.now += 50
	r.step()
	if r.result(delayed) != "cached" || r.execution(id).Wait != state.WaitAll {
		t.Fatalf("%s %+v", r.result(delayed), r.execution(id))
	}
	r.ok(reportValue("S1", source, "1"))
	r.drain()
	if e := r.execution(id); e.Session == "" {
		t.Errorf("still waiting: %+v", e)
	}
}

// The size of an entry does not depend on the number of awaited executions.
func TestWaitEntrySizeIsConstant(t *testing.T) {
	t.Parallel()
	sizes := map[int]int{}
	for _, count := range []int{2, 300} {
		r := newRig(t)
		root := r.startRoot()
		var ids []string
		for n := range count {
			ids = append(ids, r.ok(call("S1", root, int64(n+1))).ExecutionID)
		}
		id := r.callWaitingFor(root, 9999, []int{0}, refs(ids...))
		for _, awaited := range ids[:count-1] {
			r.ok(reportValue("S1", awaited, "1"))
			sizes[count] = max(sizes[count], r.entrySize)
		}
		if e := r.execution(id); e.Wait != state.WaitAll || e.Session != "" {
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
	r := newRig(t)
	root := r.startRoot()
	var ids []string
	for n := range maxWaits + 2 {
		ids = append(ids, r.ok(call("S1", root, int64(n+1))).ExecutionID)
	}
	id := r.callWaitingFor(root, 9999, []int{0}, refs(ids...))
	if n := len(remainingWaits(r)); n != maxWaits {
		t.Errorf("%d wait rows were written", n)
	}
	for i, awaited := range ids {
		if e := r.execution(id); e.Wait != state.WaitAll {
			t.Fatalf("resumed before execution %d ended", i)
		}
		r.ok(reportValue("S1", awaited, "1"))
	}
	r.drain()
	if e := r.execution(id); e.Session == "" {
		t.Errorf("still waiting for %v", remainingWaits(r))
	}
}

// Waiting workflow calls spawn their runs even if their combined size exceeds one log entry.
func TestResultUnblocksManyLargeCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.ok(call("S1", root, 1)).ExecutionID
	var waiting []string
	for n := range int64(sweepChunk) {
		c := call("S1", root, n+2)
		c.Type, c.Target, c.WaitFor = state.TypeWorkflow, "flow", []int{0}
		c.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: first}}},
			{Data: make([]byte, 2*state.MaxEntry/sweepChunk)}}
		waiting = append(waiting, r.ok(c).ExecutionID)
	}
	r.ok(reportValue("S1", first, "1"))
	for range 20 {
		r.step()
	}
	for _, id := range waiting {
		if got := r.result(id); got != "spawned" {
			t.Fatalf("call %s has result %s, want spawned", id, got)
		}
	}
}

// The cost of the search is linear, not quadratic, in the number of attempts.
func TestWaiterSearchIsLinear(t *testing.T) { // not parallel: it counts allocations
	r := newRig(t)
	root := r.startRoot()
	suspended, allocs := 0, map[int]float64{}
	for _, count := range []int{50, 400} {
		for ; suspended < count; suspended++ {
			r.now++
			r.ok(suspend("S1", root))
			root = next(root, 1)
		}
		v := r.store.View()
		e := r.execution(root)
		if waiting, complete := transitiveWaiters(v, e); len(waiting) != count+1 || !complete {
			t.Fatalf("found %d of %d attempts", len(waiting), count+1)
		}
		allocs[count] = testing.AllocsPerRun(1, func() { transitiveWaiters(v, e) })
	}
	if allocs[400] > 16*allocs[50] {
		t.Errorf("with 50 and 400 attempts: %v allocations", allocs)
	}
}
