package variables_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// variableRig is a rig that assigns sequence numbers to the requests that executions make.
// Executions run on session S1 unless otherwise noted.
type variableRig struct {
	*rig.Rig
	w      string
	number int64
}

func newVariableRig(t *testing.T) *variableRig {
	r := &variableRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.Session("S1", 1000)
	return r
}

func (r *variableRig) start(options state.Options) string {
	r.Helper()
	submit := rig.SubmitRun(r.w, r.Now)
	submit.Options = options
	return r.OK(submit).ExecutionID
}

func (r *variableRig) read(e, name string) *variables.ReadVariable {
	r.number++
	return &variables.ReadVariable{Session: r.Execution(e).Session, Execution: e, Number: r.number, Name: name}
}

func (r *variableRig) write(e, name, json string) *variables.WriteVariable {
	r.number++
	return &variables.WriteVariable{Session: r.Execution(e).Session, Execution: e, Number: r.number, Name: name, Value: state.Value{Data: []byte(json)}}
}

func (r *variableRig) set(name, json string) *variables.SetVariable {
	return &variables.SetVariable{Workspace: r.w, Name: name, Value: state.Value{Data: []byte(json)}}
}

// wantResponse checks the response to a request: its JSON, "unset" or "wait".
func (r *variableRig) wantResponse(request core.RequestFor[variables.AccessResponse], want string) {
	r.Helper()
	got := "unset"
	if resp := r.OK(request).Variable; resp.Wait != "" {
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
	if x := r.Store.View().InheritedVariable(workspace, name); x != nil {
		got = string(x.Value.Data)
	}
	if got != want {
		r.Errorf("%s is %s, want %s", name, got, want)
	}
}

func (r *variableRig) wantRefusal(request core.Request, want string) {
	r.Helper()
	if err := r.Step(request)[0].Err; err == nil || !strings.Contains(err.Message, want) {
		r.Errorf("%s returned %v, want a refusal containing %q", scheduler.Name(request), err, want)
	}
}

func (r *variableRig) rerun(e string) string {
	r.Helper()
	return r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.w, Step: r.Execution(e).ID().StepID().String()}).ExecutionID
}

// callWorkflow makes a call that starts a new run, and returns the root execution of that run.
func (r *variableRig) callWorkflow(caller string) string {
	r.Helper()
	r.number++
	c := rig.Call("S1", caller, r.number)
	c.Target, c.Type = "flow", state.TypeWorkflow
	return r.Execution(r.OK(c).ExecutionID).Result.Link
}

func secondAttempt(e string) string { return strings.TrimSuffix(e, ":1") + ":2" }

func TestOnlySuccessCommitsVariables(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		end  func(r *variableRig, e string) core.Request
		want string
	}{
		"a value":          {func(_ *variableRig, e string) core.Request { return rig.ReportValue("S1", e, "0") }, "1"},
		"an error":         {func(_ *variableRig, e string) core.Request { return rig.Failed("S1", e, state.ResultError) }, "unset"},
		"a timeout":        {func(_ *variableRig, e string) core.Request { return rig.Failed("S1", e, state.ResultTimeout) }, "unset"},
		"a lost execution": {func(_ *variableRig, e string) core.Request { return rig.Failed("S1", e, state.ResultAbandoned) }, "unset"},
		"a cancellation":   {func(r *variableRig, e string) core.Request { return &runs.Cancel{Workspace: r.w, Execution: e} }, "unset"},
		"a repair with a result": {func(r *variableRig, e string) core.Request {
			return &repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.w, Step: strings.TrimSuffix(e, ":1"), Result: &state.Value{Data: []byte("0")}}
		}, "unset"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newVariableRig(t)
			holder, waiter := r.start(state.Options{}), r.start(state.Options{})
			r.OK(r.write(holder, "a", "1"))
			r.OK(r.write(holder, "b", "1"))
			r.wantResponse(r.read(holder, "a"), "1")
			handle := r.OK(r.read(waiter, "a")).Variable.Wait
			r.wantCommitted(r.w, "a", "unset")
			r.Refused(variables.CodeLocked, r.set("a", "2"))
			r.Refused(variables.CodeLocked, &variables.DeleteVariable{Workspace: r.w, Name: "a"})
			r.Accepted(tt.end(r, holder))
			if !slices.Contains(r.Last.Events, core.Event{Kind: core.EventLocked, Lock: handle}) {
				t.Errorf("the waiter was not notified: %+v", r.Last.Events)
			}
			r.wantResponse(r.read(waiter, "a"), tt.want)
			r.wantCommitted(r.w, "b", tt.want)
		})
	}
}

