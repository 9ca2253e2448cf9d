package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// variableRig is a rig that assigns sequence numbers to the requests that executions make.
// Executions run on session S1 unless otherwise noted.
type variableRig struct {
	*rig
	w      string
	number int64
}

func newVariableRig(t *testing.T) *variableRig {
	r := &variableRig{rig: newRig(t)}
	r.w = r.workspace()
	r.session("S1", 1000)
	return r
}

func (r *variableRig) start(options state.Options) string {
	r.Helper()
	submit := submitRun(r.w, r.now)
	submit.Options = options
	return r.ok(submit).ExecutionID
}

func (r *variableRig) read(e, name string) *ReadVariable {
	r.number++
	return &ReadVariable{Session: r.execution(e).Session, Execution: e, Number: r.number, Name: name}
}

func (r *variableRig) write(e, name, json string) *WriteVariable {
	r.number++
	return &WriteVariable{Session: r.execution(e).Session, Execution: e, Number: r.number, Name: name, Value: state.Value{Data: []byte(json)}}
}

func (r *variableRig) set(name, json string) *SetVariable {
	return &SetVariable{Workspace: r.w, Name: name, Value: state.Value{Data: []byte(json)}}
}

// wantResponse checks the response to a request: its JSON, "unset" or "wait".
func (r *variableRig) wantResponse(request Request, want string) {
	r.Helper()
	got := "unset"
	if resp := r.ok(request).Variable; resp.Wait != "" {
		got = "wait"
	} else if resp.Value != nil {
		got = string(resp.Value.Data)
	}
	if got != want {
		r.Errorf("%+v returned %s, want %s", request, got, want)
	}
}

func (r *variableRig) wantCommitted(workspace, name, want string) {
	r.Helper()
	got := "unset"
	if x := r.store.View().InheritedVariable(workspace, name); x != nil {
		got = string(x.Value.Data)
	}
	if got != want {
		r.Errorf("%s is %s, want %s", name, got, want)
	}
}

func (r *variableRig) wantRefusal(request Request, want string) {
	r.Helper()
	if err := r.step(request)[0].Err; err == nil || !strings.Contains(err.Message, want) {
		r.Errorf("%s returned %v, want a refusal containing %q", Name(request), err, want)
	}
}

func (r *variableRig) rerun(e string) string {
	r.Helper()
	return r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: r.w, Step: r.execution(e).ID().StepID().String()}).ExecutionID
}

// callWorkflow makes a call that starts a new run, and returns the root execution of that run.
func (r *variableRig) callWorkflow(caller string) string {
	r.Helper()
	r.number++
	c := call("S1", caller, r.number)
	c.Target, c.Type = "flow", state.TypeWorkflow
	return r.execution(r.ok(c).ExecutionID).Result.Link
}

func secondAttempt(e string) string { return strings.TrimSuffix(e, ":1") + ":2" }

func TestOnlySuccessCommitsVariables(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		end  func(r *variableRig, e string) Request
		want string
	}{
		"a value":          {func(_ *variableRig, e string) Request { return reportValue("S1", e, "0") }, "1"},
		"an error":         {func(_ *variableRig, e string) Request { return failed("S1", e, state.ResultError) }, "unset"},
		"a timeout":        {func(_ *variableRig, e string) Request { return failed("S1", e, state.ResultTimeout) }, "unset"},
		"a lost execution": {func(_ *variableRig, e string) Request { return failed("S1", e, state.ResultAbandoned) }, "unset"},
		"a cancellation":   {func(r *variableRig, e string) Request { return &Cancel{Workspace: r.w, Execution: e} }, "unset"},
		"a repair with a result": {func(r *variableRig, e string) Request {
			return &RepairStep{RequestID: ulidAt(r.now), Workspace: r.w, Step: strings.TrimSuffix(e, ":1"), Result: &state.Value{Data: []byte("0")}}
		}, "unset"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newVariableRig(t)
			holder, waiter := r.start(state.Options{}), r.start(state.Options{})
			r.ok(r.write(holder, "a", "1"))
			r.ok(r.write(holder, "b", "1"))
			r.wantResponse(r.read(holder, "a"), "1")
			handle := r.ok(r.read(waiter, "a")).Variable.Wait
			r.wantCommitted(r.w, "a", "unset")
			r.refused(CodeLocked, r.set("a", "2"))
			r.refused(CodeLocked, &DeleteVariable{Workspace: r.w, Name: "a"})
			r.ok(tt.end(r, holder))
			if !slices.Contains(r.last.Events, Event{Kind: EventLocked, Lock: handle}) {
				t.Errorf("the waiter was not notified: %+v", r.last.Events)
			}
			r.wantResponse(r.read(waiter, "a"), tt.want)
			r.wantCommitted(r.w, "b", tt.want)
		})
	}
}

