package calls_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

func TestInputsAreNumberedAndDeduplicated(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	run := r.Execution(root).Run
	first := r.OK(rig.Question("S1", root, 1, ""))
	second := r.OK(rig.Question("S1", root, 2, ""))
	if first.InputID != run+"/i1" || second.InputID != run+"/i2" {
		t.Errorf("created %s and %s", first.InputID, second.InputID)
	}
	if duplicate := r.OK(rig.Question("S1", root, 1, "")); duplicate != first {
		t.Errorf("a duplicate request returned %+v, want %+v", duplicate, first)
	}
	if n := r.Store.View().Run(run).Inputs; n != 2 {
		t.Errorf("%d inputs, want 2", n)
	}
	r.Refused(core.CodeFenced, rig.Question("S2", root, 3, ""))
	r.OK(rig.ReportValue("S1", root, "1"))
	r.Refused(core.CodeFenced, rig.Question("S1", root, 3, ""))
	if duplicate := r.OK(rig.Question("S1", root, 2, "")); duplicate != second {
		t.Errorf("a duplicate request after the execution ended returned %+v, want %+v", duplicate, second)
	}
}

// A durable run that asked a question under the first storage format, in which questions had a
// different key, does not ask it again.
func TestQuestionIsMatchedByFormerKey(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(rig.Question("S1", root, 1, "former"))
	repeated := rig.Question("S1", root, 2, "current")
	if repeated.FormerKey = "former"; r.OK(repeated) != first {
		t.Error("the question was asked twice")
	}
	other := rig.Question("S1", root, 3, "current")
	if other.FormerKey = "another"; r.OK(other) == first {
		t.Error("a different question was mistaken for the first one")
	}
}

func TestEqualKeysShareOneQuestion(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(rig.Question("S1", root, 1, "k"))
	for number, change := range map[int64]func(*calls.SubmitInput){
		2: func(*calls.SubmitInput) {},
		3: func(q *calls.SubmitInput) { q.Title, q.Actions, q.Initial = "T", []string{"Yes", "No"}, []byte("true") }, // the original values are kept
	} {
		q := rig.Question("S1", root, number, "k")
		change(q)
		if same := r.OK(q); same != first {
			t.Errorf("request %d returned %+v, want %+v", number, same, first)
		}
	}
	for i, change := range []func(*calls.SubmitInput){
		func(q *calls.SubmitInput) { q.Template = "Another, {who}?" },
		func(q *calls.SubmitInput) { q.Schema = "" },
		func(q *calls.SubmitInput) { q.Placeholders[0].Value.Data = []byte(`"Ann"`) },
		func(q *calls.SubmitInput) { q.Placeholders[0].Name = "name" },
		func(q *calls.SubmitInput) { q.Placeholders = nil },
		func(q *calls.SubmitInput) { q.Requires = state.Tags{"team": {"a"}} },
	} {
		q := rig.Question("S1", root, int64(10+i), "k")
		change(q)
		r.Refused(core.CodeInputMismatch, q)
	}
	if other := r.OK(rig.Question("S1", root, 20, "l")); other == first {
		t.Error("a different key returned the same input")
	}
	r.OK(&calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: first.InputID})
	if same := r.OK(rig.Question("S1", root, 21, "k")); same != first {
		t.Errorf("after the dismissal got %+v, want %+v", same, first)
	}
	id, _ := state.ParseExecutionID(root)
	hits := 0
	for h := range r.Store.View().Hits(id) {
		if hits++; h.Input != first.InputID || h.Execution != "" {
			t.Errorf("hit %+v", h)
		}
	}
	if hits != 3 {
		t.Errorf("%d hits, want 3", hits)
	}
}

func TestKeyIsInheritedOnlyFromBase(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	step := r.Execution(root).ID().StepID().String()
	derived := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "derived", Base: r.Workspace()}).WorkspaceID
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
	r.MarkReady("S2", derived)
	inDerived := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(rig.Start), Workspace: derived, Step: step}).ExecutionID
	base := r.OK(rig.Question("S1", root, 1, "k"))
	derivedInput := r.OK(rig.Question("S2", inDerived, 1, "own"))
	if got := r.OK(rig.Question("S2", inDerived, 2, "k")); got != base {
		t.Errorf("the derived workspace got %+v, want %+v", got, base)
	}
	if got := r.OK(rig.Question("S1", root, 2, "own")); got == derivedInput {
		t.Error("the base got a derived workspace's input")
	}
	if got := r.OK(rig.Question("S2", inDerived, 3, "own")); got != derivedInput {
		t.Errorf("the nearest input is %+v, want %+v", got, derivedInput)
	}
}

