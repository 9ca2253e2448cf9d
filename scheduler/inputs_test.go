package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// question returns a request for an input from a running execution.
func question(session, execution string, number int64, key string) *SubmitInput {
	return &SubmitInput{Session: session, Execution: execution, Number: number, Key: key, Template: "Continue, {who}?",
		Placeholders: []state.Placeholder{{Name: "who", Value: state.Value{Data: []byte(`"Joe"`)}}}, Schema: `{"type":"boolean"}`}
}

func answerTo(input, json string) *RespondInput {
	return &RespondInput{RequestID: ulidAt(start), Input: input, Value: state.Value{Data: []byte(json)}}
}

func (r *rig) input(id string) *state.Input {
	r.Helper()
	parsed, ok := state.ParseInputID(id)
	in := r.store.View().Input(parsed)
	if !ok || in == nil {
		r.Fatalf("input %q does not exist", id)
	}
	return in
}

func TestInputsAreNumberedAndDeduplicated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	run := r.execution(root).Run
	first := r.ok(question("S1", root, 1, ""))
	second := r.ok(question("S1", root, 2, ""))
	if first.InputID != run+"/i1" || second.InputID != run+"/i2" {
		t.Errorf("created %s and %s", first.InputID, second.InputID)
	}
	if duplicate := r.ok(question("S1", root, 1, "")); duplicate != first {
		t.Errorf("a duplicate request returned %+v, want %+v", duplicate, first)
	}
	if n := r.store.View().Run(run).Inputs; n != 2 {
		t.Errorf("%d inputs, want 2", n)
	}
	r.refused(CodeFenced, question("S2", root, 3, ""))
	r.ok(reportValue("S1", root, "1"))
	r.refused(CodeFenced, question("S1", root, 3, ""))
	if duplicate := r.ok(question("S1", root, 2, "")); duplicate != second {
		t.Errorf("a duplicate request after the execution ended returned %+v, want %+v", duplicate, second)
	}
}

// A durable run that asked a question under the first storage format, in which questions had a
// different key, does not ask it again.
func TestQuestionIsMatchedByFormerKey(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.ok(question("S1", root, 1, "former"))
	repeated := question("S1", root, 2, "current")
	if repeated.FormerKey = "former"; r.ok(repeated) != first {
		t.Error("the question was asked twice")
	}
	other := question("S1", root, 3, "current")
	if other.FormerKey = "another"; r.ok(other) == first {
		t.Error("a different question was mistaken for the first one")
	}
}

