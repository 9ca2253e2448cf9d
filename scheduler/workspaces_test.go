package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// newWorkspace creates a workspace and returns its ID.
func (r *rig) newWorkspace(project, name, base string) string {
	r.Helper()
	return r.ok(&CreateWorkspace{Project: project, Name: name, Base: base}).WorkspaceID
}

// refusedWithDetail commits one request that must be refused with the given field and reason.
func (r *rig) refusedWithDetail(field, reason string, request Request) {
	r.Helper()
	err := r.step(request)[0].Err
	if err == nil || err.Code != CodeBadRequest || err.Details[field] != reason {
		r.Errorf("%s %+v returned %v, want detail %s: %s", Name(request), request, err, field, reason)
	}
}

func TestWorkspaceNamesAndBases(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := r.newWorkspace("p", "a", "")
	b := r.newWorkspace("p", "b", a)
	c := r.newWorkspace("p", "c", b)
	foreign := r.newWorkspace("q", "a", "")
	for _, bad := range []string{"", "/", "a/", "/a", "a//b", "a b", "ä", "a\x00"} {
		r.refusedWithDetail("name", "invalid", &CreateWorkspace{Project: "p", Name: bad})
	}
	r.refusedWithDetail("name", "exists", &CreateWorkspace{Project: "p", Name: "a"})
	r.refusedWithDetail("name", "exists", &UpdateWorkspace{Workspace: b, Name: "a"})
	r.refusedWithDetail("name", "invalid", &UpdateWorkspace{Workspace: b, Name: "a b"})
	for _, base := range []string{"Wnone", foreign} {
		r.refusedWithDetail("baseId", "invalid", &CreateWorkspace{Project: "p", Name: "x", Base: base})
		r.refusedWithDetail("baseId", "invalid", &UpdateWorkspace{Workspace: a, Rebase: true, Base: base})
	}
	for _, base := range []string{a, b, c} {
		r.refusedWithDetail("baseId", "invalid", &UpdateWorkspace{Workspace: a, Rebase: true, Base: base})
	}
	r.refusedWithDetail("workspaceId", "has_dependencies", &ArchiveWorkspace{Workspace: a})
	r.ok(&UpdateWorkspace{Workspace: c, Rebase: true, Base: a})
	r.ok(&UpdateWorkspace{Workspace: b, Name: "b"})
	r.ok(&UpdateWorkspace{Workspace: b, Rebase: true})
	if w := r.store.View().Workspace(b); w.Base != "" || w.Name != "b" {
		t.Errorf("%+v", w)
	}
	r.ok(&ArchiveWorkspace{Workspace: c})
	r.ok(&ArchiveWorkspace{Workspace: a})
	r.refusedWithDetail("baseId", "invalid", &UpdateWorkspace{Workspace: b, Rebase: true, Base: a})
	for _, request := range []Request{&UpdateWorkspace{Workspace: a, Name: "x"}, &PauseWorkspace{Workspace: a}, &ResumeWorkspace{Workspace: a},
		&ArchiveWorkspace{Workspace: a}, submitRun(a, r.now), &Cancel{Workspace: a, Execution: "R:1:1"}} {
		r.refused(CodeNotFound, request)
	}
	if recreated := r.newWorkspace("p", "a", ""); recreated == a {
		t.Error("the name of an archived workspace still resolves to it")
	}
}

// Names may move between workspaces within one batch, in any order, and no index loses a row.
func TestWorkspacesSwapNamesInOneBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := r.newWorkspace("p", "a", ""), r.newWorkspace("p", "b", "")
	for _, reply := range r.step(&UpdateWorkspace{Workspace: a, Name: "x"}, &UpdateWorkspace{Workspace: b, Name: "a"},
		&UpdateWorkspace{Workspace: a, Name: "b"}) {
		if reply.Err != nil {
			t.Fatal(reply.Err)
		}
	}
	v := r.store.View()
	for name, id := range map[string]string{"a": b, "b": a} {
		if w := v.WorkspaceByName("p", name); w == nil || w.ID != id {
			t.Errorf("%s is %+v, want %s", name, w, id)
		}
	}
	if v.WorkspaceByName("p", "x") != nil || len(slices.Collect(v.Workspaces("p"))) != 2 {
		t.Error("an old name still exists")
	}
}

