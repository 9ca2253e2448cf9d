package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

// Retention measures and frees the disk space of finished runs. See package retention.
type Retention interface {
	Usage(ctx context.Context, workspaces map[string]string) (*apitype.DiskUsage, error)
	Preview(ctx context.Context, changes map[string]int64) (*apitype.RetentionPreview, error)
	Delete(ctx context.Context, req *apitype.DeleteRunsRequest) (*apitype.DeletedRuns, error)
	ReleaseUploads(ctx context.Context) error
}

// withRetention calls fn, which may take long, on the leader.
func withRetention[T any](s *Server, w http.ResponseWriter, r *http.Request, fn func(context.Context, Retention) (*T, error)) (*T, error) {
	if r.Method == http.MethodPost { // an older leader would only report an unknown route
		snap, err := s.read(w, r)
		if err == nil {
			err = packs.CheckRetentionSupported(snap.View)
		}
		if err != nil {
			return nil, err
		}
	}
	retention, err := s.Retention()
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	doc, err := fn(ctx, retention)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout)) // some test writers do not support deadlines
	return doc, err
}

func (s *Server) diskUsage(w http.ResponseWriter, r *http.Request) (*apitype.DiskUsage, error) {
	access, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.read(w, r)
	if err != nil {
		return nil, err
	}
	visible := map[string]string{}
	for workspace := range snap.View.AllWorkspaces(access.project) {
		if access.principal.CanAccess(workspace.Project, workspace.Name) {
			visible[workspace.ID] = workspace.Name
		}
	}
	return withRetention(s, w, r, func(ctx context.Context, retention Retention) (*apitype.DiskUsage, error) {
		return retention.Usage(ctx, visible)
	})
}

func (s *Server) previewHistory(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetHistoryRequest) (*apitype.RetentionPreview, error) {
	puts, err := s.historySettings(r, b, req)
	if err != nil {
		return nil, err
	}
	if caller := PrincipalFromContext(r.Context()); (req.WorkspaceID == "" || req.KeepDisk != nil) && !caller.CanAccessAll("") {
		return nil, caller.OutOfScope("the whole mesh")
	}
	changes := map[string]int64{}
	for _, put := range puts {
		changes[put.Name] = put.Value
	}
	return withRetention(s, w, r, func(ctx context.Context, retention Retention) (*apitype.RetentionPreview, error) {
		return retention.Preview(ctx, changes)
	})
}

// maxRunIDLength is far above the length of any run ID.
const maxRunIDLength = 32

func (s *Server) deleteRuns(w http.ResponseWriter, r *http.Request, req *apitype.DeleteRunsRequest) (*apitype.DeletedRuns, error) {
	isInvalid := func(id string) bool { return len(id) > maxRunIDLength || !fields.PlainText.MatchString(id) }
	if len(req.RunIDs) == 0 || len(req.RunIDs) > apitype.MaxDeletedRuns || slices.ContainsFunc(req.RunIDs, isInvalid) {
		return nil, invalid("runIds", "invalid", fmt.Sprintf("runIds must list from 1 to %d run IDs", apitype.MaxDeletedRuns))
	}
	if record := requestAuditRecord(r); record != nil && req.DryRun {
		record.About["dryRun"] = "true"
	} else if record != nil {
		record.About["runIds"] = strings.Join(req.RunIDs, ",")
	}
	if _, err := s.readWorkspace(w, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	return withRetention(s, w, r, func(ctx context.Context, retention Retention) (*apitype.DeletedRuns, error) {
		doc, err := retention.Delete(ctx, req)
		if err != nil && !req.DryRun {
			requestWriteRecord(r).mayBeApplied = true
		}
		return doc, err
	})
}

func (s *Server) releaseUploads(w http.ResponseWriter, r *http.Request, _ *struct{}) error {
	_, err := withRetention(s, w, r, func(ctx context.Context, retention Retention) (*struct{}, error) {
		requestWriteRecord(r).mayBeApplied = true
		return nil, retention.ReleaseUploads(ctx)
	})
	return err
}
