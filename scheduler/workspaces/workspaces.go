package workspaces

import (
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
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

func (r *CreateWorkspace) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if id, err := d.PreviousResponse(r.RequestID); id != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: id}, err
	}
	if w := d.WorkspaceByName(r.Project, r.Name); w != nil {
		if !r.Ensure {
			return core.WorkspaceResponse{}, core.NameTakenError(r.Name)
		}
		return core.WorkspaceResponse{WorkspaceID: w.ID}, nil
	}
	if r.Seed && d.WorkspaceNameUsed(r.Project, r.Name) {
		return core.WorkspaceResponse{}, nil
	}
	w, err := d.NewWorkspace(r.Project, r.Name, r.Base)
	if err != nil {
		return core.WorkspaceResponse{}, err
	}
	d.StoreResponse(r.RequestID, w.ID)
	return core.WorkspaceResponse{WorkspaceID: w.ID}, nil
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

func (r *UpdateWorkspace) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return d.ChangeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		if r.Name != "" {
			if !query.ValidWorkspace(r.Name) {
				return core.InvalidNameError()
			}
			if other := d.WorkspaceByName(w.Project, r.Name); other != nil && other.ID != w.ID {
				return core.NameTakenError(r.Name)
			}
			w.Name = r.Name
			pools.ExtendLaunchTokens(d, w)
		}
		if r.Rebase {
			if err := d.CheckBase(w, r.Base); err != nil {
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

func (r *PauseWorkspace) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return d.ChangeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		if w.State != state.WorkspacePaused {
			w.State, w.PausedAt, w.PausedBy = state.WorkspacePaused, d.Now, d.Author()
		}
		return nil
	})
}

// ResumeWorkspace resumes a paused workspace.
type ResumeWorkspace struct {
	RequestID, Workspace string // as in UpdateWorkspace
}

func (r *ResumeWorkspace) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return d.ChangeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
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

func (r *ArchiveWorkspace) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return d.ChangeWorkspace(r.RequestID, r.Workspace, func(w *state.Workspace) error {
		if err := checkMayArchive(d, w); err != nil {
			return err
		}
		for other := range d.WorkspacesByBase(w.ID) {
			return &core.Error{Code: core.CodeBadRequest, Message: "workspace " + other.Name + " is based on this one",
				Hint: "archive it first, or change its base", Details: map[string]string{"workspaceId": "has_dependencies"}}
		}
		w.State = state.WorkspaceArchived
		d.Put(&state.Sweep{ID: "workspace " + w.ID, Kind: state.SweepWorkspace, Subject: w.ID,
			Reason: "workspace " + w.Name + " was archived"})
		return nil
	})
}

// checkMayArchive requires RoleOperate, except from the creator of a preview.
func checkMayArchive(d *core.Decision, w *state.Workspace) error {
	isOwnPreview := w.Base != "" && w.Creator != "" && w.Creator == d.Creator()
	if isOwnPreview || d.Requester == nil || d.Requester.Allows(core.RoleOperate) {
		return nil
	}
	return &core.Error{
		Code: core.CodeForbidden,
		Message: "archiving workspace " + w.Name + " requires the operate role, but " + d.Requester.String() +
			" has the role " + d.Requester.Role,
		Hint: "without that role, only the creator of a workspace with a base can archive it",
	}
}

// SweepWorkspace cleans up an archived workspace. It marks its sessions as lost, so that their
// processes are terminated; deletes its manifests, alerts, secrets, limits, schedules and
// deployments; then abandons unfinished executions that were assigned to a session and cancels the
// rest. Nothing is added in the meantime, because no requests are accepted for an archived
// workspace.
func SweepWorkspace(d *core.Decision, s *state.Sweep, limit int) (used int, done bool) {
	for session := range d.SessionsByWorkspace(s.Subject) {
		if session.State == state.SessionLost {
			continue
		}
		if used == limit {
			return used, false
		}
		d.LoseSession(session, s.Reason)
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
		alerts.RemoveAlert(d, a)
		used++
	}
	n, done := pools.DeletePools(d, s.Subject, limit-used)
	if used += n; !done {
		return used, false
	}
	for _, rows := range []iter.Seq[state.Row]{anyRows(d.Secrets(s.Subject)), anyRows(d.Limits(s.Subject)), anyRows(d.Schedules(s.Subject)), anyRows(d.Releases(s.Subject)),
		anyRows(d.Webhooks(s.Subject)), anyRows(d.Triggers(s.Subject)), anyRows(d.AllTriggerEvents(s.Subject)),
		anyRows(d.TargetHistories(s.Subject)), anyRows(d.Deployments(s.Subject)), anyRows(d.OldVersions(s.Subject)), anyRows(d.CodeMoves(s.Subject)), anyRows(d.Gates(s.Subject)), anyRows(d.Events(s.Subject)), anyRows(d.VariableVersions(s.Subject)),
		anyRows(d.EnvVersions(s.Subject)), anyRows(d.WorkspacePoolUsage(s.Subject)), anyRows(d.OnceGapSettings(s.Subject)), anyRows(d.OnceReleases(s.Subject))} {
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
		if e.Session != "" && !d.IsBeingCancelled(e) {
			result = &state.Result{Type: state.ResultAbandoned, Reason: s.Reason}
		}
		d.Finish(e, result)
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
