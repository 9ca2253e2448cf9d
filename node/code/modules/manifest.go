package modules

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// manifest describes what a node can run. It is spread by gossip and is for display only: work is
// placed according to what sessions have declared.
type manifest struct {
	Project   string           `json:"project"`
	Workspace string           `json:"workspace"`
	Slots     int              `json:"slots"`
	Modules   []manifestModule `json:"modules"`
	Importing []string         `json:"importing,omitempty"` // modules that are still being imported
	Reload    bool             `json:"reload,omitempty"`    // changed code is used immediately
	Python    string           `json:"python,omitempty"`    // version of the interpreter
	Platform  string           `json:"platform,omitempty"`  // see interpreter.Probe
	Pythons   []string         `json:"pythons,omitempty"`   // as in apitype.Node
	// CodePythons maps imported code to its Python release, which is "" for that of Python.
	CodePythons map[string]string `json:"codePythons,omitempty"`
	// Deployed maps the modules of deployed code to their number of targets.
	Deployed map[string]int `json:"deployed,omitempty"`
	// Provides maps the modules of deployed code to the other modules that have their targets.
	Provides map[string][]string `json:"provides,omitempty"`
	// Errors maps deployed code to the reason why it cannot be served.
	Errors map[string]string `json:"troubles,omitempty"`
	// Suspects maps deployed code that was being imported when the node died to the time until
	// which other nodes should not import it.
	Suspects map[string]time.Time `json:"suspects,omitempty"`
	// Patterns names the secondary workspaces. Secondary has the state of the code of some, by ID.
	Patterns  []string            `json:"patterns,omitempty"`
	Secondary map[string]manifest `json:"secondary,omitempty"`

	onDemand bool // it describes a secondary workspace
}

// forWorkspace returns the manifest of a node for one workspace, and whether the node serves it.
func (m manifest) forWorkspace(w *state.Workspace) (manifest, bool) {
	if m.Project != w.Project || m.Workspace == w.Name {
		return m, m.Project == w.Project
	}
	own := m.Secondary[w.ID]
	own.Python = m.Python
	own.Platform = m.Platform
	own.Pythons = m.Pythons
	own.Slots = secondarySlots(m.Slots)
	own.onDemand = true
	return own, query.MatchesAnyPattern(m.Patterns, w.Name)
}

// manifestModule is one module. If Error is set, it serves the Targets of its last good code, if
// any.
type manifestModule struct {
	Name    string            `json:"name"`
	Error   string            `json:"error,omitempty"`
	Targets []protocol.Target `json:"targets,omitempty"`
	Refused []string          `json:"refused,omitempty"`
	Plain   []string          `json:"plain,omitempty"` // undecorated functions
	Stubs   []protocol.Stub   `json:"stubs,omitempty"`
}

func newManifest(cfg Settings, d protocol.Discovery) manifest {
	m := manifest{Project: cfg.Project, Workspace: cfg.Workspace, Slots: cfg.Concurrency, Importing: d.Importing, Reload: cfg.Reload}
	for _, mod := range d.Modules {
		m.Modules = append(
			m.Modules,
			manifestModule{mod.Name, mod.Error, mod.Targets, mod.Refused, mod.Undecorated, mod.Stubs},
		)
	}
	return m
}

func (m manifest) encode() ([]byte, error) { return json.Marshal(m) }

func decodeManifest(data []byte) (m manifest, err error) {
	err = json.Unmarshal(data, &m)
	return m, err
}

// aboutToServe reports whether a node is about to serve a workflow of its workspace: either it is
// still importing the module, or it has imported the module and its sessions have not yet declared
// the workflow, which happens after registration.
func (m manifest) aboutToServe(workflow state.Class, sessions []*state.Session) bool {
	for _, name := range m.Importing {
		if workflow.Module == name || strings.HasPrefix(workflow.Module, name+".") {
			return true
		}
	}
	inManifest := slices.ContainsFunc(m.Modules, func(mod manifestModule) bool {
		return slices.ContainsFunc(mod.Targets, func(t protocol.Target) bool {
			return t.Module == workflow.Module && t.Name == workflow.Target && t.Type == string(workflow.Type) && !t.IsStub
		})
	})
	return inManifest && !slices.ContainsFunc(sessions, func(s *state.Session) bool { return s.Serves(workflow) })
}

// explainMissing adds to info what this manifest shows about a workflow that the node does not
// serve.
func (m manifest) explainMissing(workflow state.Class, info *apitype.MissingWorkflow) {
	for _, mod := range m.Modules {
		if workflow.Module == mod.Name || strings.HasPrefix(workflow.Module, mod.Name+".") {
			info.Served = true
			info.Stale = info.Stale || !m.Reload
		}
		info.Undecorated = info.Undecorated || slices.Contains(mod.Plain, workflow.Module+"/"+workflow.Target)
	}
}

// Missing returns what the manifests of the workspace's nodes show about an unregistered workflow.
func (mods *Modules) Missing(v *state.View, workflow state.Class) (info apitype.MissingWorkflow) {
	workspace := v.Workspace(workflow.Workspace)
	manifests := mods.Gossip.Manifests()
	for _, member := range mods.Gossip.Members() {
		m, err := decodeManifest(manifests[member.ID])
		if err != nil || workspace == nil || m.Project != workspace.Project || m.Workspace != workspace.Name {
			continue
		}
		var sessions []*state.Session
		for s := range v.SessionsByWorkspace(workflow.Workspace) {
			if s.Node == member.ID && s.State != state.SessionLost {
				sessions = append(sessions, s)
			}
		}
		if m.aboutToServe(workflow, sessions) {
			info.Importing = "node " + member.Name
		}
		m.explainMissing(workflow, &info)
	}
	return info
}

// Describe adds a node's manifest to its API document.
func Describe(content []byte, node *apitype.Node) {
	if man, err := decodeManifest(content); err == nil {
		node.Project, node.Workspace, node.Python, node.Platform = man.Project, man.Workspace, man.Python, man.Platform
		node.Pythons, node.Importing = man.Pythons, man.Importing
		node.SecondaryWorkspaces = man.Patterns
		for _, mod := range man.Modules {
			doc := apitype.NodeModule{Name: mod.Name, Targets: len(mod.Targets), Error: apitype.OrNil(mod.Error), Serving: len(mod.Targets) > 0, Refused: mod.Refused, Provides: provided(mod.Name, mod.Targets)}
			if !doc.Serving {
				doc.Plain = mod.Plain
			}
			node.Modules = append(node.Modules, doc)
		}
		for _, name := range slices.Sorted(maps.Keys(man.Deployed)) {
			node.Modules = append(node.Modules, apitype.NodeModule{Name: name, Targets: man.Deployed[name], Serving: true, Provides: man.Provides[name]})
		}
	}
}

// provided returns the modules that define the targets, except for the given one.
func provided(module string, targets []protocol.Target) (names []string) {
	for _, t := range targets {
		if t.Module != module {
			names = append(names, t.Module)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