func TestAttemptsStartFromFirstReadValue(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(e string) core.Request{
		"a retry":      func(e string) core.Request { return rig.Failed("S1", e, state.ResultError) },
		"a suspension": func(e string) core.Request { return &executions.Suspend{Session: "S1", Execution: e} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newVariableRig(t)
			r.OK(r.set("a", "5"))
			e, waiter := r.start(state.Options{Retries: &state.Retries{Limit: new(1)}}), r.start(state.Options{})
			r.OK(r.write(e, "a", "6"))
			r.OK(r.write(e, "b", "1"))
			r.wantResponse(r.read(waiter, "a"), "wait")
			r.Accepted(interrupt(e))
			r.wantResponse(r.read(waiter, "a"), "wait")
			e = secondAttempt(e)
			r.wantResponse(r.read(e, "a"), "5")
			first := r.write(e, "a", "0")
			r.OK(first)
			r.OK(r.write(e, "a", "6"))
			r.OK(first) // a late duplicate
			r.OK(rig.ReportValue("S1", e, "0"))
			r.wantResponse(r.read(waiter, "a"), "6")
			r.wantCommitted(r.w, "b", "unset")
		})
	}
}

func TestRerunDetectsChangedVariable(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	commit := func(e, json string) {
		r.OK(r.write(e, "a", json))
		r.OK(rig.ReportValue("S1", e, "0"))
	}
	r.OK(r.set("a", "5"))
	e := r.start(state.Options{})
	r.wantResponse(r.read(e, "a"), "5")
	r.OK(rig.Failed("S1", e, state.ResultError))

	other := r.start(state.Options{})
	r.OK(r.write(other, "a", "9"))
	e = r.rerun(e)
	r.wantResponse(r.read(e, "a"), "wait")
	r.OK(rig.ReportValue("S1", other, "0"))
	r.wantRefusal(r.read(e, "a"), "changed by run "+state.ExtractRunID(other))
	r.wantRefusal(r.write(e, "a", "6"), "changed by run") // even if the workflow caught the error
	r.OK(rig.Failed("S1", e, state.ResultError))

	r.OK(r.set("a", "5"))
	e = r.rerun(e)
	commit(e, "6")
	commit(r.start(state.Options{}), "5")
	r.wantRefusal(r.Rig.Rerun(r.Execution(e).ID().StepID().String()), "already committed")
	r.OK(r.set("a", "5"))
	e = r.rerun(e)
	commit(r.start(state.Options{}), "5")
	r.wantRefusal(r.read(e, "a"), "already committed")
	r.OK(rig.Failed("S1", e, state.ResultError))
	r.OK(r.set("a", "5"))
	r.wantResponse(r.read(r.rerun(e), "a"), "5")
}

func TestEachRecurrenceCommitsAndRequeues(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	e, other := r.start(state.Options{Recurrent: true}), r.start(state.Options{})
	r.OK(r.write(e, "a", "1"))
	r.wantResponse(r.read(other, "a"), "wait")
	r.OK(rig.ReportValue("S1", e, "null"))
	e = secondAttempt(e)
	r.wantResponse(r.read(e, "a"), "wait")
	r.wantResponse(r.read(other, "a"), "1")
	r.OK(r.write(other, "a", "2"))
	r.OK(rig.ReportValue("S1", other, "0"))
	r.wantResponse(r.read(e, "a"), "2")
}

func TestSuspendedRunKeepsItsPlaceInTheQueue(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	holder, e, last := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{})
	r.OK(r.write(holder, "a", "1"))
	handle := r.OK(r.read(e, "a")).Variable.Wait
	r.wantResponse(r.read(last, "a"), "wait")
	r.OK(&executions.Suspend{Session: "S1", Execution: e, Handles: []state.Reference{{Kind: state.KindLock, ID: handle}}})
	e = secondAttempt(e)
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(e).ID(), r.Now)
	if r.Execution(e).Session != "" || len(causes) != 2 || causes[0].Kind != why.CauseState || !slices.Equal(causes[0].Holders, []string{holder}) || causes[1].Kind != why.CauseRunning {
		t.Fatalf("the suspended run is not waiting for the holder: %+v", causes)
	}
	r.OK(rig.ReportValue("S1", holder, "0"))
	r.wantResponse(r.read(last, "a"), "wait")
	r.wantResponse(r.read(e, "a"), "1")
}

