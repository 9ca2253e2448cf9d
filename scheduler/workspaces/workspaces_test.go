package workspaces_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

func TestWorkspaceNamesAndBases(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	a := r.NewWorkspace("p", "a", "")
	b := r.NewWorkspace("p", "b", a)
	c := r.NewWorkspace("p", "c", b)
	foreign := r.NewWorkspace("q", "a", "")
	for _, bad := range []string{"", "/", "a/", "/a", "a//b", "a b", "ä", "a\x00"} {
		r.RefusedWithDetail("name", "invalid", &workspaces.CreateWorkspace{Project: "p", Name: bad})
	}
	r.RefusedWithDetail("name", "exists", &workspaces.CreateWorkspace{Project: "p", Name: "a"})
	r.RefusedWithDetail("name", "exists", &workspaces.UpdateWorkspace{Workspace: b, Name: "a"})
	r.RefusedWithDetail("name", "invalid", &workspaces.UpdateWorkspace{Workspace: b, Name: "a b"})
	for _, base := range []string{"Wnone", foreign} {
		r.RefusedWithDetail("baseId", "invalid", &workspaces.CreateWorkspace{Project: "p", Name: "x", Base: base})
		r.RefusedWithDetail("baseId", "invalid", &workspaces.UpdateWorkspace{Workspace: a, Rebase: true, Base: base})
	}
	for _, base := range []string{a, b, c} {
		r.RefusedWithDetail("baseId", "invalid", &workspaces.UpdateWorkspace{Workspace: a, Rebase: true, Base: base})
	}
	r.RefusedWithDetail("workspaceId", "has_dependencies", &workspaces.ArchiveWorkspace{Workspace: a})
	r.OK(&workspaces.UpdateWorkspace{Workspace: c, Rebase: true, Base: a})
	r.OK(&workspaces.UpdateWorkspace{Workspace: b, Name: "b"})
	r.OK(&workspaces.UpdateWorkspace{Workspace: b, Rebase: true})
	if w := r.Store.View().Workspace(b); w.Base != "" || w.Name != "b" {
		t.Errorf("%+v", w)
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: c})
	r.OK(&workspaces.ArchiveWorkspace{Workspace: a})
	r.RefusedWithDetail("baseId", "invalid", &workspaces.UpdateWorkspace{Workspace: b, Rebase: true, Base: a})
	for _, request := range []core.Request{&workspaces.UpdateWorkspace{Workspace: a, Name: "x"}, &workspaces.PauseWorkspace{Workspace: a}, &workspaces.ResumeWorkspace{Workspace: a},
		&workspaces.ArchiveWorkspace{Workspace: a}, rig.SubmitRun(a, r.Now), &runs.Cancel{Workspace: a, Execution: "R:1:1"}} {
		r.Refused(core.CodeNotFound, request)
	}
	if recreated := r.NewWorkspace("p", "a", ""); recreated == a {
		t.Error("the name of an archived workspace still resolves to it")
	}
}

// Names may move between workspaces within one batch, in any order, and no index loses a row.
func TestWorkspacesSwapNamesInOneBatch(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	a, b := r.NewWorkspace("p", "a", ""), r.NewWorkspace("p", "b", "")
	for _, reply := range r.Step(&workspaces.UpdateWorkspace{Workspace: a, Name: "x"}, &workspaces.UpdateWorkspace{Workspace: b, Name: "a"},
		&workspaces.UpdateWorkspace{Workspace: a, Name: "b"}) {
		if reply.Err != nil {
			t.Fatal(reply.Err)
		}
	}
	v := r.Store.View()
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
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	r.OK(&workspaces.PauseWorkspace{Workspace: w})
	r.OK(&workspaces.PauseWorkspace{Workspace: w})
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	delayedSubmit := rig.SubmitRun(w, r.Now)
	delayedSubmit.Delay = 50
	delayed := r.OK(delayedSubmit).ExecutionID
	r.Now += 100
	r.Step()
	for _, id := range []string{child, delayed} {
		if e := r.Execution(id); e.Session != "" || !e.Due {
			t.Errorf("while paused %s is %+v, want it queued", id, e)
		}
	}
	r.OK(rig.ReportValue("S1", root, "1"))
	r.OK(&workspaces.ResumeWorkspace{Workspace: w})
	want := []string{"assigned S1 " + child, "assigned S1 " + delayed}
	if diff := cmp.Diff(want, r.Events()); diff != "" {
		t.Errorf("the entry that ends the pause does not place the queued executions:\n%s", diff)
	}
}

