package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

func (s *Server) workspaces(w http.ResponseWriter, r *http.Request) error {
	sees, err := s.scope(r)
	if err != nil {
		return err
	}
	reading, err := s.read(w, r)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, workspacesDoc(reading.View, sees))
	return nil
}

func workspacesDoc(v *state.View, sees scope) map[string]apitype.Workspace {
	doc := map[string]apitype.Workspace{}
	for ws := range v.AllWorkspaces(sees.project) {
		if sees.by.Sees(ws.Project, ws.Name) {
			doc[ws.ID] = apitype.Workspace{Name: ws.Name, BaseID: apitype.OrNil(ws.Base), State: ws.State, PausedAt: ws.PausedAt, PausedBy: ws.PausedBy}
		}
	}
	return doc
}

func (s *Server) createWorkspace(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.CreateWorkspace{RequestID: b.RequestID(), Name: b.RequiredString("name", fields.PlainText, 200), Base: b.String("baseId", fields.PlainText, fields.MaxName)}
	if err := b.Err(); err != nil {
		return err
	}
	if q.Project, err = s.project(r); err != nil {
		return err
	}
	answer, err := s.decideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return err
	}
	if err := s.settled(r.Context(), w); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, map[string]string{"id": answer.WorkspaceID})
	return nil
}

func (s *Server) updateWorkspace(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	rebase := b.Raw("baseId") != nil // null takes the base away
	q := &scheduler.UpdateWorkspace{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName),
		Name: b.String("name", fields.PlainText, 200), Rebase: rebase, Base: b.String("baseId", fields.PlainText, fields.MaxName)}
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}

func (s *Server) pauseWorkspace(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.PauseWorkspace{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)}
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}

func (s *Server) resumeWorkspace(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.ResumeWorkspace{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)}
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}

func (s *Server) archiveWorkspace(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.ArchiveWorkspace{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)}
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}

// changeWorkspace submits a change of a workspace and answers without a body.
func (s *Server) changeWorkspace(w http.ResponseWriter, r *http.Request, b *fields.Object, workspace string, q scheduler.Request, id *string) error {
	if _, err := s.decideInWorkspace(w, r, b, workspace, q, id); err != nil {
		return err
	}
	if err := s.settled(r.Context(), w); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// decideInWorkspace is decideOnce for a request about a workspace, which has to be one that the client may see.
func (s *Server) decideInWorkspace(w http.ResponseWriter, r *http.Request, b *fields.Object, workspace string, q scheduler.Request, id *string) (scheduler.Answer, error) {
	if err := b.Err(); err != nil {
		return scheduler.Answer{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, workspace); err != nil {
		return scheduler.Answer{}, err
	}
	return s.decideOnce(w, r, q, id)
}

// settled waits until the local replica has the decision that was just answered, so that stale lookups find it too.
func (s *Server) settled(ctx context.Context, w http.ResponseWriter) error {
	want, _ := strconv.ParseUint(w.Header().Get("Coflux-Index"), 10, 64)
	reading, err := s.State.Read(ctx, true)
	if err != nil || reading.View.Index() >= want {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	if _, err = s.State.Read(ctx, false); isBehind(err) {
		return nil // lookups are passed on, as this node has not even what was there before
	}
	return err
}