func TestLossesInAnAdvancingQueueDoNotFailARun(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	var earlierRuns []string
	for range 2*core.MaxLosses + 1 {
		earlierRuns = append(earlierRuns, r.start(state.Options{}))
		r.OK(r.read(earlierRuns[len(earlierRuns)-1], "a"))
	}
	e := r.start(state.Options{Durable: true})
	loseAttempt := func() {
		r.wantResponse(r.read(e, "a"), "wait")
		r.Now++
		r.OK(rig.ProcessDied("S1", e))
		e = r.Store.View().LatestAttempt(r.Execution(e).ID().StepID()).ID().String()
	}
	for _, holder := range earlierRuns[:2*core.MaxLosses] {
		r.OK(r.write(holder, "a", "1"))
		r.OK(rig.ReportValue("S1", holder, "0"))
		loseAttempt()
	}
	for range core.MaxLosses {
		loseAttempt()
	}
	if got := r.Result(e); got != "error" {
		t.Errorf("after %d losses in a stalled queue, result = %s, want error", core.MaxLosses, got)
	}
}

func TestVariableDeadlocksAreRefused(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	x, y, z := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{})
	r.OK(r.read(x, "a"))
	r.OK(r.read(y, "b"))
	r.OK(r.read(z, "c"))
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
		r := &variableRig{Rig: rig.New(t)}
		r.w = r.Workspace()
		r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n", NodeName: "n", Boot: "1", Slots: 8,
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Limits: []state.DeclaredLimit{{Name: "flows", Max: 2}}}}})
		r.MarkReady("S1", r.w)
		holder, first, second := r.start(state.Options{}), r.start(state.Options{}), r.start(state.Options{Durable: durable})
		r.OK(r.read(holder, "a"))
		r.wantResponse(r.read(first, "a"), "wait")
		r.OK(&executions.Suspend{Session: "S1", Execution: holder, Delay: 1000})
		r.Drain()
		r.wantResponse(r.read(first, "a"), "wait") // the other permit is held by a run that is still working
		if !durable {
			r.wantRefusal(r.read(second, "a"), "uses up the concurrency limit 'flows'")
		} else if resp := r.OK(r.read(second, "a")).Variable; !resp.Suspend {
			t.Errorf("a durable workflow got %+v, want it to release its process", resp)
		}
	}
}

func TestDerivedWorkspaceNeverWritesOrBlocksItsBase(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	derived := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "derived", Base: r.w, Ensure: true}).WorkspaceID
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
	r.MarkReady("S2", derived)
	r.OK(r.set("a", "1"))
	e, base := r.OK(rig.SubmitRun(derived, r.Now)).ExecutionID, r.start(state.Options{})
	r.wantResponse(r.read(e, "a"), "1")
	r.OK(r.write(base, "a", "2"))
	r.OK(rig.ReportValue("S1", base, "0"))
	r.wantResponse(r.read(e, "a"), "1")
	r.OK(r.write(e, "a", "7"))
	r.OK(rig.ReportValue("S2", e, "0"))
	r.wantCommitted(r.w, "a", "2")
	r.wantCommitted(derived, "a", "7")
	r.OK(&variables.DeleteVariable{Workspace: derived, Name: "a"})
	r.Refused(core.CodeNotFound, &variables.DeleteVariable{Workspace: derived, Name: "a"})
	r.wantCommitted(derived, "a", "2")
	r.OK(&workspaces.ArchiveWorkspace{Workspace: derived})
	r.Drain()
	if x := r.Store.View().Variable(derived, "a"); x != nil {
		t.Errorf("the archived workspace still has %+v", x)
	}
}

