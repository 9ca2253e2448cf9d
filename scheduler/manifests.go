package scheduler

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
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
	Modules            []ModuleManifest
	// PauseSchedules makes the schedules that the modules declare start out paused.
	PauseSchedules bool `codec:",omitempty"`
	// Worker is the ID of a worker that registers without a session, or "" for a user.
	Worker string `codec:",omitempty"`
}

// ModuleManifest lists the workflows of one module.
type ModuleManifest struct {
	Module    string
	Workflows []WorkflowDefinition
}

// WorkflowDefinition describes one workflow. Definition is the JSON object that the UI shows, and
// Options are the options it contains.
type WorkflowDefinition struct {
	Name       string
	Definition []byte
	Options    state.Options
	// Schedule is the schedule declared in the code, without its module and target, or nil.
	Schedule *state.Plan `codec:",omitempty"`
	// Schedules is set instead if the code declares a list.
	Schedules []ListedSchedule `codec:",omitempty"`
	// Trigger is the trigger declared in the code, or nil.
	Trigger *state.Source `codec:",omitempty"`
	// Watch holds the alert settings declared in the code, or nil.
	Watch *state.AlertSettings `codec:",omitempty"`
}

func (r *RegisterManifests) session() *string { return &r.Session }

func (r *RegisterManifests) decide(d *decision) (Response, error) {
	if previous, err := d.previousResponse(r.RequestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	workspace, node := r.Workspace, r.Worker
	if r.Session != "" {
		s := d.Session(r.Session)
		if s == nil || s.State == state.SessionLost || d.archived(s.Workspace) {
			return Response{}, refuse(CodeFenced, "session %s was lost and cannot register anything", r.Session)
		}
		workspace, node = s.Workspace, s.Node
	}
	ws, err := d.workspace(workspace)
	if err != nil {
		return Response{}, err
	}
	if err := d.checkNotDeployed(workspace, r.Modules); err != nil {
		return Response{}, err
	}
	if err := d.registerAll(workspace, r.Modules, registration{node: node, paused: r.PauseSchedules || ws.Base != ""}); err != nil {
		return Response{}, err
	}
	d.storeResponse(r.RequestID, workspace)
	return Response{WorkspaceID: workspace}, nil
}

// registerAll registers modules, along with the schedules, triggers and alerts of their newest
// versions.
func (d *decision) registerAll(workspace string, modules []ModuleManifest, opts registration) error {
	var newest []ModuleManifest
	for _, m := range modules {
		d.register(workspace, m)
		if !d.isNewestVersion(workspace, m, opts.node) {
			continue
		}
		d.hooks.DeclareAlerts(d, workspace, m)
		if err := d.declareSchedules(workspace, m, opts.paused); err != nil {
			return err
		}
		newest = append(newest, m)
	}
	if err := d.declareTriggers(workspace, newest, opts); err != nil {
		return err
	}
	if opts.node != "" { // a node registers modules one at a time, so the next may remove a cycle
		return nil
	}
	return d.checkTriggerCycles(workspace, modules)
}

// register replaces the registration of a module. Unchanged rows are not rewritten.
func (d *decision) register(workspace string, m ModuleManifest) {
	for _, old := range slices.Collect(d.ModuleWorkflows(workspace, m.Module)) {
		if !slices.ContainsFunc(m.Workflows, func(w WorkflowDefinition) bool { return w.Name == old.Name }) {
			d.Delete(old)
		}
	}
	for _, w := range m.Workflows {
		old := d.Workflow(workspace, m.Module, w.Name)
		row := state.Workflow{Workspace: workspace, Module: m.Module, Name: w.Name, Definition: w.Definition, RegisteredAt: d.now}
		if old != nil && bytes.Equal(old.Definition, w.Definition) {
			row = *old
		}
		row.Options, row.Alerting = w.Options, w.Watch
		if old == nil || !state.Equal(old, &row) { // even with an equal definition, an older version may have omitted other fields
			d.Put(&row)
		}
	}
}

// ArchiveModule removes the registration of a module, if there is one.
type ArchiveModule struct {
	RequestID, Workspace, Module string // RequestID as in RegisterManifests
}

func (r *ArchiveModule) decide(d *decision) (Response, error) {
	req := &RegisterManifests{RequestID: r.RequestID, Workspace: r.Workspace, Modules: []ModuleManifest{{Module: r.Module}}}
	return req.decide(d)
}
