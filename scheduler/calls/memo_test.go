package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// memoizedCall returns a call with the given string arguments, memoized on all of them.
func memoizedCall(session, parent string, number int64, arguments ...string) *calls.SubmitStep {
	c := rig.Call(session, parent, number)
	c.Arguments, c.Memo = valuesFromStrings(arguments...), &calls.Memo{Params: query.Params{All: true}}
	return c
}

func valuesFromStrings(data ...string) (out []state.Value) {
	for _, d := range data {
		out = append(out, state.Value{Data: []byte(d)})
	}
	return out
}

func TestEqualCallReusesExecution(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(memoizedCall("S1", root, 1, `"a"`))
	steps := func() int { return r.Store.View().Run(first.RunID).Steps }
	same := r.OK(memoizedCall("S1", root, 2, `"a"`)) // while it is unfinished
	if same != first || steps() != 2 {
		t.Errorf("got %+v, want %+v", same, first)
	}
	r.OK(rig.ReportValue("S1", first.ExecutionID, "1"))
	if same := r.OK(memoizedCall("S1", root, 3, `"a"`)); same != first || steps() != 2 {
		t.Errorf("after it returned a value: got %+v, want %+v", same, first)
	}
	if other := r.OK(memoizedCall("S1", root, 4, `"b"`)); other == first {
		t.Error("a call with different arguments got the same execution")
	}
	plain := rig.Call("S1", root, 5)
	plain.Arguments = valuesFromStrings(`"a"`)
	if other := r.OK(plain); other == first {
		t.Error("a call without memo got a memoized execution")
	}
	v := r.Store.View()
	id, _ := state.ParseExecutionID(root)
	hits := 0
	for h := range v.Hits(id) {
		if h.Execution != first.ExecutionID {
			t.Errorf("hit %+v", h)
		}
		hits++
	}
	if hits != 2 {
		t.Errorf("%d hits, want 2", hits)
	}
}

func TestDuplicateHitGetsSameReply(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(memoizedCall("S1", root, 1, `1`))
	r.OK(memoizedCall("S1", root, 2, `1`))
	r.OK(&executions.ReportResult{Session: "S1", Execution: first.ExecutionID, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	if duplicate := r.OK(memoizedCall("S1", root, 2, `1`)); duplicate != first {
		t.Errorf("the duplicate request returned %+v, want %+v", duplicate, first)
	}
	if fresh := r.OK(memoizedCall("S1", root, 3, `1`)); fresh == first {
		t.Error("a new call got a failed execution")
	}
	r.OK(rig.ReportValue("S1", root, "1"))
	r.Step(memoizedCall("S1", root, 2, `1`))
	if reply := r.Step(memoizedCall("S1", root, 2, `1`))[0]; reply.As[calls.StepResponse]().Response != first {
		t.Errorf("after the caller ended, the duplicate request returned %+v %v", reply.Response, reply.Err)
	}
	r.Refused(core.CodeFenced, memoizedCall("S9", root, 2, `1`))
}

// Executions that ended without a value are skipped; the newest of the others is reused.
func TestMemoReuseByOutcome(t *testing.T) {
	t.Parallel()
	outcomes := map[string]func(r *rig.Rig, id string){
		"open":  func(*rig.Rig, string) {},
		"value": func(r *rig.Rig, id string) { r.OK(rig.ReportValue("S1", id, "1")) },
		"error": func(r *rig.Rig, id string) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
		},
		"timeout": func(r *rig.Rig, id string) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultTimeout}})
		},
		"abandoned": func(r *rig.Rig, id string) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultAbandoned}})
		},
		"cancelled": func(r *rig.Rig, id string) { r.OK(&runs.Cancel{Workspace: r.Execution(id).Workspace, Execution: id}) },
	}
	for name, finish := range outcomes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			first := r.OK(memoizedCall("S1", root, 1, `1`))
			finish(r, first.ExecutionID)
			second := r.OK(memoizedCall("S1", root, 2, `1`))
			if got, want := second == first, name == "open" || name == "value"; got != want {
				t.Errorf("reused = %v, want %v", got, want)
			}
			// A rerun of the step is the newest execution.
			r.Now++
			rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Execution(root).Workspace, Step: first.StepID})
			if third := r.OK(memoizedCall("S1", root, 3, `1`)); third.ExecutionID != rerun.ExecutionID {
				t.Errorf("got %s, want the rerun %s", third.ExecutionID, rerun.ExecutionID)
			}
		})
	}
}

func TestCallerRerunReusesCallsOfFirstAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(memoizedCall("S1", root, 1, `1`))
	r.OK(rig.ReportValue("S1", child.ExecutionID, "1"))
	r.OK(rig.ReportValue("S1", root, "1"))
	step, _ := state.ParseExecutionID(root)
	rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Execution(root).Workspace, Step: step.StepID().String()})
	r.Step()
	if got := r.OK(memoizedCall("S1", rerun.ExecutionID, 1, `1`)); got != child {
		t.Errorf("got %+v, want %+v", got, child)
	}
}

func TestDerivedWorkspaceReusesCallsOfBase(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(memoizedCall("S1", root, 1, `1`))
	r.OK(rig.ReportValue("S1", child.ExecutionID, "1"))
	r.OK(rig.ReportValue("S1", root, "1"))
	derived := r.NewWorkspace("p", "derived", r.Execution(root).Workspace)
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
	r.MarkReady("S2", derived)
	step, _ := state.ParseExecutionID(root)
	rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: derived, Step: step.StepID().String()})
	if got := r.OK(memoizedCall("S2", rerun.ExecutionID, 1, `1`)); got != child {
		t.Errorf("got %+v, want %+v", got, child)
	}
}

// An execution is not reused once its cancellation is committed, whether or not the sweep has
// reached it.
func TestCancelledExecutionIsNotMemoHit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	callerA, callerB := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	shared := r.OK(memoizedCall("S1", callerA, 1, `1`))
	replies := r.Step(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: callerA}, memoizedCall("S1", callerB, 1, `1`))
	if replies[0].Err != nil || replies[1].Err != nil || replies[1].Response.IDs().ExecutionID == shared.ExecutionID {
		t.Errorf("%v; %v %+v", replies[0].Err, replies[1].Err, replies[1].Response)
	}
	r.Drain()
	if got := r.Result(replies[1].Response.IDs().ExecutionID); got != "none" {
		t.Errorf("the new call ended as %s", got)
	}
}

func TestCancellationFollowsTheFirstCaller(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	callerA, callerB := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	shared := r.OK(memoizedCall("S1", callerA, 1, `1`))
	if got := r.OK(memoizedCall("S1", callerB, 1, `1`)); got != shared {
		t.Fatalf("got %+v, want the shared execution", got)
	}
	r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: callerB})
	r.Drain()
	if got := r.Result(shared.ExecutionID); got != "none" {
		t.Errorf("got result %s after its second caller was cancelled", got)
	}
	r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: callerA})
	r.Drain()
	if got := r.Result(shared.ExecutionID); got != "cancelled" {
		t.Errorf("got result %s after its first caller was cancelled", got)
	}
}

