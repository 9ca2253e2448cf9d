package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// revokeTasks revokes Celery tasks.
func (s *Server) revokeTasks(w http.ResponseWriter, r *http.Request, req *apitype.RevokeTasksRequest) (*struct{}, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	requestAuditRecord(r).addSubject("tasks", strings.Join(req.TaskIDs, " "))
	if _, err := s.decideAsCaller(w, r, &core.RevokeTasks{Workspace: req.WorkspaceID, IDs: req.TaskIDs, Terminate: req.Terminate}); err != nil {
		return nil, err
	}
	return &struct{}{}, nil
}
