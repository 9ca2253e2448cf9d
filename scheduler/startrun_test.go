package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A run that an execution starts is independent of it, and shares idempotency keys with clients.
func TestStartRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 4)
	submission := submitRun(w, r.now)
	submission.Labels, submission.IdempotencyKey = state.Labels{"customer": "4711"}, "from a client"
	caller := r.ok(submission)
	start := func(key string) *StartRun {
		return &StartRun{Session: "S1", Execution: caller.ExecutionID, Module: "jobs", Target: "send", IdempotencyKey: key,
			Priority: new(8), Requires: &state.Tags{}}
	}
	r.refused(CodeNotFound, start("k"))
	if got := r.ok(start("from a client")).RunID; got != caller.RunID {
		t.Errorf("a client's key started run %s, want %s", got, caller.RunID)
	}
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "jobs", Workflows: []WorkflowDefinition{
		{Name: "send", Options: state.Options{Requires: state.Tags{"queue": {"mail"}}}}}}}})
	id := r.ok(start("k")).RunID
	run := r.store.View().Run(id)
	if run.Parent != "" || len(run.Labels) > 0 || len(run.Requires) > 0 || run.Priority != 8-state.NormalPriority {
		t.Errorf("the run is %+v, want only its own options", run)
	}
	again := submitRun(w, r.now)
	again.IdempotencyKey = "k"
	if a, b := r.ok(start("k")).RunID, r.ok(again).RunID; a != id || b != id {
		t.Errorf("the same key started runs %s and %s, want %s", a, b, id)
	}
	r.refused(CodeBadRequest, start(""))
	fenced := start("other")
	fenced.Session = "S2"
	r.refused(CodeFenced, fenced)
	r.ok(&Cancel{Workspace: w, Execution: caller.ExecutionID})
	if result := r.execution(id + ":1:1").Result; result != nil {
		t.Errorf("cancelling the caller ended the run: %+v", result)
	}
	r.refused(CodeFenced, start("late"))
}

func TestTransientKeyLastsWhileItsCallerRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ok(RaiseSchemaNow())
	w := r.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "N", Slots: 8, Schema: state.Introduced.MaxSchema()}).WorkspaceID
	r.markReady("S1", w)
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow"}}}}})
	start := func(caller string) string {
		return r.ok(&StartRun{Session: "S1", Execution: caller, Module: "m", Target: "flow", IdempotencyKey: caller, Transient: true}).RunID
	}
	short, long := r.ok(submitRun(w, r.now)).ExecutionID, r.ok(submitRun(w, r.now)).ExecutionID
	start(short)
	r.ok(reportValue("S1", short, "1"))
	want := start(long)
	for range 3 {
		if r.now += 2 * RequestWindow; start(long) != want {
			t.Error("a late duplicate started another run")
		}
	}
	if r.store.View().Request(state.RequestIdempotency, w, short) != nil {
		t.Error("the key of a finished caller remains")
	}
}