func TestFirstResponseWins(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		first func(input, root string) core.Request
		want  state.ResponseType
	}{
		{"false", func(in, _ string) core.Request { return rig.AnswerTo(in, "false") }, state.ResponseValue},
		{"null", func(in, _ string) core.Request { return rig.AnswerTo(in, "null") }, state.ResponseValue},
		{"dismissed", func(in, _ string) core.Request {
			return &calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: in}
		}, state.ResponseDismissed},
		{"cancelled", func(in, root string) core.Request {
			return &runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{"Rnone/i1", in, "Rnone:1:1"}}
		}, state.ResponseCancelled},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			in := r.OK(rig.Question("S1", root, 1, "")).InputID
			r.Now += 5
			first := c.first(in, root)
			r.Accepted(first)
			got := r.Input(in).Response
			if got == nil || got.Type != c.want || got.CreatedAt != r.Now {
				t.Fatalf("the response is %+v", got)
			}
			if len(r.Last.Events) != 1 || r.Last.Events[0] != (core.Event{Kind: core.EventResponded, Input: r.Input(in).ID()}) {
				t.Errorf("events %+v", r.Last.Events)
			}
			if reply := r.Step(first)[0]; reply.Err != nil {
				t.Errorf("a duplicate request was refused: %v", reply.Err)
			}
			r.Refused(core.CodeAlreadyResponded, rig.AnswerTo(in, "1"))
			r.Refused(core.CodeAlreadyResponded, &calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: in})
			r.OK(&runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{in}})
			if after := r.Input(in).Response; after != got {
				t.Errorf("the response changed to %+v", after)
			}
		})
	}
}

func TestResponseRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	in := r.OK(rig.Question("S1", root, 1, "")).InputID
	for _, id := range []string{"", "R", "Rnone/i1", in + "0", root, strings.Replace(in, "i1", "i01", 1)} {
		r.Refused(core.CodeNotFound, rig.AnswerTo(id, "1"))
		r.Refused(core.CodeNotFound, &calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: id})
	}
	expiredRequest := rig.AnswerTo(in, "1")
	expiredRequest.RequestID = rig.ULIDAt(rig.Start - core.RequestWindow - 1)
	r.Refused(core.CodeExpired, expiredRequest)
	expiredRequest.RequestID = "x"
	r.Refused(core.CodeBadRequest, expiredRequest)
	if r.Input(in).Response != nil {
		t.Error("a refused answer was recorded")
	}
}

func TestQuestionRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	for i, c := range []struct {
		code   string
		change func(*calls.SubmitInput)
	}{
		{core.CodeBadRequest, func(q *calls.SubmitInput) { q.Number = 0 }},
		{core.CodeBadRequest, func(q *calls.SubmitInput) { q.Template = "" }},
		{core.CodeBadRequest, func(q *calls.SubmitInput) { q.Key = "a\x00b" }},
		{core.CodeBadRequest, func(q *calls.SubmitInput) { q.Actions = []string{"Yes"} }},
		{core.CodeBadRequest, func(q *calls.SubmitInput) { q.Requires = state.Tags{"no colon:": {"1"}} }},
		{core.CodeTooLarge, func(q *calls.SubmitInput) { q.Template = strings.Repeat("x", calls.MaxInputText) }},
		{core.CodeTooLarge, func(q *calls.SubmitInput) { q.Placeholders = make([]state.Placeholder, calls.MaxPlaceholders+1) }},
		{core.CodeNotFound, func(q *calls.SubmitInput) {
			q.Placeholders[0].Value.References = []state.Reference{{Kind: "input", ID: "Rnone/i1"}}
		}},
	} {
		q := rig.Question("S1", root, int64(i+1), "k")
		c.change(q)
		r.Refused(c.code, q)
	}
	if n := r.Store.View().Run(r.Execution(root).Run).Inputs; n != 0 {
		t.Errorf("%d inputs, want none", n)
	}
}

