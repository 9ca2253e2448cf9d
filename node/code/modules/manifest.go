package modules

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec"
)

// manifest says what a node can run. It travels by gossip and is only shown. Work is placed by what sessions have declared.
type manifest struct {
	Project   string           `json:"project"`
	Workspace string           `json:"workspace"`
	Slots     int              `json:"slots"`
	Modules   []manifestModule `json:"modules"`
	Importing []string         `json:"importing,omitempty"` // modules whose import has not ended
	Reload    bool             `json:"reload,omitempty"`    // changed code is used at once
	Python    string           `json:"python,omitempty"`    // version of the interpreter
	Platform  string           `json:"platform,omitempty"`  // see interpreter.Probe
	// Deployed are the modules of deployed code, with their numbers of targets.
	Deployed map[string]int `json:"deployed,omitempty"`
	// Troubles say by deployed code why it cannot be served.
	Troubles map[string]string `json:"troubles,omitempty"`
	// Suspects are the deployed code during whose import the node has ended, and until when the others should leave it alone.
	Suspects map[string]time.Time `json:"suspects,omitempty"`
}

// manifestModule is one module; with an Error it serves the Targets of its last good code, if any.
type manifestModule struct {
	Name    string          `json:"name"`
	Error   string          `json:"error,omitempty"`
	Targets []pyexec.Target `json:"targets,omitempty"`
	Refused []string        `json:"refused,omitempty"`
	Plain   []string        `json:"plain,omitempty"`
}

func newManifest(cfg Settings, d pyexec.Discovery) manifest {
	m := manifest{Project: cfg.Project, Workspace: cfg.Workspace, Slots: cfg.Concurrency, Importing: d.Importing, Reload: cfg.Reload}
	for _, mod := range d.Modules {
		m.Modules = append(m.Modules, manifestModule{mod.Name, mod.Error, mod.Targets, mod.Refused, mod.Plain})
	}
	return m
}

func (m manifest) encode() ([]byte, error) { return json.Marshal(m) }

func decodeManifest(data []byte) (m manifest, err error) {
	err = json.Unmarshal(data, &m)
	return m, err
}

// isAbout tells whether a node is about to offer a workflow of its workspace: it still imports the module, or it has imported it and its sessions have
// not declared the workflow yet, which follows the registration.
func (m manifest) isAbout(flow state.Class, sessions []*state.Session) bool {
	for _, name := range m.Importing {
		if flow.Module == name || strings.HasPrefix(flow.Module, name+".") {
			return true
		}
	}
	offers := slices.ContainsFunc(m.Modules, func(mod manifestModule) bool {
		return slices.ContainsFunc(mod.Targets, func(t pyexec.Target) bool {
			return t.Module == flow.Module && t.Name == flow.Target && t.Type == string(flow.Type) && !t.IsStub
		})
	})
	return offers && !slices.ContainsFunc(sessions, func(s *state.Session) bool { return s.Serves(flow) })
}

// lacks adds what this node says of a workflow that it does not offer.
func (m manifest) lacks(flow state.Class, found *apitype.MissingWorkflow) {
	for _, mod := range m.Modules {
		if flow.Module == mod.Name || strings.HasPrefix(flow.Module, mod.Name+".") {
			found.Served = true
			found.Stale = found.Stale || !m.Reload
		}
		found.Plain = found.Plain || slices.Contains(mod.Plain, flow.Module+"/"+flow.Target)
	}
}

// Missing gives what the nodes of its workspace know of a workflow that is not registered.
func (mods *Modules) Missing(v *state.View, flow state.Class) (found apitype.MissingWorkflow) {
	workspace := v.Workspace(flow.Workspace)
	manifests := mods.Gossip.Manifests()
	for _, member := range mods.Gossip.Members() {
		m, err := decodeManifest(manifests[member.ID])
		if err != nil || workspace == nil || m.Project != workspace.Project || m.Workspace != workspace.Name {
			continue
		}
		var sessions []*state.Session
		for s := range v.SessionsByWorkspace(flow.Workspace) {
			if s.Node == member.ID && s.State != state.SessionLost {
				sessions = append(sessions, s)
			}
		}
		if m.isAbout(flow, sessions) {
			found.Importing = "the node " + member.Name
		}
		m.lacks(flow, &found)
	}
	return found
}

// Describe adds the manifest of a node to its document.
func Describe(content []byte, node *apitype.Node) {
	if man, err := decodeManifest(content); err == nil {
		node.Project, node.Workspace, node.Python, node.Platform = man.Project, man.Workspace, man.Python, man.Platform
		for _, mod := range man.Modules {
			shown := apitype.NodeModule{Name: mod.Name, Targets: len(mod.Targets), Error: apitype.OrNil(mod.Error), Serving: len(mod.Targets) > 0, Refused: mod.Refused}
			if !shown.Serving {
				shown.Plain = mod.Plain
			}
			node.Modules = append(node.Modules, shown)
		}
		for _, name := range slices.Sorted(maps.Keys(man.Deployed)) {
			node.Modules = append(node.Modules, apitype.NodeModule{Name: name, Targets: man.Deployed[name], Serving: true})
		}
	}
}