func TestAttemptsStartFromFirstReadValue(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(e string) Request{
		"a retry":      func(e string) Request { return failed("S1", e, state.ResultError) },
		"a suspension": func(e string) Request { return &Suspend{Session: "S1", Execution: e} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newVariableRig(t)
			r.ok(r.set("a", "5"))
			e, waiter := r.start(state.Options{Retries: &state.Retries{Limit: new(1)}}), r.start(state.Options{})
			r.ok(r.write(e, "a", "6"))
			r.ok(r.write(e, "b", "1"))
			r.wantResponse(r.read(waiter, "a"), "wait")
			r.ok(interrupt(e))
			r.wantResponse(r.read(waiter, "a"), "wait")
			e = secondAttempt(e)
			r.wantResponse(r.read(e, "a"), "5")
			first := r.write(e, "a", "0")
			r.ok(first)
			r.ok(r.write(e, "a", "6"))
			r.ok(first) // a late duplicate
			r.ok(reportValue("S1", e, "0"))
			r.wantResponse(r.read(waiter, "a"), "6")
			r.wantCommitted(r.w, "b", "unset")
		})
	}
}

func TestRerunDetectsChangedVariable(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	commit := func(e, json string) {
		r.ok(r.write(e, "a", json))
		r.ok(reportValue("S1", e, "0"))
	}
	r.ok(r.set("a", "5"))
	e := r.start(state.Options{})
	r.wantResponse(r.read(e, "a"), "5")
	r.ok(failed("S1", e, state.ResultError))

	other := r.start(state.Options{})
	r.ok(r.write(other, "a", "9"))
	e = r.rerun(e)
	r.wantResponse(r.read(e, "a"), "wait")
	r.ok(reportValue("S1", other, "0"))
	r.wantRefusal(r.read(e, "a"), "changed by run "+state.ExtractRunID(other))
	r.wantRefusal(r.write(e, "a", "6"), "changed by run") // even if the workflow caught the error
	r.ok(failed("S1", e, state.ResultError))

	r.ok(r.set("a", "5"))
	e = r.rerun(e)
	commit(e, "6")
	commit(r.start(state.Options{}), "5")
	r.wantRefusal(r.rig.rerun(r.execution(e).ID().StepID().String()), "already committed")
	r.ok(r.set("a", "5"))
	e = r.rerun(e)
	commit(r.start(state.Options{}), "5")
	r.wantRefusal(r.read(e, "a"), "already committed")
	r.ok(failed("S1", e, state.ResultError))
	r.ok(r.set("a", "5"))
	r.wantResponse(r.read(r.rerun(e), "a"), "5")
}

func TestEachRecurrenceCommitsAndRequeues(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	e, other := r.start(state.Options{Recurrent: true}), r.start(state.Options{})
	r.ok(r.write(e, "a", "1"))
	r.wantResponse(r.read(other, "a"), "wait")
	r.ok(reportValue("S1", e, "null"))
	e = secondAttempt(e)
	r.wantResponse(r.read(e, "a"), "wait")
	r.wantResponse(r.read(other, "a"), "1")
	r.ok(r.write(other, "a", "2"))
	r.ok(reportValue("S1", other, "0"))
	r.wantResponse(r.read(e, "a"), "2")
}

func TestSuspendedRunKeepsItsPlaceInTheQueue(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	holder, e, last := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{})
	r.ok(r.write(holder, "a", "1"))
	handle := r.ok(r.read(e, "a")).Variable.Wait
	r.wantResponse(r.read(last, "a"), "wait")
	r.ok(&Suspend{Session: "S1", Execution: e, Handles: []state.Reference{{Kind: state.KindLock, ID: handle}}})
	e = secondAttempt(e)
	causes := NewExplainer(r.store.View()).Causes(r.execution(e).ID(), r.now)
	if r.execution(e).Session != "" || len(causes) != 2 || causes[0].Kind != CauseState || !slices.Equal(causes[0].Holders, []string{holder}) || causes[1].Kind != CauseRunning {
		t.Fatalf("the suspended run is not waiting for the holder: %+v", causes)
	}
	r.ok(reportValue("S1", holder, "0"))
	r.wantResponse(r.read(last, "a"), "wait")
	r.wantResponse(r.read(e, "a"), "1")
}

