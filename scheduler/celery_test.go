package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newCeleryRig returns a rig whose workspace can record cancellations.
func newCeleryRig(t *testing.T) *rig {
	r := newRig(t)
	r.session("S1", 4)
	r.ok(&RegisterManifests{Workspace: r.workspace(), Modules: []ModuleManifest{{Module: celeryModule, Workflows: []WorkflowDefinition{{Name: celeryCancelled}}}}})
	return r
}

func (r *rig) sendCeleryTask(id string) string {
	r.Helper()
	submission := submitRun(r.workspace(), r.now)
	submission.Labels, submission.Retries = state.Labels{celeryIDLabel: id}, &state.Retries{}
	submission.Arguments = []state.Value{{Data: fmt.Appendf(nil, "%q", id)}}
	return r.ok(submission).ExecutionID
}

func (r *rig) startCeleryTask(id string) string {
	r.Helper()
	execution := r.sendCeleryTask(id)
	r.ok(&SaveCheckpoints{Session: "S1", Execution: execution, Writes: []CheckpointWrite{{Name: celeryStartedCheckpoint, Value: &state.Value{Data: []byte("1")}}}})
	return execution
}

// wantRecorded checks the arguments of the runs that record cancellations.
func (r *rig) wantRecorded(want ...string) {
	r.Helper()
	var got []string
	v := r.store.View()
	for run := range v.RunsByTarget(r.workspace(), celeryModule, celeryCancelled, 0, "") {
		arguments := v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments
		got = append(got, fmt.Sprintf("%s %s", arguments[1].Data, arguments[0].Data))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.Errorf("recorded cancellations: %q, want %q", got, want)
	}
}

func (r *rig) wantRedelivery(execution, wantFollows string, wantRevoked bool) {
	r.Helper()
	if follows, revoked := Redelivery(r.store.View(), r.execution(execution)); follows != wantFollows || revoked != wantRevoked {
		r.Errorf("%s follows %q and is revoked: %t, want %q and %t", execution, follows, revoked, wantFollows, wantRevoked)
	}
}

func TestRevokeTasks(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	running, waiting, other := r.startCeleryTask("a"), r.sendCeleryTask("b"), r.sendCeleryTask("c")
	revoke := &RevokeTasks{Workspace: r.workspace(), IDs: []string{"a", "b", "later"}}
	r.ok(revoke)
	r.wantResults([]string{running, waiting, other}, "none", "cancelled", "none")
	revoke.Terminate = true
	r.ok(revoke)
	r.wantResults([]string{running, other}, "cancelled", "none")
	r.wantRecorded(`"a" true`, `"b" false`)

	r.wantRedelivery(r.sendCeleryTask("later"), "submission", true)
	r.wantRedelivery(other, "submission", false)
	r.now += revocationWindow + 1
	r.drain()
	r.wantRedelivery(r.sendCeleryTask("later"), "submission", false)

	for _, ids := range [][]string{nil, {""}, {"two\nlines"}, make([]string, MaxRevokedTasks+1)} {
		r.refused(CodeBadRequest, &RevokeTasks{Workspace: r.workspace(), IDs: ids})
	}
}

// An agent's request applies to its execution's workspace, whichever it names.
func TestRevokeTasksFromAnExecution(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	caller, waiting := r.sendCeleryTask("a"), r.sendCeleryTask("b")
	r.refused(CodeFenced, &RevokeTasks{Session: "S2", Execution: caller, Workspace: r.workspace(), IDs: []string{"b"}})
	r.ok(&RevokeTasks{Session: "S1", Execution: caller, Workspace: "another", IDs: []string{"b"}})
	r.wantResults([]string{caller, waiting}, "none", "cancelled")
}

// Only the task's own run counts, and only if the task has not cancelled itself.
func TestCeleryCancellationIsRecordedOnce(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	task := r.startCeleryTask("a")
	r.ok(call("S1", task, 1))
	workflow := call("S1", task, 2)
	workflow.Target, workflow.Type = "flow", state.TypeWorkflow
	r.ok(workflow)
	r.ok(r.cancel(task))
	r.ok(r.cancel(task))
	r.drain()
	r.ok(&EndLease{Session: "S1", Execution: task})
	expired := r.sendCeleryTask("b")
	r.ok(&CancelHandles{Session: "S1", Execution: expired, Handles: []string{expired}})
	r.wantRecorded(`"a" true`)
}

func TestRedeliveryNamesHowTheTaskEnded(t *testing.T) {
	t.Parallel()
	for want, result := range map[string]state.Result{
		"error":     {Type: state.ResultError, Error: &state.Error{}},
		"crash":     {Type: state.ResultError, Error: &state.Error{Crashed: true}},
		"timeout":   {Type: state.ResultTimeout},
		"abandoned": {Type: state.ResultAbandoned},
	} {
		r := newCeleryRig(t)
		first, unstarted := r.startCeleryTask("a"), r.sendCeleryTask("b")
		r.ok(&ReportResult{Session: "S1", Execution: first, Result: result})
		r.ok(&ReportResult{Session: "S1", Execution: unstarted, Result: result})
		r.wantRedelivery(state.ExtractRunID(unstarted)+":1:2", "submission", false)
		second := state.ExtractRunID(first) + ":1:2"
		r.wantRedelivery(second, want, false)
		// The attempt that should report the result is lost too.
		r.ok(&ReportResult{Session: "S1", Execution: second, Result: state.Result{Type: state.ResultAbandoned}})
		r.wantRedelivery(state.ExtractRunID(first)+":1:3", want, false)
	}
}

// A rerun neither revokes the task nor looks like its loss, even if its own attempt is lost.
func TestRerunOfAnUnfinishedCeleryTask(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	first := r.startCeleryTask("a")
	run := state.ExtractRunID(first)
	second := r.ok(r.rerun(run + ":1")).ExecutionID
	r.ok(&EndLease{Session: "S1", Execution: first})
	r.drain()
	r.wantRecorded()
	r.wantRedelivery(second, "rerun", false)
	r.ok(&ReportResult{Session: "S1", Execution: second, Result: state.Result{Type: state.ResultAbandoned}})
	r.wantRedelivery(run+":1:3", "rerun", false)
}

func TestCorrectedVariablesReachUnstartedCeleryTasks(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	r.ok(setEnv(r.workspace(), "A", "wrong"))
	started, unstarted := r.startCeleryTask("a"), r.sendCeleryTask("b")
	r.ok(setEnv(r.workspace(), "A", "right"))
	for first, wantKept := range map[string]bool{started: true, unstarted: false} {
		r.ok(&ReportResult{Session: "S1", Execution: first, Result: state.Result{Type: state.ResultError, Error: &state.Error{}}})
		if kept := r.env(state.ExtractRunID(first)+":1:2") == r.env(first); kept != wantKept {
			t.Errorf("the attempt after %s has kept its variables: %v, want %v", first, kept, wantKept)
		}
	}
}
