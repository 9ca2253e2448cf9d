package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// openWithFiles opens a session for a node that has its own files.
func openWithFiles(r *rig.Rig, session, files string) {
	r.Helper()
	r.OK(&sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 99, Targets: []state.DeclaredTarget{
		{Module: "m", Name: "flow", Type: state.TypeWorkflow, Files: files}, {Module: "m", Name: "task", Type: state.TypeTask, Files: files}}})
	r.MarkReady(session, r.Workspace())
}

// During a rolling update of the nodes' files, a run stays on the files that it started with, as
// long as a node has them.
func TestRunPrefersItsOriginalFiles(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openWithFiles(r, "S1", "old")
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	openWithFiles(r, "S2", "new")
	ids := r.CallWithInts(root, 1, 1, 2, 3, 4)
	for _, id := range ids {
		if e := r.Execution(id); e.Session != "S1" || e.FilesDiffer {
			t.Errorf("%s runs on %s", id, e.Session)
		}
	}
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: r.Store.View().Session("S2").Targets}) // the node reloads its files; the root's process keeps the old files
	laterCall := r.OK(rig.Call("S1", root, 9)).ExecutionID
	if e := r.Execution(laterCall); e.Files != "new" || !e.FilesDiffer {
		t.Errorf("with no node left that has the old files, the execution is %+v", e)
	}
	next := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	if e := r.Execution(next); e.Files != "new" || e.FilesDiffer {
		t.Errorf("the new run's execution = %+v", e)
	}
}
