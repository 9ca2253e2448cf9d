package state

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// withRetention calls fn, which may take long, on the leader.
func withRetention[T any](s *base.Service, w http.ResponseWriter, r *http.Request, fn func(context.Context, base.Retention) (*T, error)) (*T, error) {
	retention, err := s.Retention()
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	doc, err := fn(ctx, retention)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // some test writers do not support deadlines
	return doc, err
}

func DiskUsage(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.DiskUsage, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	visible := map[string]string{}
	for workspace := range snap.View.AllWorkspaces(access.Project) {
		if access.Principal.CanAccess(workspace.Project, workspace.Name) {
			visible[workspace.ID] = workspace.Name
		}
	}
	return withRetention(s, w, r, func(ctx context.Context, retention base.Retention) (*apitype.DiskUsage, error) {
		return retention.Usage(ctx, visible)
	})
}

func PreviewHistory(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetHistoryRequest) (*apitype.RetentionPreview, error) {
	puts, err := historySettings(s, r, b, req)
	if err != nil {
		return nil, err
	}
	if caller := base.PrincipalFromContext(r.Context()); (req.WorkspaceID == "" || req.KeepDisk != nil) && !caller.CanAccessAll("") {
		return nil, caller.OutOfScope("the whole mesh")
	}
	changes := map[string]int64{}
	for _, put := range puts {
		changes[put.Name] = put.Value
		if put.Remove {
			changes[put.Name] = archive.Unset
		}
	}
	return withRetention(s, w, r, func(ctx context.Context, retention base.Retention) (*apitype.RetentionPreview, error) {
		return retention.Preview(ctx, changes)
	})
}

// maxRunIDLength is far above the length of any run ID.
const maxRunIDLength = 32

func DeleteRuns(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeleteRunsRequest) (*apitype.DeletedRuns, error) {
	isInvalid := func(id string) bool { return len(id) > maxRunIDLength || !fields.PlainText.MatchString(id) }
	if len(req.RunIDs) == 0 || len(req.RunIDs) > apitype.MaxDeletedRuns || slices.ContainsFunc(req.RunIDs, isInvalid) {
		return nil, base.Invalid("runIds", "invalid", fmt.Sprintf("runIds must list from 1 to %d run IDs", apitype.MaxDeletedRuns))
	}
	if record := base.RequestAuditRecord(r); record != nil && req.DryRun {
		record.About["dryRun"] = "true"
	} else if record != nil {
		record.About["runIds"] = strings.Join(req.RunIDs, ",")
	}
	if _, err := s.ReadWorkspace(w, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	return withRetention(s, w, r, func(ctx context.Context, retention base.Retention) (*apitype.DeletedRuns, error) {
		doc, err := retention.Delete(ctx, req)
		if err != nil && !req.DryRun {
			base.RequestWriteRecord(r).MayBeApplied = true
		}
		return doc, err
	})
}

func ReleaseUploads(s *base.Service, w http.ResponseWriter, r *http.Request, _ *struct{}) error {
	_, err := withRetention(s, w, r, func(ctx context.Context, retention base.Retention) (*struct{}, error) {
		base.RequestWriteRecord(r).MayBeApplied = true
		return nil, retention.ReleaseUploads(ctx)
	})
	return err
}
