package auth

import (
	"regexp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// secretNamePattern matches valid environment variable names.
var secretNamePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,99}$`)

// ValidSecret reports whether name is a valid secret name.
func ValidSecret(name string) bool { return secretNamePattern.MatchString(name) }

// SetSecret sets or replaces the value of a workspace's secret.
type SetSecret struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID       string
	Workspace, Name string
	// Sealed is the value, encrypted by the node that received the request.
	Sealed []byte
	By     string // the caller's name, "" if it has none
}

func (r *SetSecret) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return changeSecret(d, r.RequestID, r.Workspace, r.Name, func() error {
		d.Put(&state.Secret{Workspace: r.Workspace, Name: r.Name, Sealed: r.Sealed, SetAt: d.Now, SetBy: r.By})
		return nil
	})
}

// DeleteSecret deletes a secret that was set in the workspace itself.
type DeleteSecret struct {
	RequestID, Workspace, Name string // as in SetSecret
}

func (r *DeleteSecret) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return changeSecret(d, r.RequestID, r.Workspace, r.Name, func() error {
		s := d.Secret(r.Workspace, r.Name)
		if s != nil {
			d.Delete(s)
			return nil
		}
		err := core.Refuse(core.CodeNotFound, "the workspace has no secret %s", r.Name)
		if s := d.InheritedSecret(r.Workspace, r.Name); s != nil {
			err.Hint = "the secret is inherited from workspace " + d.Workspace(s.Workspace).Name
		}
		return err
	})
}

// changeSecret applies a change once per request ID, so that a duplicate does not undo later
// changes.
func changeSecret(
	d *core.Decision,
	requestID, workspace, name string,
	apply func() error,
) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(requestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if !ValidSecret(name) {
		return core.WorkspaceResponse{}, core.Refuse(core.CodeBadRequest,
			"a secret's name must consist of letters, digits and _, and must not start with a digit")
	}
	if err := apply(); err != nil {
		return core.WorkspaceResponse{}, err
	}
	d.StoreResponse(requestID, workspace)
	return core.WorkspaceResponse{WorkspaceID: workspace}, nil
}
