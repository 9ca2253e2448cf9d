package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// randomModules returns random manifests of one or two modules, one of which may have no workflows.
func randomModules(rng *rand.Rand) (modules []core.ModuleManifest) {
	for _, name := range []string{"m", "n"}[rng.IntN(2):] {
		m := core.ModuleManifest{Module: name}
		for _, flow := range []string{"a", "b", "c"} {
			if rng.IntN(2) == 0 {
				m.Workflows = append(m.Workflows, core.WorkflowDefinition{Name: flow, Definition: fmt.Appendf(nil, `{"delay":%d}`, rng.IntN(3))})
			}
		}
		modules = append(modules, m)
	}
	return modules
}

// register returns a user request that changes the registered modules.
func (u *simUser) register() core.Request {
	id := u.ulid(u.now)
	if u.chance(25) {
		return &deployments.ArchiveModule{RequestID: id, Workspace: u.pickWorkspace(""), Module: "m"}
	}
	return &deployments.RegisterManifests{RequestID: id, Workspace: u.pickWorkspace(""), Modules: randomModules(u.rng)}
}

// register occasionally registers the modules that the agent serves, or claims to serve.
func (a *simAgent) register() {
	if a.chance(40) {
		a.sendOnStream(&deployments.RegisterManifests{Session: a.session, Modules: randomModules(a.rng)}, func(core.Reply) {})
	}
}

// recordRegistration records a registration.
func (o *oracle) recordRegistration(r *deployments.RegisterManifests, reply core.Reply, now int64) error {
	if r.Session != "" {
		s := o.sessions[r.Session]
		if s == nil || s.lost {
			return expectRefusal(reply, core.CodeFenced)
		}
		r = &deployments.RegisterManifests{Workspace: s.workspace, Modules: r.Modules}
	}
	return o.applyOnce(r.RequestID, reply, now, func() (string, error) {
		if !o.live(r.Workspace) {
			return "", nil
		}
		flows := o.workspaces[r.Workspace].workflows
		for _, m := range r.Modules {
			maps.DeleteFunc(flows, func(name, _ string) bool { return name[:2] == m.Module+"/" })
			for _, w := range m.Workflows {
				flows[m.Module+"/"+w.Name] = string(w.Definition)
			}
		}
		return r.Workspace, nil
	})
}

// compareWorkflows checks a workspace's registered workflows against the oracle's model. The
// workflows of an archived workspace are eventually deleted.
func (o *oracle) compareWorkflows(v *state.View, id string) error {
	if !o.live(id) {
		return nil
	}
	got := map[string]string{}
	for w := range v.Workflows(id) {
		got[w.Module+"/"+w.Name] = string(w.Definition)
	}
	if !maps.Equal(got, o.workspaces[id].workflows) {
		return fmt.Errorf("workspace %s has registered workflows %v, want %v", id, got, o.workspaces[id].workflows)
	}
	return nil
}