func TestLossesInAnAdvancingQueueDoNotFailARun(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	var earlierRuns []string
	for range 2*maxLosses + 1 {
		earlierRuns = append(earlierRuns, r.start(state.Options{}))
		r.ok(r.read(earlierRuns[len(earlierRuns)-1], "a"))
	}
	e := r.start(state.Options{Durable: true})
	loseAttempt := func() {
		r.wantResponse(r.read(e, "a"), "wait")
		r.now++
		r.ok(failed("S1", e, state.ResultAbandoned))
		e = r.store.View().LatestAttempt(r.execution(e).ID().StepID()).ID().String()
	}
	for _, holder := range earlierRuns[:2*maxLosses] {
		r.ok(r.write(holder, "a", "1"))
		r.ok(reportValue("S1", holder, "0"))
		loseAttempt()
	}
	for range maxLosses {
		loseAttempt()
	}
	if got := r.result(e); got != "error" {
		t.Errorf("after %d losses in a stalled queue, result = %s, want error", maxLosses, got)
	}
}

func TestVariableDeadlocksAreRefused(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	x, y, z := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{})
	r.ok(r.read(x, "a"))
	r.ok(r.read(y, "b"))
	r.ok(r.read(z, "c"))
	r.wantRefusal(r.read(r.callWorkflow(r.callWorkflow(x)), "a"), "has called this workflow")
	r.wantResponse(r.read(r.callWorkflow(x), "b"), "wait")
	r.wantResponse(r.read(y, "c"), "wait")
	r.wantRefusal(r.read(z, "a"), "would deadlock")
	r.wantRefusal(r.read(r.callWorkflow(y), "c"), "has called this workflow") // its caller is ahead in the queue

	parent := r.start(state.Options{})
	for range 3 {
		r.wantResponse(r.read(r.callWorkflow(parent), "a"), "wait")
	}
	r.wantResponse(r.read(parent, "a"), "wait") // queued behind its own calls
}

// A lock holder loses its concurrency permit between attempts, and a waiter must not keep that
// permit.
func TestWaitersDoNotStarveLockHolder(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{false, true} {
		r := &variableRig{rig: newRig(t)}
		r.w = r.workspace()
		r.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n", NodeName: "n", Boot: "1", Slots: 8,
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Limits: []state.DeclaredLimit{{Name: "flows", Max: 2}}}}})
		r.markReady("S1", r.w)
		holder, first, second := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{Durable: durable})
		r.ok(r.read(holder, "a"))
		r.wantResponse(r.read(first, "a"), "wait")
		r.ok(&Suspend{Session: "S1", Execution: holder, Delay: 1000})
		r.drain()
		r.wantResponse(r.read(first, "a"), "wait") // the other permit is held by a run that is still working
		if !durable {
			r.wantRefusal(r.read(second, "a"), "uses up the concurrency limit 'flows'")
		} else if resp := r.ok(r.read(second, "a")).Variable; !resp.Suspend {
			t.Errorf("a durable workflow got %+v, want it to release its process", resp)
		}
	}
}

func TestDerivedWorkspaceNeverWritesOrBlocksItsBase(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	derived := r.ok(&CreateWorkspace{Project: "p", Name: "derived", Base: r.w, Ensure: true}).WorkspaceID
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
	r.markReady("S2", derived)
	r.ok(r.set("a", "1"))
	e, base := r.ok(submitRun(derived, r.now)).ExecutionID, r.start(state.Options{})
	r.wantResponse(r.read(e, "a"), "1")
	r.ok(r.write(base, "a", "2"))
	r.ok(reportValue("S1", base, "0"))
	r.wantResponse(r.read(e, "a"), "1")
	r.ok(r.write(e, "a", "7"))
	r.ok(reportValue("S2", e, "0"))
	r.wantCommitted(r.w, "a", "2")
	r.wantCommitted(derived, "a", "7")
	r.ok(&DeleteVariable{Workspace: derived, Name: "a"})
	r.refused(CodeNotFound, &DeleteVariable{Workspace: derived, Name: "a"})
	r.wantCommitted(derived, "a", "2")
	r.ok(&ArchiveWorkspace{Workspace: derived})
	r.drain()
	if x := r.store.View().Variable(derived, "a"); x != nil {
		t.Errorf("the archived workspace still has %+v", x)
	}
}

