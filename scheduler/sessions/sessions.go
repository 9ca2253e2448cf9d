package sessions

import (
	"errors"
	"maps"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// OpenSession registers an agent. It is idempotent.
//
// It also asserts (node/RULES.md 6) that the agent's node holds its data directory and has
// killed any processes left by an earlier boot, so earlier sessions of the node are lost
// immediately.
//
// An agent never sends the ID of a session that it knows to be lost. Once the session's row has
// been swept, the ID would count as new and displace a session of the same boot of the node.
type OpenSession struct {
	// Session is the ID, chosen by the agent. It is fresh and unguessable at each start and after
	// each loss.
	Session string
	Project string
	// Workspace is the name of the workspace to serve. It is created if it does not exist.
	Workspace string
	// WorkspaceID is the workspace that an earlier session of this boot of the node served, or ""
	// for the first session. It is served again even if it was renamed. If it was archived, a
	// workspace named Workspace is served if it exists, but is not created.
	WorkspaceID    string
	Node, NodeName string
	// Boot identifies the boot of the node. Later boots compare greater.
	Boot    string
	Slots   int
	Targets []state.DeclaredTarget
	// Provides and Accepts are the agent's tags. It also provides node:NAME, unless Provides has a
	// node tag (see NodeTag).
	Provides, Accepts state.Tags
	// Resources are the resources available to executions.
	Resources state.Amounts `codec:",omitempty"`
	// Schema is the highest schema number whose frames the agent supports.
	Schema int
	// Previous is the session that the node had when it crashed, if its executions are known.
	Previous *PreviousSession `codec:",omitempty"`
	// NodeSlots is as in state.Session. If it is set, the session serves WorkspaceID or nothing.
	NodeSlots int `codec:",omitempty"`
}

func (r *OpenSession) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if r.Session == "" || r.Node == "" {
		return core.WorkspaceResponse{}, core.Refuse(core.CodeBadRequest, "a session requires an ID and a node")
	}
	if r.Session == state.ClientSession {
		return core.WorkspaceResponse{}, core.Refuse(core.CodeBadRequest, "the session ID %q is reserved", r.Session)
	}
	if err := errors.Join(query.CheckTags(r.Provides), query.CheckTags(r.Accepts)); err != nil {
		return core.WorkspaceResponse{}, core.Refuse(core.CodeBadRequest, "invalid session tags: %s", err)
	}
	if s := d.Session(r.Session); s != nil {
		if s.State == state.SessionLost || d.Archived(s.Workspace) {
			return core.WorkspaceResponse{}, core.Refuse(core.CodeFenced, "session %s was lost: %s", s.ID, s.Reason)
		}
		return core.WorkspaceResponse{WorkspaceID: s.Workspace}, nil
	}
	for s := range d.SessionsByNode(r.Node) {
		if s.Boot > r.Boot {
			return core.WorkspaceResponse{}, core.Refuse(core.CodeFenced,
				"a newer instance of node %s already has a session", r.NodeName)
		}
	}
	for s := range d.SessionsByNode(r.Node) {
		if r.replaces(s) {
			unassignUnreceived(d, s, r.Previous)
			d.LoseSession(s, "node "+s.NodeName+" was restarted")
		}
	}
	if err := r.CheckVersion(&d.View); err != nil {
		return core.WorkspaceResponse{}, err
	}
	w, err := r.resolveWorkspace(d)
	if err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := d.Hooks.AdmitWorker(d, r.Node, w.ID); err != nil {
		return core.WorkspaceResponse{}, err
	}
	resetEstimatesForFiles(d, w.ID, r.Targets)
	d.PutOpen(state.Session{
		ID: r.Session, Workspace: w.ID, Node: r.Node, NodeName: r.NodeName, Boot: r.Boot, Slots: r.Slots,
		Targets: r.Targets, OpenedAt: d.Now, Provides: withNodeTag(r.Provides, r.NodeName), Accepts: r.Accepts, Schema: r.Schema, Resources: r.Resources,
		Lease: d.Setting(state.SettingShortLease, query.ShortLease), NodeSlots: r.NodeSlots,
	})
	return core.WorkspaceResponse{WorkspaceID: w.ID}, nil
}

