package deployments

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// RegisterManifests registers the workflows of modules. A module's registration is replaced as a
// whole: a workflow that is no longer listed is removed, and a module with no workflows is
// archived. Other modules are unaffected.
type RegisterManifests struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect, however
	// late it arrives.
	RequestID string
	// Workspace is the target workspace. If it is empty, the workspace of Session is used, provided
	// that the session is not lost.
	Workspace, Session string
	Modules            []core.ModuleManifest
	// PauseSchedules makes the schedules that the modules declare start out paused.
	PauseSchedules bool `codec:",omitempty"`
	// Worker is the ID of a worker that registers without a session, or "" for a user.
	Worker string `codec:",omitempty"`
}

func (r *RegisterManifests) SessionField() *string { return &r.Session }

func (r *RegisterManifests) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	workspace, node := r.Workspace, r.Worker
	if r.Session != "" {
		s := d.Session(r.Session)
		if s == nil || s.State == state.SessionLost || d.Archived(s.Workspace) {
			return core.WorkspaceResponse{}, core.Refuse(core.CodeFenced,
				"session %s was lost and cannot register anything", r.Session)
		}
		workspace, node = s.Workspace, s.Node
	}
	ws, err := d.RequireWorkspace(workspace)
	if err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := checkNotDeployed(d, workspace, r.Modules); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := registerAll(d, workspace, r.Modules, core.Registration{Node: node, Paused: r.PauseSchedules || ws.Base != ""}); err != nil {
		return core.WorkspaceResponse{}, err
	}
	d.StoreResponse(r.RequestID, workspace)
	return core.WorkspaceResponse{WorkspaceID: workspace}, nil
}

// registerAll registers modules, along with the schedules, triggers and alerts of their newest
// versions.
func registerAll(d *core.Decision, workspace string, modules []core.ModuleManifest, opts core.Registration) error {
	var newest []core.ModuleManifest
	droppedPaused := schedules.DroppedPaused(d, workspace, modules)
	for _, m := range modules {
		register(d, workspace, m)
		if !isNewestVersion(d, workspace, m, opts.Node) {
			continue
		}
		d.Hooks.DeclareAlerts(d, workspace, m)
		if err := schedules.DeclareSchedules(d, workspace, m, opts.Paused, droppedPaused); err != nil {
			return err
		}
		newest = append(newest, m)
	}
	if err := triggers.DeclareTriggers(d, workspace, newest, opts); err != nil {
		return err
	}
	if opts.Node != "" { // a node registers modules one at a time, so the next may remove a cycle
		return nil
	}
	return triggers.CheckTriggerCycles(d, workspace, modules)
}

// register replaces the registration of a module. Unchanged rows are not rewritten.
func register(d *core.Decision, workspace string, m core.ModuleManifest) {
	for _, old := range slices.Collect(d.ModuleWorkflows(workspace, m.Module)) {
		if !slices.ContainsFunc(m.Workflows, func(w core.WorkflowDefinition) bool { return w.Name == old.Name }) {
			d.Delete(old)
		}
	}
	for _, w := range m.Workflows {
		old := d.Workflow(workspace, m.Module, w.Name)
		row := state.Workflow{Workspace: workspace, Module: m.Module, Name: w.Name, Definition: w.Definition, RegisteredAt: d.Now}
		if old != nil && bytes.Equal(old.Definition, w.Definition) {
			row = *old
		}
		row.Options, row.Alerting, row.CeleryQueue, row.QueueLimits = w.Options, w.Watch, w.CeleryQueue, w.QueueLimits
		row.HadEdition = old != nil && (old.HadEdition || old.HasEdition()) && !row.HasEdition()
		if old == nil || !state.Equal(old, &row) { // even with an equal definition, an older version may have omitted other fields
			d.Put(&row)
		}
	}
}

// ArchiveModule removes the registration of a module, if there is one.
type ArchiveModule struct {
	RequestID, Workspace, Module string // RequestID as in RegisterManifests
}

func (r *ArchiveModule) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	req := &RegisterManifests{RequestID: r.RequestID, Workspace: r.Workspace, Modules: []core.ModuleManifest{{Module: r.Module}}}
	return req.Decide(d)
}
