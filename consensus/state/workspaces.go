package state

import (
	"iter"
	"strings"
)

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
	// Creator identifies the client that has created it with a base, and may therefore archive it.
	Creator string `codec:"cr,omitempty"`
	// PausedAt is the log time of the pause, or 0 if the workspace is not paused or the pause
	// predates this field. PausedBy is the user who paused it.
	PausedAt int64  `codec:"pa,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
	// ForgottenRuns counts its deleted runs that no pack lists. None was created after ForgottenUntil.
	ForgottenRuns  int   `codec:"fr,omitempty"`
	ForgottenUntil int64 `codec:"fu,omitempty"`
	// UnusedSince is when it was found to be archived, with no row that refers to it, or 0.
	UnusedSince int64 `codec:"un,omitempty"`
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

// WorkspaceHasRuns reports whether a workspace has a run in the tables or in a pack.
func (v *View) WorkspaceHasRuns(id string) bool {
	for p := range v.PacksByWorkspace(id) {
		if p.Runs != "" {
			return true
		}
	}
	return firstRow[*Run](v, TableRuns, "created", join(id)) != nil
}

// WorkspaceLeftovers walks the rows of an archived workspace that outlast its runs.
func (v *View) WorkspaceLeftovers(id string) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, rows := range []iter.Seq[Row]{walk[Row](v, TablePacks, "last", join(id), ""), walk[Row](v, TableCachedValues, "id", join(id), "")} {
			for row := range rows {
				if !yield(row) {
					return
				}
			}
		}
		for _, counter := range []Row{&EventCounters{Workspace: id}, &VariableCount{Workspace: id}} {
			if row := getRow[Row](v, counter.table(), "id", counter.key()); row != nil && !yield(row) {
				return
			}
		}
		for s := range v.SettingsWithPrefix("") {
			if parts := strings.Fields(s.Name); len(parts) > 1 && parts[1] == id && !yield(s) { // see ScopedName
				return
			}
		}
	}
}