func TestPeekReplaysAfterTheHistoryIsTrimmed(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	r.ok(r.set("a", `"first"`))
	peek := r.read(r.ok(call("S1", r.start(state.Options{}), 1)).ExecutionID, "a")
	r.wantRefusal(peek, "only the workflow function")
	peek.Peek = true
	first := r.ok(peek).Variable.Read
	for i := range maxVariableVersions + 5 {
		r.ok(r.set("a", fmt.Sprint(i)))
	}
	if history := slices.Collect(r.store.View().VariableHistory(r.w, "a")); len(history) != maxVariableVersions {
		t.Errorf("the history has %d versions", len(history))
	}
	r.wantResponse(peek, fmt.Sprint(maxVariableVersions+4))
	peek.Replays = first
	r.wantResponse(peek, `"first"`)
}

func TestDeletedVariablesExpire(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	set := r.set("a", "1")
	set.RequestID = ulidAt(r.now)
	r.ok(set)
	r.ok(&DeleteVariable{Workspace: r.w, Name: "a"})
	r.ok(set) // a duplicate
	r.wantCommitted(r.w, "a", "unset")
	r.ok(r.set("a", "2"))
	r.now += deletedVariableRetention
	r.step()
	if history := slices.Collect(r.store.View().VariableHistory(r.w, "a")); len(history) != 1 || history[0].Version != 3 {
		t.Errorf("history = %+v, want only version 3", history)
	}
}

func TestVariableLimits(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	for _, name := range []string{"", "a b", "..", "a/b", "a\x00", strings.Repeat("a", 201)} {
		r.refused(CodeBadRequest, r.set(name, "1"))
	}
	r.refused(CodeTooLarge, &SetVariable{Workspace: r.w, Name: "a", Value: state.Value{BlobKey: "k", Size: MaxVariableBytes + 1}})
	r.refused(CodeBadRequest, r.set("a", `{"type":"stream","id":"R:1_0"}`))

	// The writes of the largest accepted run fit in the log entry that commits them.
	e := r.start(state.Options{})
	large := `"` + strings.Repeat("x", maxUncommittedBytes/maxRunVariables-100) + `"`
	name := func(i int) string { return fmt.Sprint(strings.Repeat("n", 190), i) }
	for i := range maxRunVariables {
		r.ok(r.write(e, name(i), large))
	}
	r.refused(CodeTooLarge, r.read(e, "one_more"))
	r.refused(CodeTooLarge, r.write(e, name(0), `"`+strings.Repeat("x", 32<<10)+`"`))
	r.ok(reportValue("S1", e, "0"))
	r.wantCommitted(r.w, name(maxRunVariables-1), large)

	if count := r.store.View().VariableCount(r.w); count != maxRunVariables {
		t.Errorf("VariableCount() = %d, want %d", count, maxRunVariables)
	}
	scratch := r.store.Scratch()
	_ = scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.VariableCount{Workspace: r.w, Values: maxVariables})
		return nil
	})
	r.apply(scratch)
	r.refused(CodeTooLarge, r.set("new", "1"))
	r.ok(r.set(name(0), "1"))
	r.ok(&DeleteVariable{Workspace: r.w, Name: name(0)})
	r.ok(r.set("new", "1"))
}

func (r *variableRig) apply(scratch *state.Scratch) {
	r.Helper()
	data, err := scratch.Entry(r.now).Encode()
	if err == nil {
		err = r.store.Apply(data)
	}
	if err != nil {
		r.Fatal(err)
	}
}

func TestCommitWarnsAboutUnfinishedCalls(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	for outcome, want := range map[string]string{"running": "still in progress", "value": "", "error": "had failed", "handled": "", "cancelled": ""} {
		e := r.start(state.Options{})
		switch task := r.ok(call("S1", e, 1)).ExecutionID; outcome {
		case "value":
			r.ok(reportValue("S1", task, "0"))
		case "cancelled":
			r.ok(&Cancel{Workspace: r.w, Execution: task})
		case "handled":
			r.ok(&AddDependency{Session: "S1", Execution: e, On: []string{task}})
			fallthrough
		case "error":
			r.failAll(task)
		}
		r.ok(r.write(e, "a", "1"))
		r.ok(reportValue("S1", e, "0"))
		if got := strings.Join(r.execution(e).Warnings, " "); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: warnings = %q, want %q", outcome, got, want)
		}
	}
}

