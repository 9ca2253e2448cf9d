package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// A run that an execution starts is independent of it, and shares idempotency keys with clients.
func TestStartRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 4)
	submission := rig.SubmitRun(w, r.Now)
	submission.Labels, submission.IdempotencyKey = state.Labels{"customer": "4711"}, "from a client"
	caller := r.OK(submission)
	start := func(key string) *calls.StartRun {
		return &calls.StartRun{Session: "S1", Execution: caller.ExecutionID, Module: "jobs", Target: "send", IdempotencyKey: key,
			Priority: new(8), Requires: &state.Tags{}}
	}
	r.Refused(core.CodeNotFound, start("k"))
	r.Refused(core.CodeNotFound, start("from a client"))
	same := start("from a client")
	same.Module = submission.Module
	same.Target = submission.Target
	if got := r.OK(same).RunID; got != caller.RunID {
		t.Errorf("a client's key started run %s, want %s", got, caller.RunID)
	}
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "jobs", Workflows: []core.WorkflowDefinition{
		{Name: "send", Options: state.Options{Requires: state.Tags{"queue": {"mail"}}}}}}}})
	id := r.OK(start("k")).RunID
	run := r.Store.View().Run(id)
	if run.Parent != "" || len(run.Labels) > 0 || len(run.Requires) > 0 || run.Priority != 8-state.NormalPriority {
		t.Errorf("the run is %+v, want only its own options", run)
	}
	again := rig.SubmitRun(w, r.Now)
	again.Module = "jobs"
	again.Target = "send"
	again.IdempotencyKey = "k"
	if a, b := r.OK(start("k")).RunID, r.OK(again).RunID; a != id || b != id {
		t.Errorf("the same key started runs %s and %s, want %s", a, b, id)
	}
	r.Refused(core.CodeBadRequest, start(""))
	fenced := start("other")
	fenced.Session = "S2"
	r.Refused(core.CodeFenced, fenced)
	r.OK(&runs.Cancel{Workspace: w, Execution: caller.ExecutionID})
	if result := r.Execution(id + ":1:1").Result; result != nil {
		t.Errorf("cancelling the caller ended the run: %+v", result)
	}
	r.Refused(core.CodeFenced, start("late"))
}

func TestTransientKeyLastsWhileItsCallerRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "N", Slots: 8, Schema: state.Supported.MaxSchema()}).WorkspaceID
	r.MarkReady("S1", w)
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow"}}}}})
	start := func(caller string) string {
		return r.OK(&calls.StartRun{Session: "S1", Execution: caller, Module: "m", Target: "flow", IdempotencyKey: caller, Transient: true}).RunID
	}
	short, long := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	start(short)
	r.OK(rig.ReportValue("S1", short, "1"))
	want := start(long)
	for range 3 {
		if r.Now += 2 * core.RequestWindow; start(long) != want {
			t.Error("a late duplicate started another run")
		}
	}
	if r.Store.View().Request(state.RequestIdempotency, w, short) != nil {
		t.Error("the key of a finished caller remains")
	}
}
