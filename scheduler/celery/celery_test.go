package celery_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func newRig(t *testing.T) *rig.Rig {
	t.Parallel()
	r := rig.New(t)
	application := core.WorkflowDefinition{Name: query.CeleryCancelled, Definition: []byte(`{"celeryQueues":{"routed":null}}`)}
	r.OK(&deployments.RegisterManifests{Workspace: r.Workspace(), Modules: []core.ModuleManifest{{Module: query.CeleryModule, Workflows: []core.WorkflowDefinition{application}}}})
	return r
}

func send(r *rig.Rig, queue string, delay int64) string {
	s := rig.SubmitRun(r.Workspace(), r.Now)
	s.Labels, s.Delay = state.Labels{query.CeleryIDLabel: s.RequestID, "queue": queue}, delay
	s.Arguments = []state.Value{{Data: []byte(`["***"]`), Sealed: &state.Value{Data: []byte("secret")}}, {Data: []byte("null")}, {Data: []byte("null")}}
	return r.OK(s).ExecutionID
}

func report(r *rig.Rig, q celery.Query) *celery.CeleryReport {
	r.Helper()
	page, err := q.Report(r.Store.View(), r.Workspace(), r.Now)
	if err != nil {
		r.Fatal(err)
	}
	return page
}

func wantCounts(r *rig.Rig, want map[string]int) {
	r.Helper()
	for subject, n := range want {
		q, got := celery.Query{Subject: subject, Queues: []string{"q"}}, 0
		for more := true; more; more = q.Cursor != "" {
			page := report(r, q)
			got, q.Cursor = got+page.Count, page.Next
		}
		if got != n {
			r.Errorf("%d tasks are %s, want %d", got, subject, n)
		}
	}
}

func TestInspectAndPurgeInPages(t *testing.T) {
	r := newRig(t)
	r.Session("S1", 2)
	active, _ := send(r, "q", 0), send(r, "q", 0)
	r.OK(&workspaces.PauseWorkspace{Workspace: r.Workspace()})
	other := send(r, "other", 0)
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: active, Writes: []query.CheckpointWrite{{Name: query.CeleryStartedCheckpoint, Value: &state.Value{Data: []byte("1")}}}})
	const n = 1100
	for range n {
		send(r, "q", 0)
		send(r, "q", 3600_000)
	}
	wantCounts(r, map[string]int{celery.Active: 1, celery.Reserved: 1, celery.Queued: n, celery.Scheduled: n})
	inspect := &celery.Inspect{Session: "S1", Execution: active, Query: celery.Query{Subject: celery.Active}}
	if task := r.OK(inspect).Celery.Tasks[0]; task.Worker != "S1" || task.Arguments[0].Sealed != nil {
		t.Errorf("the active task is %+v", task)
	}
	inspect.Session = "S2"
	r.Refused(core.CodeFenced, inspect)

	purge, purged, later := &celery.Purge{Session: "S1", Execution: active, Workspace: "ignored", Queue: "q"}, 0, 0
	for more := true; more; more = purge.Cursor != "" {
		purge.RequestID = rig.ULIDAt(r.Now)
		r.OK(purge) // the reply is lost
		page := r.OK(purge).Celery
		purged, purge.Cursor = purged+page.Count, page.Next
		r.Now++
		send(r, "q", 0)
		later++
	}
	if purged != n {
		t.Errorf("purged %d tasks, want %d", purged, n)
	}
	wantCounts(r, map[string]int{celery.Active: 1, celery.Reserved: 1, celery.Queued: later, celery.Scheduled: n})
	r.WantResults([]string{other}, "none")
	for range r.Store.View().RunsByTarget(r.Workspace(), query.CeleryModule, query.CeleryCancelled, 0, "") {
		t.Fatal("the purge has started a run")
	}
	r.Refused(core.CodeBadRequest, &celery.Purge{Workspace: r.Workspace(), RequestID: rig.ULIDAt(r.Now), Queue: "q", Cursor: "x"})
}

func TestWorkersAndTheirQueues(t *testing.T) {
	r := newRig(t)
	r.Session("unrelated", 1)
	for _, name := range []string{"draining", "gpu", "plain", "silent"} {
		open := rig.OpenRequest(name, name, "1")
		open.Targets = []state.DeclaredTarget{{Module: query.CeleryModule, Name: query.CeleryCancelled, Type: state.TypeWorkflow}}
		open.Provides = rig.TagSet(name + ":true")
		r.OK(open)
	}
	r.MarkDraining("draining")
	r.OK(&sessions.RecordContact{Session: "silent", Silent: 1000})
	check := func(want string) {
		t.Helper()
		got := ""
		for _, w := range report(r, celery.Query{Subject: celery.Queues, Queues: []string{"video"}, QueueTags: map[string]map[string][]string{"video": {"gpu": {"true"}}}}).Workers {
			got += fmt.Sprint(w.Name, w.Queues)
		}
		if got != want {
			t.Errorf("workers: %s, want %s", got, want)
		}
	}
	check("draining[]gpu[routed video]plain[routed]")
	r.OK(&workspaces.PauseWorkspace{Workspace: r.Workspace()})
	check("draining[]gpu[]plain[]")
}
