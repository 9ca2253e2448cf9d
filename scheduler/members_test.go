package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// Work that requires a node's ID does not run on another node with the same name. Once that member
// is removed, the name is used instead.
func TestSchedulePinnedToNodeID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	open := func(id string) {
		resp := r.ok(&OpenSession{Session: id, Project: "p", Workspace: "w", Node: "node-" + id, NodeName: "db.1", Boot: "1", Slots: 8,
			Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
		r.markReady(id, resp.WorkspaceID)
		r.ok(&RecordMember{ID: "node-" + id, Name: "db.1", Schema: 2})
	}
	open("A")
	open("B")
	workspace := r.store.View().WorkspaceByName("p", "w").ID
	for _, id := range []string{"A", "B"} {
		submit := submitRun(workspace, r.now)
		submit.Requires = state.Tags{"node": {"node-" + id}}
		if e := r.execution(r.ok(submit).ExecutionID); e.Session != id {
			t.Errorf("work pinned to %s runs on %q", id, e.Session)
		}
	}
	r.ok(&PutSchedule{Workspace: workspace, Name: "nightly", Create: true, Plan: state.Plan{Module: "m", Target: "flow", Every: 1000, Requires: state.Tags{"node": {"x", "node-A"}}}})
	r.ok(&RecordMember{ID: "old", Name: "old", Schema: 1})
	if r.store.View().Schema() != state.FeatureNodeIDTags.Schema {
		t.Error("a node of an older version can still join, and would start nothing on the pinned node")
	}
	r.step(&LoseSession{Session: "A"})
	submit := submitRun(workspace, r.now)
	submit.Requires = state.Tags{"node": {"node-A"}}
	e := r.execution(r.ok(submit).ExecutionID)
	want := "no node that serves the workflow m/flow provides node:db.1 (node-A); available: node:db-1"
	if got := NoSessionReason(r.store.View(), e.Class()); e.Session != "" || got != want {
		t.Errorf("on %q: %s", e.Session, got)
	}
	r.ok(&RecordMember{ID: "node-B", Name: "db.2", Schema: 2})
	want = "it can only run on node db.1, which is offline or does not serve this workspace"
	if got := NoSessionReason(r.store.View(), e.Class()); got != want {
		t.Errorf("with unique names: %s", got)
	}
	r.ok(&RecordMember{ID: "node-B", Name: "db.1", Schema: 2})
	r.ok(&RemoveMember{ID: "node-A"})
	s := r.store.View().Schedule(workspace, "nightly")
	if diff := cmp.Diff(state.Tags{"node": {"x", "db-1"}}, s.Plan.Requires); diff != "" {
		t.Error(diff)
	}
}
