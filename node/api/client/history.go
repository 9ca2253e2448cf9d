package client

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// HistoryChange is a change to the archiving and retention settings. Nil fields are left unchanged.
// Without a workspace, the change applies to the whole mesh; ArchiveAfterMs always does.
type HistoryChange struct {
	Workspace, Workflow                         string // id; module/target
	ArchiveAfterMs, KeepMs, KeepRuns, KeepBytes *int64
	// KeepDisk always applies to the whole mesh. For both fields, 0 removes the limit.
	KeepDisk, KeepValuesMs *int64
	// Clear removes the other limits of the workflow, the workspace or the mesh, except KeepDisk.
	Clear bool
}

// History returns statistics about archived runs.
func (c *Client) History(ctx context.Context) (Document[History], error) {
	return read[History](ctx, c, "/api/history", nil)
}

// SetHistory changes how long finished runs stay in memory, and their retention.
func (c *Client) SetHistory(ctx context.Context, h HistoryChange) error {
	return c.change(ctx, "/api/set_history", h.request(), nil)
}

func (h HistoryChange) request() apitype.SetHistoryRequest {
	return apitype.SetHistoryRequest{WorkspaceID: h.Workspace, Workflow: h.Workflow,
		ArchiveAfterMs: h.ArchiveAfterMs, Clear: h.Clear,
		KeepMs: h.KeepMs, KeepRuns: h.KeepRuns, KeepBytes: h.KeepBytes, KeepDisk: h.KeepDisk, KeepValuesMs: h.KeepValuesMs}
}

// PreviewHistory returns what a change would remove, without making it.
func (c *Client) PreviewHistory(ctx context.Context, h HistoryChange) (out RetentionPreview, err error) {
	err = c.post(ctx, call{path: "/api/preview_history", body: h.request(), idempotent: true, timeout: -1}, &out)
	return out, err
}

// DiskUsage returns the disk space that finished runs use. The first call under a new leader may
// have to read the whole archive.
func (c *Client) DiskUsage(ctx context.Context) (Document[DiskUsage], error) {
	return readCall[DiskUsage](ctx, c, call{method: http.MethodGet, path: "/api/disk_usage", idempotent: true, timeout: -1}, nil)
}

// DeleteRuns deletes finished runs with their values and logs, or only reports what that would do.
// After an error, it returns the runs that are known to be deleted, and is safe to repeat.
func (c *Client) DeleteRuns(ctx context.Context, workspace string, runs []string, dryRun bool) (all DeletedRuns, err error) {
	all, listed := DeletedRuns{Deleted: []string{}, Failed: map[string]string{}, Called: []string{}}, map[string]bool{}
	for _, id := range runs {
		listed[id] = true
	}
	for batch := range slices.Chunk(runs, apitype.MaxDeletedRuns) {
		var out DeletedRuns
		req := apitype.DeleteRunsRequest{WorkspaceID: workspace, RunIDs: batch, DryRun: dryRun}
		if err := c.post(ctx, call{path: "/api/delete_runs", body: req, idempotent: true, timeout: -1}, &out); err != nil {
			return all, err
		}
		maps.Copy(all.Failed, out.Failed)
		all.Deleted, all.Delay = append(all.Deleted, out.Deleted...), out.Delay
		all.FreedBytes, all.Dependents = all.FreedBytes+out.FreedBytes, all.Dependents+out.Dependents
		all.Unknown = append(all.Unknown, out.Unknown...)
		all.UploadedFileBytes += out.UploadedFileBytes
		for _, id := range out.Called {
			if !listed[id] {
				listed[id], all.Called = true, append(all.Called, id)
			}
		}
	}
	return all, nil
}

// ReleaseUploads removes the uploaded files that no run uses, instead of keeping them for a day.
func (c *Client) ReleaseUploads(ctx context.Context) error {
	return c.change(ctx, "/api/release_uploads", struct{}{}, nil)
}
