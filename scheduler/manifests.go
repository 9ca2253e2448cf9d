package scheduler

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// RegisterManifests makes known which workflows modules have. What is registered of a module is replaced as a whole: a
// workflow that is not named any more vanishes, a module without any is archived. Other modules are left alone.
type RegisterManifests struct {
	// RequestID is a ULID: a repeat with the same one changes nothing, however late it comes. May be empty.
	RequestID string
	// Workspace is where; "" = that of Session, which may then speak for it as long as it is not lost.
	Workspace, Session string
	Modules            []ModuleManifest
	// PauseSchedules has those that the modules declare paused from the beginning.
	PauseSchedules bool `codec:",omitempty"`
	// Worker is the id of the worker that registers without a session, "" for a person.
	Worker string `codec:",omitempty"`
}

// ModuleManifest is what one module has.
type ModuleManifest struct {
	Module    string
	Workflows []WorkflowDefinition
}

// WorkflowDefinition is one workflow. Definition is the JSON object that the interface shows, and Options are those in it.
type WorkflowDefinition struct {
	Name       string
	Definition []byte
	Options    state.Options
	// Schedule that the code declares, without what it starts; nil for none.
	Schedule *state.Plan `codec:",omitempty"`
	// Trigger that the code declares; nil for none.
	Trigger *state.Source `codec:",omitempty"`
	// Watch is what the code says about trouble; nil for nothing.
	Watch *state.Watched `codec:",omitempty"`
}

func (r *RegisterManifests) session() *string { return &r.Session }

func (r *RegisterManifests) decide(d *decision) (Answer, error) {
	if known, err := d.repeated(r.RequestID); known != "" || err != nil {
		return Answer{WorkspaceID: known}, err
	}
	workspace, node := r.Workspace, r.Worker
	if r.Session != "" {
		s := d.Session(r.Session)
		if s == nil || s.State == state.SessionLost || d.archived(s.Workspace) {
			return Answer{}, refuse(CodeFenced, "session %s was lost: it registers nothing", r.Session)
		}
		workspace, node = s.Workspace, s.Node
	}
	in, err := d.workspace(workspace)
	if err != nil {
		return Answer{}, err
	}
	if err := d.notDeployed(workspace, r.Modules); err != nil {
		return Answer{}, err
	}
	if err := d.registerAll(workspace, r.Modules, registration{node: node, paused: r.PauseSchedules || in.Base != ""}); err != nil {
		return Answer{}, err
	}
	d.noted(r.RequestID, workspace)
	return Answer{WorkspaceID: workspace}, nil
}

// registerAll registers modules, with the schedules, triggers and alerts of the newest versions.
func (d *decision) registerAll(workspace string, modules []ModuleManifest, how registration) error {
	var newest []ModuleManifest
	for _, m := range modules {
		d.register(workspace, m)
		if !d.newest(workspace, m, how.node) {
			continue
		}
		d.declareAlerts(workspace, m)
		if err := d.declare(workspace, m, how.paused); err != nil {
			return err
		}
		newest = append(newest, m)
	}
	if err := d.declareTriggers(workspace, newest, how); err != nil {
		return err
	}
	if how.node != "" { // it registers module by module, so a circle may be gone with the next one
		return nil
	}
	return d.noCircles(workspace, modules)
}

// register replaces what is registered of a module. What stays as it was is not written again.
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
		row.Options, row.Watch = w.Options, w.Watch
		if old == nil || !state.Equal(old, &row) { // the definition may be the same, and an older version may have left out the rest
			d.Put(&row)
		}
	}
}

// ArchiveModule forgets what is registered of a module, if anything is.
type ArchiveModule struct {
	RequestID, Workspace, Module string // RequestID as in RegisterManifests
}

func (r *ArchiveModule) decide(d *decision) (Answer, error) {
	q := &RegisterManifests{RequestID: r.RequestID, Workspace: r.Workspace, Modules: []ModuleManifest{{Module: r.Module}}}
	return q.decide(d)
}
