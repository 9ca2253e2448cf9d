package celery_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// newCeleryRig returns a rig whose workspace can record cancellations.
func newCeleryRig(t *testing.T) *rig.Rig {
	r := rig.New(t)
	r.Session("S1", 4)
	r.OK(&deployments.RegisterManifests{Workspace: r.Workspace(), Modules: []core.ModuleManifest{{Module: query.CeleryModule, Workflows: []core.WorkflowDefinition{{Name: query.CeleryCancelled}}},
		{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", CeleryQueue: "celery"}}}}})
	return r
}

func sendCeleryTask(r *rig.Rig, id string) string {
	r.Helper()
	submission := rig.SubmitRun(r.Workspace(), r.Now)
	submission.Labels, submission.Retries = state.Labels{query.CeleryIDLabel: id}, &state.Retries{}
	submission.Arguments = []state.Value{{Data: fmt.Appendf(nil, "%q", id)}}
	return r.OK(submission).ExecutionID
}

func startCeleryTask(r *rig.Rig, id string) string {
	r.Helper()
	execution := sendCeleryTask(r, id)
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: execution, Writes: []query.CheckpointWrite{{Name: query.CeleryStartedCheckpoint, Value: &state.Value{Data: []byte("1")}}}})
	return execution
}

// wantRecorded checks the arguments of the runs that record cancellations.
func wantRecorded(r *rig.Rig, want ...string) {
	r.Helper()
	var got []string
	v := r.Store.View()
	for run := range v.RunsByTarget(r.Workspace(), query.CeleryModule, query.CeleryCancelled, 0, "") {
		arguments := v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments
		got = append(got, fmt.Sprintf("%s %s", arguments[1].Data, arguments[0].Data))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.Errorf("recorded cancellations: %q, want %q", got, want)
	}
}

func wantRedelivery(r *rig.Rig, execution, wantFollows string, wantRevoked bool) {
	r.Helper()
	if follows, revoked := query.Redelivery(r.Store.View(), r.Execution(execution)); follows != wantFollows || revoked != wantRevoked {
		r.Errorf("%s follows %q and is revoked: %t, want %q and %t", execution, follows, revoked, wantFollows, wantRevoked)
	}
}

func TestRevokeTasks(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	running, waiting, other := startCeleryTask(r, "a"), sendCeleryTask(r, "b"), sendCeleryTask(r, "c")
	revoke := &celery.RevokeTasks{Workspace: r.Workspace(), IDs: []string{"a", "b", "later"}}
	r.OK(revoke)
	r.WantResults([]string{running, waiting, other}, "none", "cancelled", "none")
	revoke.Terminate = true
	r.OK(revoke)
	r.WantResults([]string{running, other}, "cancelled", "none")
	wantRecorded(r, `"a" true`, `"b" false`)

	wantRedelivery(r, sendCeleryTask(r, "later"), "submission", true)
	wantRedelivery(r, other, "submission", false)
	r.Now += query.RevocationWindow + 1
	r.Drain()
	wantRedelivery(r, sendCeleryTask(r, "later"), "submission", false)

	for _, ids := range [][]string{nil, {""}, {"two\nlines"}, make([]string, query.MaxRevokedTasks+1)} {
		r.Refused(core.CodeBadRequest, &celery.RevokeTasks{Workspace: r.Workspace(), IDs: ids})
	}
}

// A task with acks_late may be running as soon as it is assigned.
func TestRevokeSparesUnmarkedTasks(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	target := state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, AcksLate: true}
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{target}})
	running := sendCeleryTask(r, "a")
	awaiting := sendCeleryTask(r, "b")
	if !query.StartsUnmarked(r.Execution(running)) {
		t.Fatal("the task has to wait for its mark")
	}
	r.OK(&celery.RevokeTasks{Workspace: r.Workspace(), IDs: []string{"a", "b"}})
	attempt := &state.Value{Data: []byte("1")}
	mark := []query.CheckpointWrite{
		{Name: query.CeleryStartedCheckpoint, Value: attempt},
		{Name: query.CeleryAwaitingCheckpoint, Value: attempt},
	}
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: running, Writes: mark[:1]})
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: awaiting, Writes: mark})
	r.WantResults([]string{running, awaiting}, "none", "cancelled")
	wantRecorded(r, `"b" false`)

	step := r.Execution(awaiting).ID().StepID().String()
	rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: step}).ExecutionID
	if e := r.Execution(rerun); e.Session == "" || query.StartsUnmarked(e) {
		t.Errorf("a rerun must be assigned, and wait for its mark: %+v", e)
	}
}

