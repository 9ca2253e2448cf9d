package scheduler

import (
	"maps"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// registered returns the workflow definitions registered in a workspace, keyed by module/name.
func (r *rig) registered(workspace string) map[string]string {
	out := map[string]string{}
	for w := range r.store.View().Workflows(workspace) {
		out[w.Module+"/"+w.Name] = string(w.Definition)
	}
	return out
}

func module(name string, flows ...string) ModuleManifest {
	m := ModuleManifest{Module: name}
	for _, f := range flows {
		name, definition, _ := strings.Cut(f, " ")
		m.Workflows = append(m.Workflows, WorkflowDefinition{Name: name, Definition: []byte(definition)})
	}
	return m
}

func TestRegisterManifests(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w, other := r.newWorkspace("p", "w", ""), r.newWorkspace("p", "other", "")
	register := func(modules ...ModuleManifest) { r.ok(&RegisterManifests{Workspace: w, Modules: modules}) }
	wantRegistered := func(want map[string]string) {
		t.Helper()
		if diff := cmp.Diff(want, r.registered(w)); diff != "" {
			t.Error(diff)
		}
	}
	register(module("m", "a 1", "b 1"), module("m.sub", "a 1"), module("n", "a 1"))
	all := map[string]string{"m/a": "1", "m/b": "1", "m.sub/a": "1", "n/a": "1"}
	wantRegistered(all)
	register(module("m", "a 1", "b 1"))
	if r.entrySize > 200 {
		t.Errorf("re-registering unchanged workflows writes %d bytes", r.entrySize)
	}
	registeredAt := r.store.View().Workflow(w, "m", "a").RegisteredAt
	r.now += 10
	register(module("m", "a 1", "c 2"))
	maps.DeleteFunc(all, func(name, _ string) bool { return name == "m/b" })
	all["m/c"] = "2"
	wantRegistered(all)
	if got := r.store.View().Workflow(w, "m", "a").RegisteredAt; got != registeredAt {
		t.Error("an unchanged workflow was registered again")
	}
	r.ok(&ArchiveModule{Workspace: w, Module: "m"})
	r.ok(&ArchiveModule{Workspace: w, Module: "unknown"})
	wantRegistered(map[string]string{"m.sub/a": "1", "n/a": "1"})
	if got := r.registered(other); len(got) != 0 {
		t.Errorf("registered in the other workspace: %v", got)
	}
	r.refused(CodeNotFound, &RegisterManifests{Workspace: "Wnone"})
	r.refused(CodeNotFound, &ArchiveModule{Workspace: "Wnone", Module: "m"})
	r.refused(CodeTooLarge, &RegisterManifests{Workspace: w, Modules: []ModuleManifest{module("n", "a "+strings.Repeat("x", state.MaxEntry))}})
	wantRegistered(map[string]string{"m.sub/a": "1", "n/a": "1"})
}

// The first storage format had no options, and alerts were added later still. Registering adds them
// even if the code has not changed.
func TestRegisteringAddsMissingFields(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.newWorkspace("p", "w", "")
	m := module("m", "a 1")
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{m}})
	registeredAt := r.store.View().Workflow(w, "m", "a").RegisteredAt
	r.now += 10
	m.Workflows[0].Options, m.Workflows[0].Watch = state.Options{Durable: true, WaitFor: []int{}}, &state.AlertSettings{Deadline: 5}
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{m}})
	if got := r.store.View().Workflow(w, "m", "a"); !got.Options.Durable || got.Alerting == nil || got.RegisteredAt != registeredAt {
		t.Errorf("registered workflow: %+v", got)
	}
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{m}})
	if r.entrySize > 200 {
		t.Errorf("re-registering unchanged workflows writes %d bytes", r.entrySize)
	}
}

func TestRegisterManifestsFromSession(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 1)
	q := &RegisterManifests{Session: "S1", Modules: []ModuleManifest{module("m", "a 1")}}
	if a := r.ok(q); a.WorkspaceID != w || len(r.registered(w)) != 1 {
		t.Errorf("%+v, registered %v", a, r.registered(w))
	}
	r.ok(&LoseSession{Session: "S1"})
	r.refused(CodeFenced, q)
	if len(r.registered(w)) != 1 {
		t.Error("losing a session removed the workflows it had registered")
	}
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	if len(r.registered(w)) != 0 {
		t.Error("workflows are still registered in an archived workspace")
	}
}