func TestRunMemoAndCallMemo(t *testing.T) {
	t.Parallel()
	all, off, first := &calls.Memo{Params: query.Params{All: true}}, &calls.Memo{Off: true}, &calls.Memo{Params: query.Params{Indexes: []int{0}}}
	for name, c := range map[string]struct {
		run                   bool
		firstMemo, secondMemo *calls.Memo
		arguments             []string
		wantHit               bool
	}{
		"neither":                       {false, nil, nil, []string{"1", "2"}, false},
		"run memo":                      {true, nil, nil, []string{"1", "2"}, true},
		"run memo, different arguments": {true, nil, nil, []string{"1", "3"}, false},
		"off wins":                      {true, off, off, []string{"1", "2"}, false},
		"off skips the lookup":          {true, nil, off, []string{"1", "2"}, false},
		"off is not reused":             {true, off, nil, []string{"1", "2"}, false},
		"call memo":                     {false, all, all, []string{"1", "2"}, true},
		"call memo on all arguments matches run memo": {true, all, nil, []string{"1", "2"}, true},
		"by the first argument":                       {false, first, first, []string{"1", "3"}, true},
		"by the first argument, different value":      {false, first, first, []string{"2", "2"}, false},
		"by the first argument, with run memo":        {true, first, first, []string{"1", "3"}, true},
		"fewer arguments":                             {true, nil, nil, []string{"1"}, false},
		"fewer arguments, selected one present":       {false, first, first, []string{"1"}, true},
		"without the selected argument":               {false, first, first, []string{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			w := r.Workspace()
			r.Session("S1", 8)
			submit := rig.SubmitRun(w, r.Now)
			submit.Memo = c.run
			root := r.OK(submit).ExecutionID
			if got := r.Execution(root).MemoKey != ""; got != c.run {
				t.Errorf("the root has a key: %v", got)
			}
			firstCall, secondCall := rig.Call("S1", root, 1), rig.Call("S1", root, 2)
			firstCall.Memo, firstCall.Arguments = c.firstMemo, valuesFromStrings("1", "2")
			secondCall.Memo, secondCall.Arguments = c.secondMemo, valuesFromStrings(c.arguments...)
			if got := r.OK(firstCall) == r.OK(secondCall); got != c.wantHit {
				t.Errorf("memo hit = %v, want %v", got, c.wantHit)
			}
		})
	}
}

func TestMemoStaysWithinItsRunAndTarget(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	other := r.OK(rig.SubmitRun(r.Execution(root).Workspace, r.Now)).ExecutionID
	first := r.OK(memoizedCall("S1", root, 1, `1`))
	if got := r.OK(memoizedCall("S1", other, 1, `1`)); got.RunID == first.RunID {
		t.Error("an execution of another run was reused")
	}
	task := memoizedCall("S1", root, 2, `1`)
	task.Target = "task2"
	if got := r.OK(task); got == first {
		t.Error("an execution of another target was reused")
	}
	r.Refused(core.CodeBadRequest, &calls.SubmitStep{Session: "S1", Parent: root, Number: 9, Module: "m", Target: "task", Type: state.TypeTask,
		Memo: &calls.Memo{Params: query.Params{Indexes: []int{-1}}}})
}

