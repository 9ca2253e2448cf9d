package scheduler

import (
	"iter"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CreateWorkspace creates a workspace in a project.
type CreateWorkspace struct {
	// RequestID is an optional ULID. A duplicate request with the same ID returns the same
	// workspace.
	RequestID     string
	Project, Name string
	// Base is the ID of the workspace to inherit from, or "" for none.
	Base string
	// Ensure returns an existing workspace with the same name instead of refusing.
	Ensure bool
	// Seed skips creation if a workspace with the name was archived, so that a node's automatic
	// setup does not recreate it.
	Seed bool
}

// workspaceNamePattern matches one or more segments separated by slashes.
var workspaceNamePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)*$`)

// ValidWorkspace reports whether name is a valid workspace name.
func ValidWorkspace(name string) bool {
	return len(name) <= 200 && workspaceNamePattern.MatchString(name)
}

func (r *CreateWorkspace) decide(d *decision) (Response, error) {
	if id, err := d.previousResponse(r.RequestID); id != "" || err != nil {
		return Response{WorkspaceID: id}, err
	}
	if w := d.WorkspaceByName(r.Project, r.Name); w != nil {
		if !r.Ensure {
			return Response{}, nameTakenError(r.Name)
		}
		return Response{WorkspaceID: w.ID}, nil
	}
	if r.Seed && d.workspaceNameUsed(r.Project, r.Name) {
		return Response{}, nil
	}
	w, err := d.newWorkspace(r.Project, r.Name, r.Base)
	if err != nil {
		return Response{}, err
	}
	d.storeResponse(r.RequestID, w.ID)
	return Response{WorkspaceID: w.ID}, nil
}

// workspaceNameUsed reports whether any workspace of the project, archived or not, has the name.
func (d *decision) workspaceNameUsed(project, name string) bool {
	for w := range d.AllWorkspaces(project) {
		if w.Name == name {
			return true
		}
	}
	return false
}

func (d *decision) ensureWorkspace(project, name string) (*state.Workspace, error) {
	if w := d.WorkspaceByName(project, name); w != nil {
		return w, nil
	}
	return d.newWorkspace(project, name, "")
}

func (d *decision) newWorkspace(project, name, base string) (*state.Workspace, error) {
	if !ValidWorkspace(name) {
		return nil, invalidNameError()
	}
	w := &state.Workspace{ID: d.newID("W", 4, func(id string) bool { return d.Workspace(id) != nil }),
		Project: project, Name: name, Base: base, State: state.WorkspaceActive, CreatedAt: d.now}
	if err := d.checkBase(w, base); err != nil {
		return nil, err
	}
	d.Put(w)
	return w, nil
}

func nameTakenError(name string) *Error {
	return &Error{Code: CodeBadRequest, Message: "the workspace name " + name + " is already taken", Details: map[string]string{"name": "exists"}}
}

func invalidNameError() *Error {
	return &Error{Code: CodeBadRequest, Message: "a workspace's name must consist of letters, digits, _ and -, in segments separated by slashes",
		Details: map[string]string{"name": "invalid"}}
}

// checkBase returns an error if w cannot inherit from base.
func (d *decision) checkBase(w *state.Workspace, base string) error {
	if base == "" {
		return nil
	}
	b := d.Workspace(base)
	message := ""
	switch {
	case b == nil || b.Project != w.Project || !b.Live():
		message = "the base workspace does not exist"
	case d.Inherits(base, w.ID):
		message = "the base workspace inherits from this one: a workspace cannot inherit from itself"
	default:
		return nil
	}
	return &Error{Code: CodeBadRequest, Message: message, Details: map[string]string{"baseId": "invalid"}}
}

// workspace returns a workspace that is not archived. An archived workspace is treated as
// nonexistent.
func (d *decision) workspace(id string) (*state.Workspace, error) {
	if w := d.Workspace(id); w != nil && w.Live() {
		return w, nil
	}
	return nil, refuse(CodeNotFound, "workspace %s does not exist", id)
}

// Visible returns an execution as seen from a workspace, or nil if it is unknown or belongs to
// another project.
func Visible(v *state.View, workspace, execution string) *state.Execution {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return nil
	}
	e := v.Execution(id)
	if e == nil || e.Workspace != workspace && v.Project(e.Workspace) != v.Project(workspace) {
		return nil
	}
	return e
}

// previousResponse returns the stored response to a request whose ID is optional, or "" if the
// request is new.
func (d *decision) previousResponse(requestID string) (resp string, err error) {
	if requestID == "" {
		return "", nil
	}
	return d.recordedResponse(requestID)
}

// storeResponse stores the response to a request whose ID is optional.
func (d *decision) storeResponse(requestID, resp string) {
	if requestID != "" {
		d.recordResponse(requestID, resp)
	}
}

// changeWorkspace applies a change to a workspace once per request ID, so that a duplicate, however
// late, does not undo later changes. A change that has no effect is accepted.
func (d *decision) changeWorkspace(requestID, id string, apply func(*state.Workspace) error) (Response, error) {
	if previous, err := d.previousResponse(requestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	old, err := d.workspace(id)
	if err != nil {
		return Response{}, err
	}
	w := *old
	if err := apply(&w); err != nil {
		return Response{}, err
	}
	d.Put(&w)
	d.storeResponse(requestID, w.ID)
	return Response{WorkspaceID: w.ID}, nil
}

// UpdateWorkspace changes a workspace's name or base.
type UpdateWorkspace struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID string
	Workspace string
	Name      string // "" leaves it unchanged
	// Rebase sets the base to Base, which is "" for none. Otherwise the base is unchanged.
	Rebase bool
	Base   string
}

func (r *UpdateWorkspace) decide(d *decision) (Response, error) {
	return d.changeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		if r.Name != "" {
			if !ValidWorkspace(r.Name) {
				return invalidNameError()
			}
			if other := d.WorkspaceByName(w.Project, r.Name); other != nil && other.ID != w.ID {
				return nameTakenError(r.Name)
			}
			w.Name = r.Name
			d.extendLaunchTokens(w)
		}
		if r.Rebase {
			if err := d.checkBase(w, r.Base); err != nil {
				return err
			}
			w.Base = r.Base
		}
		return nil
	})
}

// PauseWorkspace stops the placement of executions in a workspace. Running executions continue and
// may make calls, and timers keep running.
type PauseWorkspace struct {
	RequestID, Workspace string // as in UpdateWorkspace
}

func (r *PauseWorkspace) decide(d *decision) (Response, error) {
	return d.changeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		if w.State != state.WorkspacePaused {
			w.State, w.PausedAt, w.PausedBy = state.WorkspacePaused, d.now, d.author()
		}
		return nil
	})
}

// ResumeWorkspace resumes a paused workspace.
type ResumeWorkspace struct {
	RequestID, Workspace string // as in UpdateWorkspace
}

func (r *ResumeWorkspace) decide(d *decision) (Response, error) {
	return d.changeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		w.State, w.PausedAt, w.PausedBy = state.WorkspaceActive, 0, ""
		return nil
	})
}

// ArchiveWorkspace archives a workspace permanently. From this log entry on, its sessions are lost
// and no requests are accepted for it. A sweep abandons its running executions and cancels the
// waiting ones.
type ArchiveWorkspace struct {
	RequestID, Workspace string // as in UpdateWorkspace
}

func (r *ArchiveWorkspace) decide(d *decision) (Response, error) {
	return d.changeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		for other := range d.WorkspacesByBase(w.ID) {
			return &Error{Code: CodeBadRequest, Message: "workspace " + other.Name + " is based on this one",
				Hint: "archive it first, or change its base", Details: map[string]string{"workspaceId": "has_dependencies"}}
		}
		w.State = state.WorkspaceArchived
		d.Put(&state.Sweep{ID: "workspace " + w.ID, Kind: state.SweepWorkspace, Subject: w.ID,
			Reason: "workspace " + w.Name + " was archived"})
		return nil
	})
}

// sweepWorkspace cleans up an archived workspace. It marks its sessions as lost, so that their
// processes are terminated; deletes its manifests, alerts, secrets, limits, schedules and
// deployments; then abandons unfinished executions that were assigned to a session and cancels the
// rest. Nothing is added in the meantime, because no requests are accepted for an archived
// workspace.
func (d *decision) sweepWorkspace(s *state.Sweep, limit int) (used int, done bool) {
	for session := range d.SessionsByWorkspace(s.Subject) {
		if session.State == state.SessionLost {
			continue
		}
		if used == limit {
			return used, false
		}
		d.loseSession(session, s.Reason)
		used++
	}
	for w := range d.Workflows(s.Subject) {
		if used == limit {
			return used, false
		}
		d.Delete(w)
		used++
	}
	for _, a := range slices.Collect(d.Alerts()) {
		if a.Workspace != s.Subject {
			continue
		}
		if used == limit {
			return used, false
		}
		d.removeAlert(a)
		used++
	}
	n, done := d.deletePools(s.Subject, limit-used)
	if used += n; !done {
		return used, false
	}
	for _, rows := range []iter.Seq[state.Row]{anyRows(d.Secrets(s.Subject)), anyRows(d.Limits(s.Subject)), anyRows(d.Schedules(s.Subject)), anyRows(d.Releases(s.Subject)),
		anyRows(d.Webhooks(s.Subject)), anyRows(d.Triggers(s.Subject)), anyRows(d.AllTriggerEvents(s.Subject)),
		anyRows(d.TargetHistories(s.Subject)), anyRows(d.Deployments(s.Subject)), anyRows(d.OldVersions(s.Subject)), anyRows(d.Gates(s.Subject)), anyRows(d.Events(s.Subject)), anyRows(d.VariableVersions(s.Subject)),
		anyRows(d.EnvVersions(s.Subject)), anyRows(d.WorkspacePoolUsage(s.Subject))} {
		for row := range rows {
			if used == limit {
				return used, false
			}
			d.Delete(row)
			used++
		}
	}
	for e := range d.Unfinished(s.Subject) {
		if used == limit {
			return used, false
		}
		result := &state.Result{Type: state.ResultCancelled, Reason: s.Reason}
		if e.Session != "" && !d.isBeingCancelled(e) {
			result = &state.Result{Type: state.ResultAbandoned, Reason: s.Reason}
		}
		d.finish(e, result)
		used++
	}
	return used, true
}

// anyRows converts a sequence of one table's rows to a sequence of state.Row, so that several
// tables fit in one list.
func anyRows[T state.Row](rows iter.Seq[T]) iter.Seq[state.Row] {
	return func(yield func(state.Row) bool) {
		for row := range rows {
			if !yield(row) {
				return
			}
		}
	}
}
