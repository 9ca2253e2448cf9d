package core

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// WorkerPrefix is the prefix of the node ID of a worker.
const WorkerPrefix = state.WorkerPrefix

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

func (r *OpenSession) Decide(d *Decision) (Response, error) {
	if r.Session == "" || r.Node == "" {
		return Response{}, Refuse(CodeBadRequest, "a session requires an ID and a node")
	}
	if r.Session == state.ClientSession {
		return Response{}, Refuse(CodeBadRequest, "the session ID %q is reserved", r.Session)
	}
	if err := errors.Join(CheckTags(r.Provides), CheckTags(r.Accepts)); err != nil {
		return Response{}, Refuse(CodeBadRequest, "invalid session tags: %s", err)
	}
	if s := d.Session(r.Session); s != nil {
		if s.State == state.SessionLost || d.Archived(s.Workspace) {
			return Response{}, Refuse(CodeFenced, "session %s was lost: %s", s.ID, s.Reason)
		}
		return Response{WorkspaceID: s.Workspace}, nil
	}
	for s := range d.SessionsByNode(r.Node) {
		if s.Boot > r.Boot {
			return Response{}, Refuse(CodeFenced, "a newer instance of node %s already has a session", r.NodeName)
		}
	}
	for s := range d.SessionsByNode(r.Node) {
		if r.replaces(s) {
			d.unassignUnreceived(s, r.Previous)
			d.LoseSession(s, "node "+s.NodeName+" was restarted")
		}
	}
	if err := r.CheckVersion(&d.View); err != nil {
		return Response{}, err
	}
	w, err := r.resolveWorkspace(d)
	if err != nil {
		return Response{}, err
	}
	if err := d.Hooks.AdmitWorker(d, r, w.ID); err != nil {
		return Response{}, err
	}
	d.resetEstimatesForFiles(w.ID, r.Targets)
	d.PutOpen(state.Session{
		ID: r.Session, Workspace: w.ID, Node: r.Node, NodeName: r.NodeName, Boot: r.Boot, Slots: r.Slots,
		Targets: r.Targets, OpenedAt: d.Now, Provides: withNodeTag(r.Provides, r.NodeName), Accepts: r.Accepts, Schema: r.Schema, Resources: r.Resources,
		Lease: d.Setting(state.SettingShortLease, ShortLease), NodeSlots: r.NodeSlots,
	})
	return Response{WorkspaceID: w.ID}, nil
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
func (r *OpenSession) resolveWorkspace(d *Decision) (*state.Workspace, error) {
	previous := d.Workspace(r.WorkspaceID)
	if r.NodeSlots > 0 && (previous == nil || !previous.Live()) {
		return nil, Refuse(CodeNotFound, "workspace %s was archived", r.Workspace)
	}
	if previous == nil || previous.Project != r.Project {
		return d.ensureWorkspace(r.Project, r.Workspace)
	}
	if previous.Live() {
		return previous, nil
	}
	if w := d.WorkspaceByName(r.Project, r.Workspace); w != nil {
		return w, nil
	}
	return nil, Refuse(CodeNotFound, "workspace %s was archived: create it again, or restart the node to do so", r.Workspace)
}

// Archived reports whether a workspace is archived.
func (d *Decision) Archived(workspace string) bool {
	w := d.Workspace(workspace)
	return w != nil && !w.Live()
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

func (r *UpdateSession) Decide(d *Decision) (Response, error) {
	old := d.Session(r.Session)
	if old == nil || old.State == state.SessionLost || d.Archived(old.Workspace) {
		return Response{}, Refuse(CodeFenced, "session %s was lost", r.Session)
	}
	s := *old
	d.resetEstimatesForFiles(s.Workspace, r.Targets)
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
	return Response{}, nil
}

// LoseSession marks a session as lost, because its lease has expired at the leader or an operator
// has declared its processes dead. An unknown session is already lost.
type LoseSession struct {
	Session string
	Reason  string
}

func (r *LoseSession) SessionField() *string { return &r.Session }

func (r *LoseSession) Decide(d *Decision) (Response, error) {
	if s := d.Session(r.Session); s != nil {
		d.LoseSession(s, r.Reason)
	}
	return Response{}, nil
}

// LoseSession fences a session from this log entry on. A sweep abandons its executions.
func (d *Decision) LoseSession(old *state.Session, reason string) {
	if old.State == state.SessionLost {
		return
	}
	d.Hooks.RecordWorkerEnd(d, old, reason)
	s := *old
	s.State, s.Reason = state.SessionLost, reason
	s.Failed = old.State == state.SessionOpen
	d.Put(&s)
	d.Put(&state.Sweep{ID: "session " + s.ID, Kind: state.SweepSession, Subject: s.ID, Reason: reason})
	d.Emit(EventSessionLost, s.ID, state.ExecutionID{})
}

// LiveExecution returns the execution if the session may act on its behalf. If it returns both an
// execution and an error, the execution belongs to the session but can no longer change anything.
// If it returns no execution, the session is fenced.
func (d *Decision) LiveExecution(session, execution string) (*state.Execution, error) {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return nil, Refuse(CodeBadRequest, "%q is not a valid execution ID", execution)
	}
	s := d.Session(session)
	if s == nil || s.State == state.SessionLost || d.Archived(s.Workspace) {
		return nil, Refuse(CodeFenced, "session %s was lost: its requests have no effect", session)
	}
	e := d.Execution(id)
	if e == nil || e.Session != session {
		return nil, Refuse(CodeFenced, "execution %s was not assigned to session %s", execution, session)
	}
	if e.Result != nil && !d.Streaming(e) {
		return e, Refuse(CodeFenced, "execution %s already has a result (%s)", execution, e.Result.Type)
	}
	if d.IsBeingCancelled(e) {
		return e, Refuse(CodeCancelled, "execution %s is being cancelled", execution)
	}
	return e, nil
}

// SweepSession abandons the executions of a lost session, then removes its row. An unknown session
// is fenced just like a lost one.
func (d *Decision) SweepSession(s *state.Sweep, limit int) (used int, done bool) {
	for e := range d.Leased(s.Subject) {
		if used == limit {
			return used, false
		}
		d.endLease(e, s.Reason)
		used++
	}
	if session := d.Session(s.Subject); session != nil {
		d.Delete(session)
	}
	if tally := d.Tally(s.Subject); tally != nil {
		d.Delete(tally)
	}
	return used, true
}