func TestPeekReplaysAfterTheHistoryIsTrimmed(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	r.OK(r.set("a", `"first"`))
	peek := r.read(r.OK(rig.Call("S1", r.start(state.Options{}), 1)).ExecutionID, "a")
	r.wantRefusal(peek, "only the workflow function")
	peek.Peek = true
	first := r.OK(peek).Variable.Read
	for i := range query.MaxVariableVersions + 5 {
		r.OK(r.set("a", fmt.Sprint(i)))
	}
	if history := slices.Collect(r.Store.View().VariableHistory(r.w, "a")); len(history) != query.MaxVariableVersions {
		t.Errorf("the history has %d versions", len(history))
	}
	r.wantResponse(peek, fmt.Sprint(query.MaxVariableVersions+4))
	peek.Replays = first
	r.wantResponse(peek, `"first"`)
}

func TestDeletedVariablesExpire(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	set := r.set("a", "1")
	set.RequestID = rig.ULIDAt(r.Now)
	r.OK(set)
	r.OK(&variables.DeleteVariable{Workspace: r.w, Name: "a"})
	r.OK(set) // a duplicate
	r.wantCommitted(r.w, "a", "unset")
	r.OK(r.set("a", "2"))
	r.Now += query.DeletedVariableRetention
	r.Step()
	if history := slices.Collect(r.Store.View().VariableHistory(r.w, "a")); len(history) != 1 || history[0].Version != 3 {
		t.Errorf("history = %+v, want only version 3", history)
	}
}

func TestVariableLimits(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	for _, name := range []string{"", "a b", "..", "a/b", "a\x00", strings.Repeat("a", 201)} {
		r.Refused(core.CodeBadRequest, r.set(name, "1"))
	}
	r.Refused(core.CodeTooLarge, &variables.SetVariable{Workspace: r.w, Name: "a", Value: state.Value{BlobKey: "k", Size: query.MaxVariableBytes + 1}})
	r.Refused(core.CodeBadRequest, r.set("a", `{"type":"stream","id":"R:1_0"}`))

	// The writes of the largest accepted run fit in the log entry that commits them.
	e := r.start(state.Options{})
	large := `"` + strings.Repeat("x", query.MaxUncommittedBytes/query.MaxRunVariables-100) + `"`
	name := func(i int) string { return fmt.Sprint(strings.Repeat("n", 190), i) }
	for i := range query.MaxRunVariables {
		r.OK(r.write(e, name(i), large))
	}
	r.Refused(core.CodeTooLarge, r.read(e, "one_more"))
	r.Refused(core.CodeTooLarge, r.write(e, name(0), `"`+strings.Repeat("x", 32<<10)+`"`))
	r.OK(rig.ReportValue("S1", e, "0"))
	r.wantCommitted(r.w, name(query.MaxRunVariables-1), large)

	if count := r.Store.View().VariableCount(r.w); count != query.MaxRunVariables {
		t.Errorf("VariableCount() = %d, want %d", count, query.MaxRunVariables)
	}
	scratch := r.Store.Scratch()
	_ = scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.VariableCount{Workspace: r.w, Values: query.MaxVariables})
		return nil
	})
	r.apply(scratch)
	r.Refused(core.CodeTooLarge, r.set("new", "1"))
	r.OK(r.set(name(0), "1"))
	r.OK(&variables.DeleteVariable{Workspace: r.w, Name: name(0)})
	r.OK(r.set("new", "1"))
}

func (r *variableRig) apply(scratch *state.Scratch) {
	r.Helper()
	data, err := scratch.Entry(r.Now).Encode()
	if err == nil {
		err = r.Store.Apply(data)
	}
	if err != nil {
		r.Fatal(err)
	}
}

func (r *variableRig) prepare(e string) *variables.VariableResponse {
	r.Helper()
	request := r.read(e, "a")
	request.Prepare = true
	return r.OK(request).Variable
}