func TestInputsCanBePassedWithinProject(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	in := r.OK(rig.Question("S1", root, 1, "")).InputID
	refArgs := func(id string) []state.Value {
		return []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: "input", ID: id}}}}
	}
	request := rig.Call("S1", root, 2)
	request.Arguments = refArgs(in)
	child := r.OK(request).ExecutionID
	request.Number, request.Arguments = 3, refArgs("Rnone/i1")
	r.Refused(core.CodeNotFound, request)
	value := refArgs(in)[0]
	r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultValue, Value: &value}})

	r.OK(&sessions.OpenSession{Session: "S9", Project: "other", Workspace: "w", Node: "node-S9", NodeName: "S9", Boot: "1", Slots: 8})
	otherWorkspace := r.Store.View().WorkspaceByName("other", "w").ID
	r.MarkReady("S9", otherWorkspace)
	otherRoot := r.OK(rig.SubmitRun(otherWorkspace, r.Now)).ExecutionID
	request = rig.Call("S9", otherRoot, 1)
	request.Arguments = refArgs(in)
	r.Refused(core.CodeNotFound, request)
	r.OK(&runs.CancelHandles{Session: "S9", Execution: otherRoot, Handles: []string{in}})
	r.OK(&calls.AddDependency{Session: "S9", Execution: otherRoot, On: []string{in}})
	if r.Input(in).Response != nil || r.Store.View().HasDependency(otherRoot, in) {
		t.Error("another project can access the input")
	}
	value = refArgs(in)[0]
	r.Refused(core.CodeNotFound, &executions.ReportResult{Session: "S9", Execution: otherRoot, Result: state.Result{Type: state.ResultValue, Value: &value}})
}

func TestInputIsAwaitedWhileRequesterIsActive(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	limit := 1
	w := r.Workspace()
	r.Session("S1", 8)
	submit := rig.SubmitRun(w, r.Now)
	submit.Retries = &state.Retries{Limit: &limit}
	root := r.OK(submit).ExecutionID
	in := r.OK(rig.Question("S1", root, 1, "k")).InputID
	awaited := func() bool { return calls.IsAwaited(r.Store.View(), r.Input(in).ID()) }
	if !awaited() {
		t.Error("not awaited before any execution depended on it")
	}
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{in}})
	if !awaited() {
		t.Error("not awaited")
	}
	failed := &executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}}
	r.OK(failed)
	if !awaited() {
		t.Error("not awaited although another attempt follows")
	}
	r.Step()
	failed.Execution = strings.TrimSuffix(root, "1") + "2"
	r.OK(failed)
	if awaited() {
		t.Error("awaited by a finished execution")
	}
	var open []string
	for x := range r.Store.View().OpenInputs(w) {
		open = append(open, x.ID().String())
	}
	if diff := cmp.Diff([]string{in}, open); diff != "" {
		t.Error(diff)
	}
}

// A rerun reopens only the questions that it submits again.
func TestSubmittedQuestionIsOpenUntilItsStepEnds(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(rig.Question("S1", root, 1, "first")).InputID
	second := r.OK(rig.Question("S1", root, 2, "second")).InputID
	expect := func(want ...string) {
		t.Helper()
		isClosed := func(in string) bool { return !calls.IsAwaited(r.Store.View(), r.Input(in).ID()) }
		if got := slices.DeleteFunc([]string{first, second}, isClosed); !slices.Equal(got, want) {
			t.Errorf("%q are open, want %q", got, want)
		}
	}
	expect(first, second)
	r.OK(rig.Suspend("S1", root))
	expect(first, second)
	rerun := r.RerunAfterFailure(rig.Next(root, 1))
	expect()
	r.OK(rig.Question("S1", rerun, 1, "second"))
	expect(second)
	r.OK(rig.ReportValue("S1", rerun, "1"))
	expect()
}

