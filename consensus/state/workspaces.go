package state

import "iter"

// WorkspaceState is the state of a workspace. It is one of the strings below, which must never
// change.
type WorkspaceState = string

const (
	// WorkspaceActive means that queued executions are assigned to agents.
	WorkspaceActive WorkspaceState = "active"
	// WorkspacePaused means that nothing new is assigned, while running executions continue.
	WorkspacePaused WorkspaceState = "paused"
	// WorkspaceArchived means that the workspace is permanently closed to new work. Its history can
	// still be read, and its name can be reused.
	WorkspaceArchived WorkspaceState = "archived"
)

// Workspace is a named container for runs. Its ID is fixed, but its name may change.
type Workspace struct {
	rowCommon
	ID      string `codec:"id"`
	Project string `codec:"p"`
	// Name is unique among the workspaces of the project that are not archived.
	Name string `codec:"n"`
	// Base is the ID of the workspace that it inherits from, or "" for none. Bases never form a
	// cycle and are never archived.
	Base      string         `codec:"b,omitempty"`
	State     WorkspaceState `codec:"s"`
	CreatedAt int64          `codec:"c"`
	// PausedAt is the log time of the pause, or 0 if the workspace is not paused or the pause
	// predates this field. PausedBy is the user who paused it.
	PausedAt int64  `codec:"pa,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
}

func (*Workspace) table() Table  { return TableWorkspaces }
func (w *Workspace) key() string { return w.ID }

// Live reports whether the workspace is not archived.
func (w *Workspace) Live() bool { return w.State != WorkspaceArchived }

// Workspace returns the workspace with the given ID, archived or not, or nil if there is none.
func (v *View) Workspace(id string) *Workspace {
	return getRow[*Workspace](v, TableWorkspaces, "id", id)
}

// WorkspaceByName returns the workspace of a project that currently has the name, or nil if there
// is none. It ignores archived workspaces.
func (v *View) WorkspaceByName(project, name string) *Workspace {
	return firstRow[*Workspace](v, TableWorkspaces, "name", join(project, name))
}

// Workspaces walks a project's workspaces that are not archived, by name.
func (v *View) Workspaces(project string) iter.Seq[*Workspace] {
	return walk[*Workspace](v, TableWorkspaces, "name", join(project), "")
}

// AllWorkspaces walks a project's workspaces by ID, including archived ones.
func (v *View) AllWorkspaces(project string) iter.Seq[*Workspace] {
	return walk[*Workspace](v, TableWorkspaces, "project", join(project), "")
}

// WorkspacesByBase walks the workspaces that are not archived and whose base is the given one.
func (v *View) WorkspacesByBase(id string) iter.Seq[*Workspace] {
	return walk[*Workspace](v, TableWorkspaces, "base", join(id), "")
}

// Project returns the project of a workspace, or "" if the workspace is unknown.
func (v *View) Project(workspace string) string {
	if w := v.Workspace(workspace); w != nil {
		return w.Project
	}
	return ""
}

// Lineage walks a workspace and then the workspaces that it inherits from, nearest first.
func (v *View) Lineage(id string) iter.Seq[*Workspace] {
	return func(yield func(*Workspace) bool) {
		for w := v.Workspace(id); w != nil; w = v.Workspace(w.Base) {
			if !yield(w) || w.Base == "" {
				return
			}
		}
	}
}

// Inherits reports whether the workspace id equals ancestor or is based on it, directly or
// indirectly.
func (v *View) Inherits(id, ancestor string) bool {
	for w := range v.Lineage(id) {
		if w.ID == ancestor {
			return true
		}
	}
	return false
}

// WorkspacesOfAllProjects walks the workspaces of the mesh, including archived ones.
func (v *View) WorkspacesOfAllProjects() iter.Seq[*Workspace] {
	return walk[*Workspace](v, TableWorkspaces, "id", "", "")
}
