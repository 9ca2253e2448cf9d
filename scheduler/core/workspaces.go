package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// WorkspaceNameUsed reports whether any workspace of the project, archived or not, has the name.
func (d *Decision) WorkspaceNameUsed(project, name string) bool {
	for w := range d.AllWorkspaces(project) {
		if w.Name == name {
			return true
		}
	}
	return false
}

func (d *Decision) NewWorkspace(project, name, base string) (*state.Workspace, error) {
	if !query.ValidWorkspace(name) {
		return nil, InvalidNameError()
	}
	w := &state.Workspace{ID: d.NewID("W", 4, func(id string) bool { return d.Workspace(id) != nil }),
		Project: project, Name: name, Base: base, State: state.WorkspaceActive, CreatedAt: d.Now}
	if err := d.CheckBase(w, base); err != nil {
		return nil, err
	}
	if base != "" {
		w.Creator = d.Creator()
	}
	d.Put(w)
	return w, nil
}

func NameTakenError(name string) *Error {
	return &Error{Code: CodeBadRequest, Message: "the workspace name " + name + " is already taken", Details: map[string]string{"name": "exists"}}
}

func InvalidNameError() *Error {
	return &Error{Code: CodeBadRequest, Message: "a workspace's name must consist of letters, digits, _ and -, in segments separated by slashes",
		Details: map[string]string{"name": "invalid"}}
}

// CheckBase returns an error if w cannot inherit from base.
func (d *Decision) CheckBase(w *state.Workspace, base string) error {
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

// RequireWorkspace returns a workspace that is not archived. An archived workspace is treated as
// nonexistent.
func (d *Decision) RequireWorkspace(id string) (*state.Workspace, error) {
	if w := d.Workspace(id); w != nil && w.Live() {
		return w, nil
	}
	return nil, Refuse(CodeNotFound, "workspace %s does not exist", id)
}

// ChangeWorkspace applies a change to a workspace once per request ID, so that a duplicate, however
// late, does not undo later changes. A change that has no effect is accepted.
func (d *Decision) ChangeWorkspace(
	requestID, id string,
	apply func(*state.Workspace) error,
) (WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(requestID); previous != "" || err != nil {
		return WorkspaceResponse{WorkspaceID: previous}, err
	}
	old, err := d.RequireWorkspace(id)
	if err != nil {
		return WorkspaceResponse{}, err
	}
	w := *old
	if err := apply(&w); err != nil {
		return WorkspaceResponse{}, err
	}
	d.Put(&w)
	d.StoreResponse(requestID, w.ID)
	return WorkspaceResponse{WorkspaceID: w.ID}, nil
}
