package state

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func Workspaces(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Workspace, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	read, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	return WorkspacesDoc(read.View, access), nil
}

func WorkspacesDoc(v *state.View, access base.Scope) map[string]apitype.Workspace {
	doc := map[string]apitype.Workspace{}
	for ws := range v.AllWorkspaces(access.Project) {
		if access.Principal.CanAccess(ws.Project, ws.Name) {
			doc[ws.ID] = apitype.Workspace{
				Name:     ws.Name,
				BaseID:   apitype.OrNil(ws.Base),
				State:    ws.State,
				PausedAt: ws.PausedAt,
				PausedBy: ws.PausedBy,
				Bases:    baseNames(v, ws),
			}
		}
	}
	return doc
}

func baseNames(v *state.View, ws *state.Workspace) *[]string {
	if ws.Base == "" {
		return nil
	}
	var names []string
	for ancestor := range v.Lineage(ws.Base) {
		names = append(names, ancestor.Name)
	}
	return &names
}

func CreateWorkspace(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CreateWorkspaceRequest) (*apitype.IDResponse, error) {
	q := &workspaces.CreateWorkspace{RequestID: req.RequestID, Name: req.Name, Base: req.BaseID}
	var err error
	if q.Project, err = s.ProjectOf(r); err != nil {
		return nil, err
	}
	decision, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	if err := s.WaitApplied(r.Context(), w); err != nil {
		return nil, err
	}
	return &apitype.IDResponse{ID: decision.WorkspaceID}, nil
}

func UpdateWorkspace(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.UpdateWorkspaceRequest) error {
	rebase := b.Raw("baseId") != nil // null removes the base
	q := &workspaces.UpdateWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID,
		Name: req.Name, Rebase: rebase, Base: req.BaseID}
	if err := b.Err(); err != nil {
		return err
	}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func PauseWorkspace(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.PauseWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ResumeWorkspace(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.ResumeWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ArchiveWorkspace(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WorkspaceRequest) error {
	q := &workspaces.ArchiveWorkspace{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