func TestWorkspacePause(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	r.ok(&PauseWorkspace{Workspace: w})
	r.ok(&PauseWorkspace{Workspace: w})
	child := r.ok(call("S1", root, 1)).ExecutionID
	delayedSubmit := submitRun(w, r.now)
	delayedSubmit.Delay = 50
	delayed := r.ok(delayedSubmit).ExecutionID
	r.now += 100
	r.step()
	for _, id := range []string{child, delayed} {
		if e := r.execution(id); e.Session != "" || !e.Due {
			t.Errorf("while paused %s is %+v, want it queued", id, e)
		}
	}
	r.ok(reportValue("S1", root, "1"))
	r.ok(&ResumeWorkspace{Workspace: w})
	want := []string{"assigned S1 " + child, "assigned S1 " + delayed}
	if diff := cmp.Diff(want, r.events()); diff != "" {
		t.Errorf("the entry that ends the pause does not place the queued executions:\n%s", diff)
	}
}

func TestWorkspaceArchive(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	r.soft.Sessions["S1"] = SoftSession{} // no longer serves anything
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.refused(CodeFenced, call("S1", root, 2))
	r.drain()
	for id, want := range map[string]string{root: "abandoned", child: "cancelled"} {
		if got := r.result(id); got != want {
			t.Errorf("result of %s is %s, want %s", id, got, want)
		}
	}
	v := r.store.View()
	for range v.SessionsByWorkspace(w) {
		t.Error("a session remains")
	}
	if v.Run(r.execution(root).Run) == nil {
		t.Error("the run history was deleted")
	}
	// The node that served the workspace does not recreate it, but serves a new one with the same
	// name.
	open := &OpenSession{Session: "S2", Project: "p", Workspace: "w", WorkspaceID: w, Node: "node-S1", NodeName: "S1", Boot: "1", Slots: 1}
	r.refused(CodeNotFound, open)
	if a := r.ok(&CreateWorkspace{Project: "p", Name: "w", Ensure: true, Seed: true}); a.WorkspaceID != "" {
		t.Error("a node's ensure request recreated the archived workspace")
	}
	recreated := r.newWorkspace("p", "w", "")
	if got := r.ok(open).WorkspaceID; got != recreated {
		t.Errorf("the session serves %s, want %s", got, recreated)
	}
	// Renaming a workspace does not detach its node.
	r.ok(&UpdateWorkspace{Workspace: recreated, Name: "renamed"})
	open.Session, open.WorkspaceID = "S3", recreated
	if got := r.ok(open).WorkspaceID; got != recreated {
		t.Errorf("after the rename the session serves %s, want %s", got, recreated)
	}
}

// Archiving a workspace of any size produces log entries within the size limit.
func TestWorkspaceArchiveIsSwept(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	var batch []Request
	for range 400 {
		batch = append(batch, submitRun(w, r.now))
	}
	for range 3 {
		for remaining := batch; len(remaining) > 0; {
			remaining = remaining[len(r.step(remaining...)):]
		}
		for i := range batch {
			batch[i] = submitRun(w, r.now)
		}
	}
	for i := range 60 {
		r.session(fmt.Sprint("S", i), 1)
	}
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	v := r.store.View()
	for e := range v.Unfinished(w) {
		t.Fatalf("%s is unfinished", e.ID())
	}
	for s := range v.SessionsByWorkspace(w) {
		t.Fatalf("session %s remains", s.ID)
	}
}