func TestCommitChecksCalls(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	for outcome, want := range map[string]string{
		"running": "pending", "value": "", "error": "unread", "read": "", "cancelled": "", "loser": "",
	} {
		e := r.start(state.Options{})
		task := r.OK(rig.Call("S1", e, 1)).ExecutionID
		switch outcome {
		case "value":
			r.OK(rig.ReportValue("S1", task, "0"))
		case "cancelled":
			r.OK(&runs.Cancel{Workspace: r.w, Execution: task})
		case "error", "read":
			r.FailAll(task)
		}
		if outcome == "read" || outcome == "loser" {
			r.OK(&calls.AddDependency{Session: "S1", Execution: e, Waived: []string{task}})
		}
		for range 2 { // as after a crash
			got := ""
			if response := r.prepare(e); slices.Equal(response.Pending, []string{task}) {
				got = "pending"
			} else if response.Unread == task {
				got = "unread"
			}
			if got != want {
				t.Errorf("%s: the call is %q, want %q", outcome, got, want)
			}
		}
	}
}

func TestCommitWaitsForManyCallsInFewChecks(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	e := r.start(state.Options{})
	var last string
	for n := range int64(250) {
		last = r.OK(rig.Call("S1", e, n+1)).ExecutionID
	}
	if pending := r.prepare(e).Pending; len(pending) > 100 || !slices.Contains(pending, last) {
		t.Errorf("pending = %q, want at most 100 calls, including %s", pending, last)
	}
}

func TestFailedChildWorkflowRestartsIfItsStateHasChanged(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ changed, strict bool }{{false, false}, {true, false}, {true, true}} {
		r := newVariableRig(t)
		r.OK(r.set("a", "5"))
		parent := r.start(state.Options{Durable: true})
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: parent, Observed: &calls.Observed{Strict: &tt.strict}})
		callChild := func() string {
			c := rig.RecordedCall(parent, 1, "1")
			c.Target, c.Type, c.Durable = "flow", state.TypeWorkflow, true
			id := r.OK(c).ExecutionID
			r.Drain()
			return r.Execution(id).Result.Link
		}
		first := callChild()
		r.OK(r.read(first, "a"))
		r.FailAll(r.OK(rig.RecordedCall(first, 9, "2")).ExecutionID, first, parent)
		if tt.changed {
			r.OK(r.set("a", "6"))
		}
		r.Now += 10
		parent = r.rerun(parent)
		switch second := callChild(); {
		case tt.strict:
			r.wantRefusal(r.read(second, "a"), "was changed by")
		case tt.changed:
			if r.wantResponse(r.read(second, "a"), "6"); len(r.Execution(parent).Warnings) != 1 {
				t.Errorf("warnings = %q, want one about the restart", r.Execution(parent).Warnings)
			}
		case second != secondAttempt(first):
			t.Errorf("%s was not resumed: the call went to %s", first, second)
		}
	}
}

func TestRerunInDerivedWorkspaceDetectsChangedVariable(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	derived := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "derived", Base: r.w, Ensure: true}).WorkspaceID
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
	r.MarkReady("S2", derived)
	r.OK(r.set("a", "5"))
	e := r.start(state.Options{Durable: true})
	r.OK(r.write(e, "a", "6"))
	r.OK(rig.ReportValue("S1", e, "0"))
	r.w = derived
	e = r.rerun(e)
	r.wantRefusal(r.read(e, "a"), "already committed")
	r.OK(r.set("a", "7"))
	r.wantRefusal(r.read(e, "a"), "was changed by")
	r.OK(r.set("a", "5"))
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
			r.OK(set)
		}, false},
		{"a user deletes the derived value", true, func(r *variableRig, _ string) { r.OK(&variables.DeleteVariable{Workspace: r.w, Name: "a"}) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newVariableRig(t)
			base := r.w
			r.w = r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "derived", Base: base, Ensure: true}).WorkspaceID
			r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "n2", NodeName: "n2", Boot: "1", Slots: 8})
			r.MarkReady("S2", r.w)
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
	e := r.OK(rig.SubmitRun(workspace, r.Now)).ExecutionID
	r.OK(r.write(e, "a", json))
	r.OK(rig.ReportValue(r.Execution(e).Session, e, "0"))
	return e
}

func TestVariableSizeIncludesSealedValue(t *testing.T) {
	t.Parallel()
	r := newVariableRig(t)
	e := r.start(state.Options{})
	write := func(name string) *variables.WriteVariable {
		w := r.write(e, name, "1")
		w.Value.Sealed = &state.Value{Data: make([]byte, query.MaxUncommittedBytes/2)}
		return w
	}
	r.OK(write("a"))
	r.Refused(core.CodeTooLarge, write("b"))
}