// replaces reports whether the new session ends an earlier one of its node. A secondary session leaves
// that of the first workspace to its successor, which knows what it has received.
func (r *OpenSession) replaces(s *state.Session) bool {
	switch {
	case !s.IsSecondary():
		return r.NodeSlots == 0
	case s.Boot != r.Boot:
		return true
	}
	return r.NodeSlots > 0 && s.Workspace == r.WorkspaceID
}

// resolveWorkspace returns the workspace that the session serves.
func (r *OpenSession) resolveWorkspace(d *core.Decision) (*state.Workspace, error) {
	previous := d.Workspace(r.WorkspaceID)
	if r.NodeSlots > 0 && (previous == nil || !previous.Live()) {
		return nil, core.Refuse(core.CodeNotFound, "workspace %s was archived", r.Workspace)
	}
	if previous == nil || previous.Project != r.Project {
		return ensureWorkspace(d, r.Project, r.Workspace)
	}
	if previous.Live() {
		return previous, nil
	}
	if w := d.WorkspaceByName(r.Project, r.Workspace); w != nil {
		return w, nil
	}
	return nil, core.Refuse(core.CodeNotFound, "workspace %s was archived: create it again, or restart the node to do so", r.Workspace)
}

// UpdateSession updates an agent's targets after a reload, or marks it as draining.
type UpdateSession struct {
	Session  string
	Targets  []state.DeclaredTarget
	Draining bool
	// TimeLeft is the time until the session's deadline, in milliseconds, or 0 if it has none. It is
	// relative because clocks differ.
	TimeLeft int64             `codec:",omitempty"`
	Report   *state.CodeReport `codec:",omitempty"`
	FullDisk *state.FullDisk   `codec:",omitempty"`
}

func (r *UpdateSession) SessionField() *string { return &r.Session }

func (r *UpdateSession) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Session(r.Session)
	if old == nil || old.State == state.SessionLost || d.Archived(old.Workspace) {
		return core.NoResponse{}, core.Refuse(core.CodeFenced, "session %s was lost", r.Session)
	}
	s := *old
	resetEstimatesForFiles(d, s.Workspace, r.Targets)
	s.Targets, s.Report = r.Targets, r.Report
	if deadline := d.Now + r.TimeLeft; r.TimeLeft > 0 && (s.Deadline == 0 || deadline < s.Deadline) { // a delayed request overstates it
		s.Deadline = deadline
	}
	if s.FullDisk = r.FullDisk; r.Draining {
		s.State, s.Drained = state.SessionDraining, false
		d.Put(&s)
	} else {
		d.PutOpen(s)
	}
	return core.NoResponse{}, nil
}

// LoseSession marks a session as lost, because its lease has expired at the leader or an operator
// has declared its processes dead. An unknown session is already lost.
type LoseSession struct {
	Session string
	Reason  string
}

func (r *LoseSession) SessionField() *string { return &r.Session }

func (r *LoseSession) Decide(d *core.Decision) (core.NoResponse, error) {
	if s := d.Session(r.Session); s != nil {
		d.LoseSession(s, r.Reason)
	}
	return core.NoResponse{}, nil
}

// resetEstimatesForFiles discards the estimates of the targets for which a session is about to
// declare new local files. Files that some session already declares are not new, so nodes with
// different files do not keep resetting each other's estimates.
func resetEstimatesForFiles(d *core.Decision, workspace string, targets []state.DeclaredTarget) {
	for _, t := range targets {
		row := d.TargetHistory(workspace, t.Module, t.Name)
		if len(row.Peaks) == 0 || t.Code != "" || t.Files == "" || core.EstimatedForVersion(row, t.Files) || d.CodeForModule(workspace, t.Module) != "" {
			continue
		}
		known := false
		for s := range d.SessionsByWorkspace(workspace) {
			known = known || s.FilesDigest(t.Class(workspace)) == t.Files
		}
		if !known {
			d.ResetEstimate(row, t.Files)
		}
	}
}

// withNodeTag adds the node tag to the tags that a session provides.
func withNodeTag(provides state.Tags, name string) state.Tags {
	if _, exists := provides["node"]; exists || name == "" {
		return provides
	}
	merged := state.Tags{"node": {query.NodeTag(name)}}
	maps.Copy(merged, provides)
	return merged
}

func ensureWorkspace(d *core.Decision, project, name string) (*state.Workspace, error) {
	if w := d.WorkspaceByName(project, name); w != nil {
		return w, nil
	}
	return d.NewWorkspace(project, name, "")
}