func TestEqualKeysShareOneQuestion(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.ok(question("S1", root, 1, "k"))
	for number, change := range map[int64]func(*SubmitInput){
		2: func(*SubmitInput) {},
		3: func(q *SubmitInput) { q.Title, q.Actions, q.Initial = "T", []string{"Yes", "No"}, []byte("true") }, // the original values are kept
	} {
		q := question("S1", root, number, "k")
		change(q)
		if same := r.ok(q); same != first {
			t.Errorf("request %d returned %+v, want %+v", number, same, first)
		}
	}
	for i, change := range []func(*SubmitInput){
		func(q *SubmitInput) { q.Template = "Another, {who}?" },
		func(q *SubmitInput) { q.Schema = "" },
		func(q *SubmitInput) { q.Placeholders[0].Value.Data = []byte(`"Ann"`) },
		func(q *SubmitInput) { q.Placeholders[0].Name = "name" },
		func(q *SubmitInput) { q.Placeholders = nil },
		func(q *SubmitInput) { q.Requires = state.Tags{"team": {"a"}} },
	} {
		q := question("S1", root, int64(10+i), "k")
		change(q)
		r.refused(CodeInputMismatch, q)
	}
	if other := r.ok(question("S1", root, 20, "l")); other == first {
		t.Error("a different key returned the same input")
	}
	r.ok(&DismissInput{RequestID: ulidAt(start), Input: first.InputID})
	if same := r.ok(question("S1", root, 21, "k")); same != first {
		t.Errorf("after the dismissal got %+v, want %+v", same, first)
	}
	id, _ := state.ParseExecutionID(root)
	hits := 0
	for h := range r.store.View().Hits(id) {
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
	r := newRig(t)
	root := r.startRoot()
	step := r.execution(root).ID().StepID().String()
	derived := r.ok(&CreateWorkspace{Project: "p", Name: "derived", Base: r.workspace()}).WorkspaceID
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
	r.markReady("S2", derived)
	inDerived := r.ok(&RerunStep{RequestID: ulidAt(start), Workspace: derived, Step: step}).ExecutionID
	base := r.ok(question("S1", root, 1, "k"))
	derivedInput := r.ok(question("S2", inDerived, 1, "own"))
	if got := r.ok(question("S2", inDerived, 2, "k")); got != base {
		t.Errorf("the derived workspace got %+v, want %+v", got, base)
	}
	if got := r.ok(question("S1", root, 2, "own")); got == derivedInput {
		t.Error("the base got a derived workspace's input")
	}
	if got := r.ok(question("S2", inDerived, 3, "own")); got != derivedInput {
		t.Errorf("the nearest input is %+v, want %+v", got, derivedInput)
	}
}

func TestFirstResponseWins(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		first func(input, root string) Request
		want  state.ResponseType
	}{
		{"false", func(in, _ string) Request { return answerTo(in, "false") }, state.ResponseValue},
		{"null", func(in, _ string) Request { return answerTo(in, "null") }, state.ResponseValue},
		{"dismissed", func(in, _ string) Request { return &DismissInput{RequestID: ulidAt(start), Input: in} }, state.ResponseDismissed},
		{"cancelled", func(in, root string) Request {
			return &CancelHandles{Session: "S1", Execution: root, Handles: []string{"Rnone/i1", in, "Rnone:1:1"}}
		}, state.ResponseCancelled},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			in := r.ok(question("S1", root, 1, "")).InputID
			r.now += 5
			first := c.first(in, root)
			r.ok(first)
			got := r.input(in).Response
			if got == nil || got.Type != c.want || got.CreatedAt != r.now {
				t.Fatalf("the response is %+v", got)
			}
			if len(r.last.Events) != 1 || r.last.Events[0] != (Event{Kind: EventResponded, Input: r.input(in).ID()}) {
				t.Errorf("events %+v", r.last.Events)
			}
			if reply := r.step(first)[0]; reply.Err != nil {
				t.Errorf("a duplicate request was refused: %v", reply.Err)
			}
			r.refused(CodeAlreadyResponded, answerTo(in, "1"))
			r.refused(CodeAlreadyResponded, &DismissInput{RequestID: ulidAt(start), Input: in})
			r.ok(&CancelHandles{Session: "S1", Execution: root, Handles: []string{in}})
			if after := r.input(in).Response; after != got {
				t.Errorf("the response changed to %+v", after)
			}
		})
	}
}

func TestResponseRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	in := r.ok(question("S1", root, 1, "")).InputID
	for _, id := range []string{"", "R", "Rnone/i1", in + "0", root, strings.Replace(in, "i1", "i01", 1)} {
		r.refused(CodeNotFound, answerTo(id, "1"))
		r.refused(CodeNotFound, &DismissInput{RequestID: ulidAt(start), Input: id})
	}
	expiredRequest := answerTo(in, "1")
	expiredRequest.RequestID = ulidAt(start - RequestWindow - 1)
	r.refused(CodeExpired, expiredRequest)
	expiredRequest.RequestID = "x"
	r.refused(CodeBadRequest, expiredRequest)
	if r.input(in).Response != nil {
		t.Error("a refused answer was recorded")
	}
}

func TestQuestionRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	for i, c := range []struct {
		code   string
		change func(*SubmitInput)
	}{
		{CodeBadRequest, func(q *SubmitInput) { q.Number = 0 }},
		{CodeBadRequest, func(q *SubmitInput) { q.Template = "" }},
		{CodeBadRequest, func(q *SubmitInput) { q.Key = "a\x00b" }},
		{CodeBadRequest, func(q *SubmitInput) { q.Actions = []string{"Yes"} }},
		{CodeBadRequest, func(q *SubmitInput) { q.Requires = state.Tags{"no colon:": {"1"}} }},
		{CodeTooLarge, func(q *SubmitInput) { q.Template = strings.Repeat("x", maxInputText) }},
		{CodeTooLarge, func(q *SubmitInput) { q.Placeholders = make([]state.Placeholder, maxPlaceholders+1) }},
		{CodeNotFound, func(q *SubmitInput) {
			q.Placeholders[0].Value.References = []state.Reference{{Kind: "input", ID: "Rnone/i1"}}
		}},
	} {
		q := question("S1", root, int64(i+1), "k")
		c.change(q)
		r.refused(c.code, q)
	}
	if n := r.store.View().Run(r.execution(root).Run).Inputs; n != 0 {
		t.Errorf("%d inputs, want none", n)
	}
}

func TestInputsCanBePassedWithinProject(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	in := r.ok(question("S1", root, 1, "")).InputID
	refArgs := func(id string) []state.Value {
		return []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: "input", ID: id}}}}
	}
	request := call("S1", root, 2)
	request.Arguments = refArgs(in)
	child := r.ok(request).ExecutionID
	request.Number, request.Arguments = 3, refArgs("Rnone/i1")
	r.refused(CodeNotFound, request)
	value := refArgs(in)[0]
	r.ok(&ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultValue, Value: &value}})

	r.ok(&OpenSession{Session: "S9", Project: "other", Workspace: "w", Node: "node-S9", NodeName: "S9", Boot: "1", Slots: 8})
	otherWorkspace := r.store.View().WorkspaceByName("other", "w").ID
	r.markReady("S9", otherWorkspace)
	otherRoot := r.ok(submitRun(otherWorkspace, r.now)).ExecutionID
	request = call("S9", otherRoot, 1)
	request.Arguments = refArgs(in)
	r.refused(CodeNotFound, request)
	r.ok(&CancelHandles{Session: "S9", Execution: otherRoot, Handles: []string{in}})
	r.ok(&AddDependency{Session: "S9", Execution: otherRoot, On: []string{in}})
	if r.input(in).Response != nil || IsAwaited(r.store.View(), r.input(in).ID()) {
		t.Error("another project can access the input")
	}
	value = refArgs(in)[0]
	r.refused(CodeNotFound, &ReportResult{Session: "S9", Execution: otherRoot, Result: state.Result{Type: state.ResultValue, Value: &value}})
}

func TestInputIsAwaitedWhileRequesterIsActive(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	limit := 1
	w := r.workspace()
	r.session("S1", 8)
	submit := submitRun(w, r.now)
	submit.Retries = &state.Retries{Limit: &limit}
	root := r.ok(submit).ExecutionID
	in := r.ok(question("S1", root, 1, "k")).InputID
	awaited := func() bool { return IsAwaited(r.store.View(), r.input(in).ID()) }
	if awaited() {
		t.Error("awaited before any execution depended on it")
	}
	r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{in}})
	if !awaited() {
		t.Error("not awaited")
	}
	failed := &ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}}
	r.ok(failed)
	if !awaited() {
		t.Error("not awaited although another attempt follows")
	}
	r.step()
	failed.Execution = strings.TrimSuffix(root, "1") + "2"
	r.ok(failed)
	if awaited() {
		t.Error("awaited by a finished execution")
	}
	var open []string
	for x := range r.store.View().OpenInputs(w) {
		open = append(open, x.ID().String())
	}
	if diff := cmp.Diff([]string{in}, open); diff != "" {
		t.Error(diff)
	}
}