func TestFailedChildWorkflowRestartsIfItsStateHasChanged(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ changed, strict bool }{{false, false}, {true, false}, {true, true}} {
		r := newVariableRig(t)
		r.ok(r.set("a", "5"))
		parent := r.start(state.Options{Durable: true})
		r.ok(&SaveCheckpoints{Session: "S1", Execution: parent, Observed: &Observed{Strict: &tt.strict}})
		callChild := func() string {
			c := recordedCall(parent, 1, "1")
			c.Target, c.Type, c.Durable = "flow", state.TypeWorkflow, true
			id := r.ok(c).ExecutionID
			r.drain()
			return r.execution(id).Result.Link
		}
		first := callChild()
		r.ok(r.read(first, "a"))
		r.failAll(r.ok(recordedCall(first, 9, "2")).ExecutionID, first, parent)
		if tt.changed {
			r.ok(r.set("a", "6"))
		}
		r.now += 10
		parent = r.rerun(parent)
		switch second := callChild(); {
		case tt.strict:
			r.wantRefusal(r.read(second, "a"), "was changed by")
		case tt.changed:
			if r.wantResponse(r.read(second, "a"), "6"); len(r.execution(parent).Warnings) != 1 {
				t.Errorf("warnings = %q, want one about the restart", r.execution(parent).Warnings)
			}
		case second != secondAttempt(first):
			t.Errorf("%s was not resumed: the call went to %s", first, second)
		}
	}
}

func TestRerunInDerivedWorkspaceDetectsChangedVariable(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	derived := r.ok(&CreateWorkspace{Project: "p", Name: "derived", Base: r.w, Ensure: true}).WorkspaceID
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
	r.markReady("S2", derived)
	r.ok(r.set("a", "5"))
	e := r.start(state.Options{Durable: true})
	r.ok(r.write(e, "a", "6"))
	r.ok(reportValue("S1", e, "0"))
	r.w = derived
	e = r.rerun(e)
	r.wantRefusal(r.read(e, "a"), "already committed")
	r.ok(r.set("a", "7"))
	r.wantRefusal(r.read(e, "a"), "was changed by")
	r.ok(r.set("a", "5"))
	r.wantResponse(r.read(e, "a"), "5")
}

// Only a user can restore the value that a run has replaced. Another run that happens to write the
// same value does not.
func TestRerunInDerivedWorkspaceDetectsCommit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// inDerived selects the workspace in which the run commits.
		inDerived bool
		restore   func(r *variableRig, base string)
		refused   bool
	}{
		{"a run restores it in the base", false, func(r *variableRig, base string) { r.commit(base, "5") }, true},
		{"a run restores it in the derived workspace", false, func(r *variableRig, _ string) { r.commit(r.w, "5") }, true},
		{"a user restores it in the base", false, func(r *variableRig, base string) {
			set := r.set("a", "5")
			set.Workspace = base
			r.ok(set)
		}, false},
		{"a user deletes the derived value", true, func(r *variableRig, _ string) { r.ok(&DeleteVariable{Workspace: r.w, Name: "a"}) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newVariableRig(t)
			base := r.w
			r.w = r.ok(&CreateWorkspace{Project: "p", Name: "derived", Base: base, Ensure: true}).WorkspaceID
			r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
			r.markReady("S2", r.w)
			r.commit(base, "5")
			workspace := base
			if c.inDerived {
				workspace = r.w
			}
			e := r.commit(workspace, "6")
			c.restore(r, base)
			if read := r.read(r.rerun(e), "a"); c.refused {
				r.wantRefusal(read, "already committed")
			} else {
				r.wantResponse(read, "5")
			}
		})
	}
}

// commit runs a workflow that sets variable a, and returns its execution.
func (r *variableRig) commit(workspace, json string) string {
	r.Helper()
	e := r.ok(submitRun(workspace, r.now)).ExecutionID
	r.ok(r.write(e, "a", json))
	r.ok(reportValue(r.execution(e).Session, e, "0"))
	return e
}

func TestVariableSizeIncludesSealedValue(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	e := r.start(state.Options{})
	write := func(name string) *WriteVariable {
		w := r.write(e, name, "1")
		w.Value.Sealed = &state.Value{Data: make([]byte, maxUncommittedBytes/2)}
		return w
	}
	r.ok(write("a"))
	r.refused(CodeTooLarge, write("b"))
}
