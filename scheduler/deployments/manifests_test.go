package deployments_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

// registered returns the workflow definitions registered in a workspace, keyed by module/name.
func registered(r *rig.Rig, workspace string) map[string]string {
	out := map[string]string{}
	for w := range r.Store.View().Workflows(workspace) {
		out[w.Module+"/"+w.Name] = string(w.Definition)
	}
	return out
}

func TestRegisterManifests(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w, other := r.NewWorkspace("p", "w", ""), r.NewWorkspace("p", "other", "")
	register := func(modules ...core.ModuleManifest) {
		r.OK(&deployments.RegisterManifests{Workspace: w, Modules: modules})
	}
	wantRegistered := func(want map[string]string) {
		t.Helper()
		if diff := cmp.Diff(want, registered(r, w)); diff != "" {
			t.Error(diff)
		}
	}
	register(rig.Module("m", "a 1", "b 1"), rig.Module("m.sub", "a 1"), rig.Module("n", "a 1"))
	all := map[string]string{"m/a": "1", "m/b": "1", "m.sub/a": "1", "n/a": "1"}
	wantRegistered(all)
	register(rig.Module("m", "a 1", "b 1"))
	if r.EntrySize > 200 {
		t.Errorf("re-registering unchanged workflows writes %d bytes", r.EntrySize)
	}
	registeredAt := r.Store.View().Workflow(w, "m", "a").RegisteredAt
	r.Now += 10
	register(rig.Module("m", "a 1", "c 2"))
	maps.DeleteFunc(all, func(name, _ string) bool { return name == "m/b" })
	all["m/c"] = "2"
	wantRegistered(all)
	if got := r.Store.View().Workflow(w, "m", "a").RegisteredAt; got != registeredAt {
		t.Error("an unchanged workflow was registered again")
	}
	r.OK(&deployments.ArchiveModule{Workspace: w, Module: "m"})
	r.OK(&deployments.ArchiveModule{Workspace: w, Module: "unknown"})
	wantRegistered(map[string]string{"m.sub/a": "1", "n/a": "1"})
	if got := registered(r, other); len(got) != 0 {
		t.Errorf("registered in the other workspace: %v", got)
	}
	r.Refused(core.CodeNotFound, &deployments.RegisterManifests{Workspace: "Wnone"})
	r.Refused(core.CodeNotFound, &deployments.ArchiveModule{Workspace: "Wnone", Module: "m"})
	r.Refused(core.CodeTooLarge, &deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{rig.Module("n", "a "+strings.Repeat("x", state.MaxEntry))}})
	wantRegistered(map[string]string{"m.sub/a": "1", "n/a": "1"})
}

// The first storage format had no options, and alerts were added later still. Registering adds them
// even if the code has not changed.
func TestRegisteringAddsMissingFields(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.NewWorkspace("p", "w", "")
	m := rig.Module("m", "a 1")
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{m}})
	registeredAt := r.Store.View().Workflow(w, "m", "a").RegisteredAt
	r.Now += 10
	m.Workflows[0].Options, m.Workflows[0].Watch = state.Options{Durable: true, WaitFor: []int{}}, &state.AlertSettings{Deadline: 5}
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{m}})
	if got := r.Store.View().Workflow(w, "m", "a"); !got.Options.Durable || got.Alerting == nil || got.RegisteredAt != registeredAt {
		t.Errorf("registered workflow: %+v", got)
	}
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{m}})
	if r.EntrySize > 200 {
		t.Errorf("re-registering unchanged workflows writes %d bytes", r.EntrySize)
	}
}

func TestRegisterManifestsFromSession(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 1)
	q := &deployments.RegisterManifests{Session: "S1", Modules: []core.ModuleManifest{rig.Module("m", "a 1")}}
	if a := r.OK(q); a.WorkspaceID != w || len(registered(r, w)) != 1 {
		t.Errorf("%+v, registered %v", a, registered(r, w))
	}
	r.OK(&sessions.LoseSession{Session: "S1"})
	r.Refused(core.CodeFenced, q)
	if len(registered(r, w)) != 1 {
		t.Error("losing a session removed the workflows it had registered")
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	if len(registered(r, w)) != 0 {
		t.Error("workflows are still registered in an archived workspace")
	}
}

// A worker registers without a session, and has a new id after each start.
func TestRestartedWorkersDoNotRestoreOldSchedules(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	register := func(worker, cron, want string) {
		t.Helper()
		flow := core.WorkflowDefinition{Name: "flow", Definition: []byte(cron), Schedule: &state.Plan{Cron: cron}}
		r.OK(&deployments.RegisterManifests{Workspace: w, Worker: worker, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{flow}}}})
		if got := r.Store.View().Schedule(w, "m/flow").Plan.Cron; got != want {
			t.Errorf("%q registered %q: the schedule is %q, want %q", worker, cron, got, want)
		}
	}
	r.RegisterModule("S1", "0", "0 1 * * *")
	register("worker-a", "0 2 * * *", "0 2 * * *")
	register("worker-b", "0 3 * * *", "0 3 * * *")
	register("worker-c", "0 2 * * *", "0 3 * * *") // the worker restarts with the old code
	register("worker-b", "0 2 * * *", "0 2 * * *") // its code is reverted while it runs
	register("", "0 3 * * *", "0 3 * * *")
	for i := range 2 * deployments.MaxNodes {
		register(fmt.Sprintf("worker-%d", i), "0 3 * * *", "0 3 * * *")
	}
	release := r.Store.View().Release(w, "m")
	if len(release.Nodes) != deployments.MaxNodes || release.Nodes[0].Node != r.Store.View().Session("S1").Node {
		t.Errorf("%d nodes are recorded, the first is %+v", len(release.Nodes), release.Nodes[0])
	}
}