func TestWorkspaceArchive(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	r.Soft.Sessions["S1"] = query.SoftSession{} // no longer serves anything
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Refused(core.CodeFenced, rig.Call("S1", root, 2))
	r.Drain()
	for id, want := range map[string]string{root: "abandoned", child: "cancelled"} {
		if got := r.Result(id); got != want {
			t.Errorf("result of %s is %s, want %s", id, got, want)
		}
	}
	v := r.Store.View()
	for range v.SessionsByWorkspace(w) {
		t.Error("a session remains")
	}
	if v.Run(r.Execution(root).Run) == nil {
		t.Error("the run history was deleted")
	}
	// The node that served the workspace does not recreate it, but serves a new one with the same
	// name.
	open := &sessions.OpenSession{Session: "S2", Project: "p", Workspace: "w", WorkspaceID: w, Node: "node-S1", NodeName: "S1", Boot: "1", Slots: 1}
	r.Refused(core.CodeNotFound, open)
	if a := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true, Seed: true}); a.WorkspaceID != "" {
		t.Error("a node's ensure request recreated the archived workspace")
	}
	recreated := r.NewWorkspace("p", "w", "")
	if got := r.OK(open).WorkspaceID; got != recreated {
		t.Errorf("the session serves %s, want %s", got, recreated)
	}
	// Renaming a workspace does not detach its node.
	r.OK(&workspaces.UpdateWorkspace{Workspace: recreated, Name: "renamed"})
	open.Session, open.WorkspaceID = "S3", recreated
	if got := r.OK(open).WorkspaceID; got != recreated {
		t.Errorf("after the rename the session serves %s, want %s", got, recreated)
	}
}

// Archiving a workspace of any size produces log entries within the size limit.
func TestWorkspaceArchiveIsSwept(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	var batch []core.Request
	for range 400 {
		batch = append(batch, rig.SubmitRun(w, r.Now))
	}
	for range 3 {
		for remaining := batch; len(remaining) > 0; {
			remaining = remaining[len(r.Step(remaining...)):]
		}
		for i := range batch {
			batch[i] = rig.SubmitRun(w, r.Now)
		}
	}
	for i := range 60 {
		r.Session(fmt.Sprint("S", i), 1)
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	v := r.Store.View()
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
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	derived, other := r.NewWorkspace("p", "derived", w), r.NewWorkspace("p", "other", "")
	stepID := func(id string) string { e, _ := state.ParseExecutionID(id); return e.StepID().String() }
	rerunIn := func(workspace, execution string) *runs.RerunStep {
		return &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: workspace, Step: stepID(execution)}
	}
	r.Refused(core.CodeNotFound, rerunIn(other, child))
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
	r.MarkReady("S2", derived)
	second := r.OK(rerunIn(derived, child)).ExecutionID
	if e := r.Execution(second); e.Session != "S2" || e.Workspace != derived || r.Result(child) != "none" {
		t.Errorf("%+v; the first attempt is %s", e, r.Result(child))
	}
	grandchild := r.OK(rig.Call("S2", second, 1)).ExecutionID
	if e := r.Execution(grandchild); e.Workspace != derived {
		t.Errorf("%+v", e)
	}
	r.Refused(core.CodeNotFound, rerunIn(w, grandchild))                                      // its caller is in the derived workspace
	replies := r.Step(&runs.Cancel{Workspace: w, Execution: root}, rig.Call("S2", second, 2)) // decided while the cancellation is swept
	if replies[0].Err != nil || replies[1].Err != nil {
		t.Errorf("cancel: %v; concurrent call in the derived workspace: %v", replies[0].Err, replies[1].Err)
	}
	r.Drain()
	for id, want := range map[string]string{root: "cancelled", child: "cancelled", second: "none", grandchild: "none"} {
		if got := r.Result(id); got != want {
			t.Errorf("%s is %s, want %s: a cancellation stays within its workspace", id, got, want)
		}
	}
	r.OK(&runs.Cancel{Workspace: derived, Execution: second})
	r.Drain()
	if got := r.Result(grandchild); got != "cancelled" {
		t.Errorf("the grandchild's result is %s, want cancelled", got)
	}
}

func TestProjectsAreIsolated(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	foreign := r.NewWorkspace("q", "w", "")
	foreignRoot := r.OK(rig.SubmitRun(foreign, r.Now)).ExecutionID
	r.OK(&runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{foreignRoot}})
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{foreignRoot}})
	if r.Result(foreignRoot) != "none" || r.Store.View().HasDependency(root, foreignRoot) {
		t.Error("an execution accessed an execution of another project")
	}
}