// Semantics 7: only equality of keys matters.
func TestArgumentsKey(t *testing.T) {
	t.Parallel()
	blob := state.Value{BlobKey: "9834876dcfb05cb167a5c24953eba58c4ac89b1adf57f28f2f9d09af107ee8f0", Size: 5}
	handle := func(id string) state.Value {
		return state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: "execution", ID: id, Module: "m", Target: "t"}}}
	}
	renamed := handle("R:1:1")
	renamed.References[0].Target = "u"
	fragment := func(format, key, metadata string) []state.Value {
		return []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{
			{Kind: "fragment", Format: format, BlobKey: key, Size: 3, Metadata: []byte(metadata)}}}}
	}
	exactValue := func(key, blob string) []state.Value {
		return []state.Value{{Data: []byte("1"), Key: key, References: fragment(state.FormatValuePickle, blob, "{}")[0].References}}
	}
	keys := map[string]string{}
	for name, key := range map[string]string{
		"a":                     query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("a")),
		"a, by index":           query.ArgumentsKey("n", "", query.Params{Indexes: []int{0}}, valuesFromStrings("a", "b")),
		"a, b":                  query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("a", "b")),
		"b, a":                  query.ArgumentsKey("n", "", query.Params{Indexes: []int{1, 0}}, valuesFromStrings("a", "b")),
		"ab":                    query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("ab")),
		"none":                  query.ArgumentsKey("n", "", query.Params{Indexes: []int{}}, valuesFromStrings("a")),
		"none, other namespace": query.ArgumentsKey("m", "", query.Params{Indexes: []int{}}, valuesFromStrings("a")),
		"absent":                query.ArgumentsKey("n", "", query.Params{Indexes: []int{1}}, valuesFromStrings("a")),
		"the string absent":     query.ArgumentsKey("n", "", query.Params{Indexes: []int{0}}, valuesFromStrings("absent")),
		"version":               query.ArgumentsKey("n", "1", query.Params{Indexes: []int{}}, nil),
		"namespace, version":    query.ArgumentsKey("", "n", query.Params{Indexes: []int{}}, nil),
		"1.0":                   query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("1.0")),
		"1":                     query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("1")),
		"aaa":                   query.ArgumentsKey("n", "", query.Params{All: true}, valuesFromStrings("aaa")),
		"aaa in a blob":         query.ArgumentsKey("n", "", query.Params{All: true}, []state.Value{blob}),
		"R:1:1":                 query.ArgumentsKey("n", "", query.Params{All: true}, []state.Value{handle("R:1:1")}),
		"R:1:1 renamed":         query.ArgumentsKey("n", "", query.Params{All: true}, []state.Value{renamed}),
		"fragment":              query.ArgumentsKey("n", "", query.Params{All: true}, fragment("bytes", "ab", "{}")),
		"other format":          query.ArgumentsKey("n", "", query.Params{All: true}, fragment("pickle", "ab", "{}")),
		"other bytes":           query.ArgumentsKey("n", "", query.Params{All: true}, fragment("bytes", "cd", "{}")),
		"other metadata":        query.ArgumentsKey("n", "", query.Params{All: true}, fragment("bytes", "ab", `{"a":1}`)),
		"key of aaa":            query.ArgumentsKey("n", "", query.Params{All: true}, []state.Value{{Data: []byte("a"), Key: blob.BlobKey}}),
		"exact":                 query.ArgumentsKey("n", "", query.Params{All: true}, exactValue("12", "ab")),
		"exact, other bytes":    query.ArgumentsKey("n", "", query.Params{All: true}, exactValue("12", "cd")),
		"exact, other key":      query.ArgumentsKey("n", "", query.Params{All: true}, exactValue("34", "ab")),
		"R:1:2":                 query.ArgumentsKey("n", "", query.Params{All: true}, []state.Value{handle("R:1:2")}),
	} {
		keys[name] = key
	}
	same := [][2]string{{"a", "a, by index"}, {"aaa", "aaa in a blob"}, {"R:1:1", "R:1:1 renamed"}, {"aaa", "key of aaa"}, {"aaa in a blob", "key of aaa"},
		{"exact", "exact, other bytes"}}
	for a, ka := range keys {
		for b, kb := range keys {
			want := a == b
			for _, s := range same {
				want = want || s == [2]string{a, b} || s == [2]string{b, a}
			}
			if (ka == kb) != want {
				t.Errorf("%q and %q have equal keys: %v, want %v", a, b, ka == kb, want)
			}
		}
	}
}

// The log entry for a hit does not grow with the number of calls, and a hit does not read earlier
// hits.
func TestMemoHitCostIsConstant(t *testing.T) { // not parallel: it counts allocations
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(memoizedCall("S1", root, 1, `1`))
	var sizes []int
	number := int64(1)
	cost := func() float64 {
		return testing.AllocsPerRun(20, func() {
			number++
			r.OK(memoizedCall("S1", root, number, `1`))
			sizes = append(sizes, r.EntrySize)
		})
	}
	initialAllocs := cost()
	for number < 3_000 {
		var batch []core.Request
		for range 200 {
			number++
			batch = append(batch, memoizedCall("S1", root, number, `1`))
		}
		r.Step(batch...)
	}
	if finalAllocs := cost(); finalAllocs > 2*initialAllocs || sizes[len(sizes)-1] > sizes[0]+8 {
		t.Errorf("a hit takes %.0f allocations and %d bytes, initially %.0f and %d", finalAllocs, sizes[len(sizes)-1], initialAllocs, sizes[0])
	}
	if steps := r.Store.View().Run(r.Execution(root).Run).Steps; steps != 2 {
		t.Errorf("%d steps were created", steps)
	}
}
