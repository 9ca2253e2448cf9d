package scheduler

import (
	"regexp"

	"github.com/coflux-mesh/coflux/consensus/state"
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

func (r *SetSecret) decide(d *decision) (Response, error) {
	return d.changeSecret(r.RequestID, r.Workspace, r.Name, func() error {
		d.Put(&state.Secret{Workspace: r.Workspace, Name: r.Name, Sealed: r.Sealed, SetAt: d.now, SetBy: r.By})
		return nil
	})
}

// DeleteSecret deletes a secret that was set in the workspace itself.
type DeleteSecret struct {
	RequestID, Workspace, Name string // as in SetSecret
}

func (r *DeleteSecret) decide(d *decision) (Response, error) {
	return d.changeSecret(r.RequestID, r.Workspace, r.Name, func() error {
		s := d.Secret(r.Workspace, r.Name)
		if s != nil {
			d.Delete(s)
			return nil
		}
		err := refuse(CodeNotFound, "the workspace has no secret %s", r.Name)
		if s := d.InheritedSecret(r.Workspace, r.Name); s != nil {
			err.Hint = "the secret is inherited from workspace " + d.Workspace(s.Workspace).Name
		}
		return err
	})
}

// changeSecret applies a change once per request ID, so that a duplicate does not undo later
// changes.
func (d *decision) changeSecret(requestID, workspace, name string, apply func() error) (Response, error) {
	if previous, err := d.previousResponse(requestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	if _, err := d.workspace(workspace); err != nil {
		return Response{}, err
	}
	if !ValidSecret(name) {
		return Response{}, refuse(CodeBadRequest, "a secret's name must consist of letters, digits and _, and must not start with a digit")
	}
	if err := apply(); err != nil {
		return Response{}, err
	}
	d.storeResponse(requestID, workspace)
	return Response{WorkspaceID: workspace}, nil
}