// A step may be rerun in a workspace that inherits its results; the two workspaces do not affect
// each other.
func TestRerunInDerivedWorkspace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	child := r.ok(call("S1", root, 1)).ExecutionID
	derived, other := r.newWorkspace("p", "derived", w), r.newWorkspace("p", "other", "")
	stepID := func(id string) string { e, _ := state.ParseExecutionID(id); return e.StepID().String() }
	rerunIn := func(workspace, execution string) *RerunStep {
		return &RerunStep{RequestID: ulidAt(r.now), Workspace: workspace, Step: stepID(execution)}
	}
	r.refused(CodeNotFound, rerunIn(other, child))
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
	r.markReady("S2", derived)
	second := r.ok(rerunIn(derived, child)).ExecutionID
	if e := r.execution(second); e.Session != "S2" || e.Workspace != derived || r.result(child) != "none" {
		t.Errorf("%+v; the first attempt is %s", e, r.result(child))
	}
	grandchild := r.ok(call("S2", second, 1)).ExecutionID
	if e := r.execution(grandchild); e.Workspace != derived {
		t.Errorf("%+v", e)
	}
	r.refused(CodeNotFound, rerunIn(w, grandchild))                                  // its caller is in the derived workspace
	replies := r.step(&Cancel{Workspace: w, Execution: root}, call("S2", second, 2)) // decided while the cancellation is swept
	if replies[0].Err != nil || replies[1].Err != nil {
		t.Errorf("cancel: %v; concurrent call in the derived workspace: %v", replies[0].Err, replies[1].Err)
	}
	r.drain()
	for id, want := range map[string]string{root: "cancelled", child: "cancelled", second: "none", grandchild: "none"} {
		if got := r.result(id); got != want {
			t.Errorf("%s is %s, want %s: a cancellation stays within its workspace", id, got, want)
		}
	}
	r.ok(&Cancel{Workspace: derived, Execution: second})
	r.drain()
	if got := r.result(grandchild); got != "cancelled" {
		t.Errorf("the grandchild's result is %s, want cancelled", got)
	}
}

func TestProjectsAreIsolated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	foreign := r.newWorkspace("q", "w", "")
	foreignRoot := r.ok(submitRun(foreign, r.now)).ExecutionID
	r.ok(&CancelHandles{Session: "S1", Execution: root, Handles: []string{foreignRoot}})
	r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{foreignRoot}})
	if r.result(foreignRoot) != "none" || r.store.View().HasDependency(root, foreignRoot) {
		t.Error("an execution accessed an execution of another project")
	}
}

// Projects unrelated to the work being placed add no cost, whatever their backlog.
func TestManyProjectsAddNoOverhead(t *testing.T) { // not parallel: it counts allocations
	r := newRig(t)
	var batch []Request
	const projects = 500
	for i := range projects {
		batch = append(batch, &CreateWorkspace{Project: fmt.Sprint("p", i), Name: "w"})
	}
	var ids []string
	for remaining := batch; len(remaining) > 0; {
		replies := r.step(remaining...)
		for _, reply := range replies {
			ids = append(ids, reply.Response.WorkspaceID)
		}
		remaining = remaining[len(replies):]
	}
	batch = batch[:0]
	for _, id := range ids {
		batch = append(batch, submitRun(id, r.now))
	}
	for remaining := batch; len(remaining) > 0; {
		remaining = remaining[len(r.step(remaining...)):]
	}
	r.session("S1", 4) // in project p
	w := r.store.View().Session("S1").Workspace
	allocs := testing.AllocsPerRun(5, func() { newPlacer(r.store.View(), r.soft, r.now) })
	if e := r.execution(r.ok(submitRun(w, r.now)).ExecutionID); e.Session != "S1" {
		t.Errorf("not placed: %+v", e)
	}
	if allocs > 200 {
		t.Errorf("reading the queue made %.0f allocations: it scans the other projects", allocs)
	}
}