// The largest question that is accepted can be answered.
func TestLargestAcceptedInputCanBeAnswered(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	q := rig.Question("S1", root, 1, "k")
	input := ""
	for size := state.MaxEntry; input == ""; size -= 64 {
		q.Placeholders = []state.Placeholder{{Name: "x", Value: state.Value{Data: make([]byte, size)}}}
		reply := r.Step(q)[0]
		input = reply.As[calls.InputResponse]().Response.InputID
		if reply.Err != nil &&
			reply.Err.Code != core.CodeTooLarge {
			t.Fatal(reply.Err)
		}
	}
	r.OK(&calls.RespondInput{RequestID: rig.ULIDAt(r.Now), Input: input, Value: state.Value{Data: make([]byte, 4<<10)}})
}

// The cost of checking whether an input is awaited is linear, not quadratic, in the number of
// attempts that asked for it.
func TestAwaitedIsLinear(t *testing.T) { // not parallel: it counts allocations
	allocs := map[int]float64{}
	for _, attempts := range []int{50, 400} {
		r := rig.New(t)
		root := r.StartRoot()
		in := r.OK(rig.Question("S1", root, 1, "k")).InputID
		for range attempts {
			r.Now++
			r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{in}})
			r.OK(rig.Suspend("S1", root))
			root = rig.Next(root, 1)
		}
		id, _ := state.ParseInputID(in)
		if !calls.IsAwaited(r.Store.View(), id) {
			t.Fatal("the last attempt is not counted")
		}
		r.OK(rig.ReportValue("S1", root, "1"))
		if calls.IsAwaited(r.Store.View(), id) {
			t.Fatal("still awaited although nothing waits for it")
		}
		allocs[attempts] = testing.AllocsPerRun(1, func() { calls.IsAwaited(r.Store.View(), id) })
	}
	if allocs[400] > 16*allocs[50] {
		t.Errorf("with 50 and 400 attempts: %v allocations", allocs)
	}
}

// unsharedQuestion returns the n-th identical question with reuse_answer=False.
func unsharedQuestion(execution string, number int64, ordinal int) *calls.SubmitInput {
	q := rig.Question("S1", execution, number, "k")
	q.Ordinal = ordinal
	return q
}

func TestUnsharedQuestionsBelongToTheirStepAndRecurrence(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.RecurringCall(root, 1, 0)
	r.Step()
	seen := map[string]bool{}
	submitNew := func(q *calls.SubmitInput) string {
		t.Helper()
		id := r.OK(q).InputID
		if seen[id] {
			t.Errorf("request %d of %s got %s again", q.Number, q.Execution, id)
		}
		seen[id] = true
		return id
	}
	submitNew(rig.Question("S1", root, 2, "k"))
	submitNew(unsharedQuestion(root, 3, 1))
	inputIDs := []string{submitNew(unsharedQuestion(child, 1, 1)), submitNew(unsharedQuestion(child, 2, 2))}
	r.OK(&calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: inputIDs[0]})
	r.OK(&runs.CancelHandles{Session: "S1", Execution: child, Handles: inputIDs[1:]})

	r.OK(rig.Suspend("S1", child))
	r.Step()
	for i, want := range []state.ResponseType{state.ResponseDismissed, state.ResponseCancelled} {
		if got := r.OK(unsharedQuestion(rig.Next(child, 1), int64(i+1), i+1)).InputID; got != inputIDs[i] || r.Input(got).Response.Type != want {
			t.Errorf("after a suspension, question %d resolved to %s, want %s (%s)", i+1, got, inputIDs[i], want)
		}
	}
	submitNew(unsharedQuestion(rig.Next(child, 1), 3, 3))

	r.OK(rig.ReportValue("S1", rig.Next(child, 1), "null"))
	r.Step()
	submitNew(unsharedQuestion(rig.Next(child, 2), 1, 1))
}

func TestRunFromOldCodeKeepsOnlyItsSharedAnswers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	shared := r.OK(rig.Question("S1", root, 1, "old")).InputID
	number := int64(1)
	ask := func(key string, ordinal int) string {
		number++
		q := rig.Question("S1", root, number, key)
		q.Ordinal = ordinal
		q.FormerKey = key
		q.Alias = key + " alias"
		return r.OK(q).InputID
	}
	if got := ask("old", 1); got != shared {
		t.Errorf("the question became %s, want %s", got, shared)
	}
	if first := ask("new", 1); first == shared || first == ask("new", 2) {
		t.Errorf("the new question %s is shared", first)
	}
}
