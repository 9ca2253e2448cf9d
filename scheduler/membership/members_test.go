package membership_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

// Work that requires a node's ID does not run on another node with the same name. Once that member
// is removed, the name is used instead.
func TestSchedulePinnedToNodeID(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	open := func(id string) {
		resp := r.OK(&sessions.OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: "db.1", Boot: "1", Slots: 8,
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
		r.MarkReady(id, resp.WorkspaceID)
		r.OK(&membership.RecordMember{ID: "node-" + id, Name: "db.1"})
	}
	open("A")
	open("B")
	workspace := r.Store.View().WorkspaceByName("p", "w").ID
	for _, id := range []string{"A", "B"} {
		submit := rig.SubmitRun(workspace, r.Now)
		submit.Requires = state.Tags{"node": {"node-" + id}}
		if e := r.Execution(r.OK(submit).ExecutionID); e.Session != id {
			t.Errorf("work pinned to %s runs on %q", id, e.Session)
		}
	}
	r.OK(&schedules.PutSchedule{Workspace: workspace, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Every: 1000, Requires: state.Tags{"node": {"x", "node-A"}}}})
	r.Step(&sessions.LoseSession{Session: "A"})
	submit := rig.SubmitRun(workspace, r.Now)
	submit.Requires = state.Tags{"node": {"node-A"}}
	e := r.Execution(r.OK(submit).ExecutionID)
	want := "no node that serves the workflow m/flow provides node:db.1 (node-A); available: node:db-1"
	if got := query.NoSessionReason(r.Store.View(), e.Class()); e.Session != "" || got != want {
		t.Errorf("on %q: %s", e.Session, got)
	}
	r.OK(&membership.RecordMember{ID: "node-B", Name: "db.2"})
	want = "it can only run on node db.1, which is offline or does not serve this workspace"
	if got := query.NoSessionReason(r.Store.View(), e.Class()); got != want {
		t.Errorf("with unique names: %s", got)
	}
	r.OK(&membership.RecordMember{ID: "node-B", Name: "db.1"})
	r.OK(&membership.RemoveMember{ID: "node-A"})
	s := r.Store.View().Schedule(workspace, "nightly")
	if diff := cmp.Diff(state.Tags{"node": {"x", "db-1"}}, s.Plan.Requires); diff != "" {
		t.Error(diff)
	}
}