// An agent's request applies to its execution's workspace, whichever it names.
func TestRevokeTasksFromAnExecution(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	caller, waiting := sendCeleryTask(r, "a"), sendCeleryTask(r, "b")
	r.Refused(core.CodeFenced, &celery.RevokeTasks{Session: "S2", Execution: caller, Workspace: r.Workspace(), IDs: []string{"b"}})
	r.OK(&celery.RevokeTasks{Session: "S1", Execution: caller, Workspace: "another", IDs: []string{"b"}})
	r.WantResults([]string{caller, waiting}, "none", "cancelled")
}

// Only the task's own run counts, and only if the task has not cancelled itself.
func TestCeleryCancellationIsRecordedOnce(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	task := startCeleryTask(r, "a")
	r.OK(rig.Call("S1", task, 1))
	workflow := rig.Call("S1", task, 2)
	workflow.Target, workflow.Type = "flow", state.TypeWorkflow
	r.OK(workflow)
	r.OK(r.Cancel(task))
	r.OK(r.Cancel(task))
	r.Drain()
	r.OK(&sessions.EndLease{Session: "S1", Execution: task})
	expired := sendCeleryTask(r, "b")
	r.OK(&runs.CancelHandles{Session: "S1", Execution: expired, Handles: []string{expired}})
	wantRecorded(r, `"a" true`)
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
		first, unstarted := startCeleryTask(r, "a"), sendCeleryTask(r, "b")
		r.OK(&executions.ReportResult{Session: "S1", Execution: first, Result: result})
		r.OK(&executions.ReportResult{Session: "S1", Execution: unstarted, Result: result})
		wantRedelivery(r, state.ExtractRunID(unstarted)+":1:2", "submission", false)
		second := state.ExtractRunID(first) + ":1:2"
		wantRedelivery(r, second, want, false)
		// The attempt that should report the result is lost too.
		r.OK(&executions.ReportResult{Session: "S1", Execution: second, Result: state.Result{Type: state.ResultAbandoned}})
		wantRedelivery(r, state.ExtractRunID(first)+":1:3", want, false)
	}
}

// A rerun neither revokes the task nor looks like its loss, even if its own attempt is lost.
func TestRerunOfAnUnfinishedCeleryTask(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	first := startCeleryTask(r, "a")
	run := state.ExtractRunID(first)
	second := r.OK(r.Rerun(run + ":1")).ExecutionID
	r.OK(&sessions.EndLease{Session: "S1", Execution: first})
	r.Drain()
	wantRecorded(r)
	wantRedelivery(r, second, "rerun", false)
	r.OK(&executions.ReportResult{Session: "S1", Execution: second, Result: state.Result{Type: state.ResultAbandoned}})
	wantRedelivery(r, run+":1:3", "rerun", false)
}

func TestCorrectedVariablesReachUnstartedCeleryTasks(t *testing.T) {
	t.Parallel()
	r := newCeleryRig(t)
	r.OK(rig.SetEnv(r.Workspace(), "A", "wrong"))
	started, unstarted := startCeleryTask(r, "a"), sendCeleryTask(r, "b")
	r.OK(rig.SetEnv(r.Workspace(), "A", "right"))
	for first, wantKept := range map[string]bool{started: true, unstarted: false} {
		r.OK(&executions.ReportResult{Session: "S1", Execution: first, Result: state.Result{Type: state.ResultError, Error: &state.Error{}}})
		if kept := r.Env(state.ExtractRunID(first)+":1:2") == r.Env(first); kept != wantKept {
			t.Errorf("the attempt after %s has kept its variables: %v, want %v", first, kept, wantKept)
		}
	}
}

func TestOnlyRegistrationMakesCeleryTask(t *testing.T) {
	t.Parallel()
	for definition, want := range map[string]string{
		`{"parameters":[]}`: "",
		`{"parameters":[{"name":"celery","default":"null","annotation":null}]}`: "a", // by 0.4.0
	} {
		r := newCeleryRig(t)
		r.OK(&deployments.RegisterManifests{Workspace: r.Workspace(), Modules: []core.ModuleManifest{rig.Module("m", "flow "+definition)}})
		e := r.Execution(sendCeleryTask(r, "a"))
		if got := query.CeleryID(r.Store.View(), e); got != want {
			t.Errorf("the ID is %q with %s, want %q", got, definition, want)
		}
	}
}
