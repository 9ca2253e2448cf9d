package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func (s *Server) workspaces(w http.ResponseWriter, r *http.Request) (map[string]apitype.Workspace, error) {
	access, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	read, err := s.read(w, r)
	if err != nil {
		return nil, err
	}
	return workspacesDoc(read.View, access), nil
}

func workspacesDoc(v *state.View, access scope) map[string]apitype.Workspace {
	doc := map[string]apitype.Workspace{}
	for ws := range v.AllWorkspaces(access.project) {
		if access.principal.CanAccess(ws.Project, ws.Name) {
			doc[ws.ID] = apitype.Workspace{Name: ws.Name, BaseID: apitype.OrNil(ws.Base), State: ws.State, PausedAt: ws.PausedAt, PausedBy: ws.PausedBy}
		}
	}
	return doc
}

func (s *Server) createWorkspace(w http.ResponseWriter, r *http.Request, req *apitype.CreateWorkspaceRequest) (*apitype.IDResponse, error) {
	q := &workspaces.CreateWorkspace{RequestID: req.RequestID, Name: req.Name, Base: req.BaseID}
	var err error
	if q.Project, err = s.project(r); err != nil {
		return nil, err
	}
	decision, err := s.decideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	if err := s.waitApplied(r.Context(), w); err != nil {
		return nil, err
	}
	return &apitype.IDResponse{ID: decision.WorkspaceID}, nil
}

func (s *Server) updateWorkspace(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.UpdateWorkspaceRequest) error {
	rebase := b.Raw("baseId") != nil // null removes the base
	q := &workspaces.UpdateWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID,
		Name: req.Name, Rebase: rebase, Base: req.BaseID}
	if err := b.Err(); err != nil {
		return err
	}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) pauseWorkspace(w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.PauseWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) resumeWorkspace(w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.ResumeWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func (s *Server) archiveWorkspace(w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.ArchiveWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// changeWorkspace submits a workspace change and waits until the local replica has applied it.
func (s *Server) changeWorkspace(w http.ResponseWriter, r *http.Request, workspace string, q core.Request, id *string) error {
	if _, err := s.decideInWorkspace(w, r, workspace, q, id); err != nil {
		return err
	}
	return s.waitApplied(r.Context(), w)
}

// decideInWorkspace is like decideOnce, but first checks that the client has access to the
// workspace.
func (s *Server) decideInWorkspace(w http.ResponseWriter, r *http.Request, workspace string, q core.Request, id *string) (core.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return core.Response{}, err
	}
	return s.decideOnce(w, r, q, id)
}

// waitApplied waits until the local replica has applied the decision just made, so that stale reads
// see it too.
func (s *Server) waitApplied(ctx context.Context, w http.ResponseWriter) error {
	want, _ := strconv.ParseUint(w.Header().Get("Coflux-Index"), 10, 64)
	read, err := s.State.Read(ctx, true)
	if err != nil || read.View.Index() >= want {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if _, err = s.State.Read(ctx, false); isBehind(err) {
		return nil // this node is behind on earlier entries too, so its reads are forwarded
	}
	return err
}