// The largest question that is accepted can be answered.
func TestLargestAcceptedInputCanBeAnswered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	q := question("S1", root, 1, "k")
	input := ""
	for size := state.MaxEntry; input == ""; size -= 64 {
		q.Placeholders = []state.Placeholder{{Name: "x", Value: state.Value{Data: make([]byte, size)}}}
		reply := r.step(q)[0]
		if input = reply.Response.InputID; reply.Err != nil && reply.Err.Code != CodeTooLarge {
			t.Fatal(reply.Err)
		}
	}
	r.ok(&RespondInput{RequestID: ulidAt(r.now), Input: input, Value: state.Value{Data: make([]byte, 4<<10)}})
}

// The cost of checking whether an input is awaited is linear, not quadratic, in the number of
// attempts that asked for it.
func TestAwaitedIsLinear(t *testing.T) { // not parallel: it counts allocations
	allocs := map[int]float64{}
	for _, attempts := range []int{50, 400} {
		r := newRig(t)
		root := r.startRoot()
		in := r.ok(question("S1", root, 1, "k")).InputID
		for range attempts {
			r.now++
			r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{in}})
			r.ok(suspend("S1", root))
			root = next(root, 1)
		}
		id, _ := state.ParseInputID(in)
		if !IsAwaited(r.store.View(), id) {
			t.Fatal("the last attempt is not counted")
		}
		r.ok(reportValue("S1", root, "1"))
		if IsAwaited(r.store.View(), id) {
			t.Fatal("still awaited although nothing waits for it")
		}
		allocs[attempts] = testing.AllocsPerRun(1, func() { IsAwaited(r.store.View(), id) })
	}
	if allocs[400] > 16*allocs[50] {
		t.Errorf("with 50 and 400 attempts: %v allocations", allocs)
	}
}

// unsharedQuestion returns the n-th identical question with reuse_answer=False.
func unsharedQuestion(execution string, number int64, ordinal int) *SubmitInput {
	q := question("S1", execution, number, "k")
	q.Ordinal = ordinal
	return q
}

func TestUnsharedQuestionsBelongToTheirStepAndRecurrence(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.recurringCall(root, 1, 0)
	r.step()
	seen := map[string]bool{}
	submitNew := func(q *SubmitInput) string {
		t.Helper()
		id := r.ok(q).InputID
		if seen[id] {
			t.Errorf("request %d of %s got %s again", q.Number, q.Execution, id)
		}
		seen[id] = true
		return id
	}
	submitNew(question("S1", root, 2, "k"))
	submitNew(unsharedQuestion(root, 3, 1))
	inputIDs := []string{submitNew(unsharedQuestion(child, 1, 1)), submitNew(unsharedQuestion(child, 2, 2))}
	r.ok(&DismissInput{RequestID: ulidAt(start), Input: inputIDs[0]})
	r.ok(&CancelHandles{Session: "S1", Execution: child, Handles: inputIDs[1:]})

	r.ok(suspend("S1", child))
	r.step()
	for i, want := range []state.ResponseType{state.ResponseDismissed, state.ResponseCancelled} {
		if got := r.ok(unsharedQuestion(next(child, 1), int64(i+1), i+1)).InputID; got != inputIDs[i] || r.input(got).Response.Type != want {
			t.Errorf("after a suspension, question %d resolved to %s, want %s (%s)", i+1, got, inputIDs[i], want)
		}
	}
	submitNew(unsharedQuestion(next(child, 1), 3, 3))

	r.ok(reportValue("S1", next(child, 1), "null"))
	r.step()
	submitNew(unsharedQuestion(next(child, 2), 1, 1))
}

func TestOnlyFirstExecutionWarnsAboutReusedAnswer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	input := r.ok(question("S1", root, 1, "k")).InputID
	for range 2 { // the request may be repeated
		if r.ok(&SubmitInput{Session: "S1", Execution: root, Number: 2, Reused: input}).Repeated {
			t.Error("the first execution did not warn")
		}
	}
	r.ok(suspend("S1", root))
	r.step()
	if !r.ok(&SubmitInput{Session: "S1", Execution: next(root, 1), Number: 2, Reused: input}).Repeated {
		t.Error("the next attempt warned again")
	}
	r.wantSchema(state.Baseline)
}
