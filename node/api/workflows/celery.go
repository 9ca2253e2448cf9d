package workflows

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/celeryreport"
	"github.com/coflux-mesh/coflux/scheduler/celery"
)

// RevokeTasks revokes Celery tasks.
func RevokeTasks(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RevokeTasksRequest) (*struct{}, error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	base.RequestAuditRecord(r).AddSubject("tasks", strings.Join(req.TaskIDs, " "))
	if _, err := s.DecideAsCaller(w, r, &celery.RevokeTasks{Workspace: req.WorkspaceID, IDs: req.TaskIDs, Terminate: req.Terminate}); err != nil {
		return nil, err
	}
	return &struct{}{}, nil
}

func InspectCelery(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.InspectCeleryRequest) (*apitype.CeleryReport, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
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

func PurgeCeleryQueue(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.PurgeCeleryQueueRequest) (*apitype.CeleryReport, error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	base.RequestAuditRecord(r).AddSubject("queue", req.Queue)
	q := &celery.Purge{RequestID: req.RequestID, Workspace: req.WorkspaceID, Queue: req.Queue, Cursor: req.Cursor}
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return celeryreport.Document(reply.Celery, nil)
}
