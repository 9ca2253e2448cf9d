package api

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/celeryreport"
	"github.com/coflux-mesh/coflux/scheduler/celery"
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

func (s *Server) inspectCelery(w http.ResponseWriter, r *http.Request, req *apitype.InspectCeleryRequest) (*apitype.CeleryReport, error) {
	snap, err := s.readWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	query := celery.Query{Subject: req.Subject, Queues: req.Queues, QueueTags: req.QueueTags, Cursor: req.Cursor}
	report, err := query.Report(snap.View, req.WorkspaceID, time.Now().UnixMilli())
	if err != nil {
		return nil, err
	}
	return celeryreport.Document(report, func(key string) (io.ReadCloser, error) {
		content, _, err := s.Blobs.Open(r.Context(), key)
		return content, err
	})
}

func (s *Server) purgeCeleryQueue(w http.ResponseWriter, r *http.Request, req *apitype.PurgeCeleryQueueRequest) (*apitype.CeleryReport, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if err := s.checkWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	requestAuditRecord(r).addSubject("queue", req.Queue)
	q := &celery.Purge{RequestID: req.RequestID, Workspace: req.WorkspaceID, Queue: req.Queue, Cursor: req.Cursor}
	reply, err := s.decideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return celeryreport.Document(reply.Celery, nil)
}
