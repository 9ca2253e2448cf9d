package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// openWithFiles opens a session for a node that has its own files.
func (r *rig) openWithFiles(session, files string) {
	r.Helper()
	r.ok(&OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 99, Targets: []state.DeclaredTarget{
		{Module: "m", Name: "flow", Type: state.TypeWorkflow, Files: files}, {Module: "m", Name: "task", Type: state.TypeTask, Files: files}}})
	r.markReady(session, r.workspace())
}

// During a rolling update of the nodes' files, a run stays on the files that it started with, as
// long as a node has them.
func TestRunPrefersItsOriginalFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openWithFiles("S1", "old")
	root := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	r.openWithFiles("S2", "new")
	ids := r.callWithInts(root, 1, 1, 2, 3, 4)
	for _, id := range ids {
		if e := r.execution(id); e.Session != "S1" || e.FilesDiffer {
			t.Errorf("%s runs on %s", id, e.Session)
		}
	}
	r.ok(&UpdateSession{Session: "S1", Targets: r.store.View().Session("S2").Targets}) // the node reloads its files; the root's process keeps the old files
	laterCall := r.ok(call("S1", root, 9)).ExecutionID
	if e := r.execution(laterCall); e.Files != "new" || !e.FilesDiffer {
		t.Errorf("with no node left that has the old files, the execution is %+v", e)
	}
	next := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	if e := r.execution(next); e.Files != "new" || e.FilesDiffer {
		t.Errorf("the new run's execution = %+v", e)
	}
}
