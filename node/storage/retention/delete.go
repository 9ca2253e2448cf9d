package retention

import (
	"context"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// deleteAttempts is how often Delete tries runs that have only just finished, or that have moved to
// another archive file.
const deleteAttempts = 4

// Delete deletes finished runs of a workspace. It is idempotent.
func (m *Manager) Delete(ctx context.Context, req *apitype.DeleteRunsRequest) (doc *apitype.DeletedRuns, err error) {
	choose := func(s *survey) actions {
		planned, current := s.planDeletion(req)
		if doc != nil {
			doc.Deleted, doc.Failed = current.Deleted, current.Failed
		} else {
			doc = current
		}
		if req.DryRun {
			return nil
		}
		return planned
	}
	remains := func(id string) bool { return !req.DryRun && !query.IsDeleted(m.State.View(), id) }
	for attempt := 1; ; attempt++ {
		if err := m.exclusively(ctx, func() error { return m.apply(ctx, choose) }); err != nil {
			return nil, err
		}
		if attempt == deleteAttempts || !slices.ContainsFunc(doc.Deleted, remains) {
			break
		}
		clock.Sleep(ctx, archive.MinArchiveAge*time.Millisecond)
	}
	doc.Deleted = slices.DeleteFunc(doc.Deleted, func(id string) bool {
		if remains(id) {
			doc.Failed[id] = "an unfinished run is using one of its results"
		}
		return doc.Failed[id] != ""
	})
	doc.Delay = m.CollectionDelay()
	if req.DryRun {
		return doc, nil
	}
	if err := m.eraseOnceKeys(ctx, req, doc); err != nil {
		return doc, err
	}
	return doc, m.erasePeriods(ctx, req.WorkspaceID, doc.Deleted)
}

// erasePeriods erases what the deleted runs have recorded about their periods.
func (m *Manager) erasePeriods(ctx context.Context, workspace string, runs []string) error {
	for _, request := range periods.FindErased(m.State.View(), workspace, runs) {
		reply, err := m.Do(ctx, request)
		if err != nil {
			return err
		}
		if reply.Err != nil {
			return reply.Err
		}
	}
	return nil
}

// eraseOnceKeys erases the results in the keys that the deleted runs have claimed, even if
// retention has removed those runs long ago.
func (m *Manager) eraseOnceKeys(ctx context.Context, req *apitype.DeleteRunsRequest, doc *apitype.DeletedRuns) error {
	hasKeys := func(run string) bool {
		v := m.State.View()
		for k := range v.OnceKeysByRun(run) {
			return k.Workspace == req.WorkspaceID && v.Run(run) == nil && (v.PackByRun(run) == nil || query.IsDeleted(v, run))
		}
		return false
	}
	for _, run := range req.RunIDs {
		if doc.Failed[run] != "" && hasKeys(run) {
			delete(doc.Failed, run)
			doc.Deleted = append(doc.Deleted, run)
		}
		for hasKeys(run) {
			reply, err := m.Do(ctx, &once.EraseOnce{Run: run})
			if err != nil {
				return err
			}
			if reply.Err != nil {
				return reply.Err
			}
			m.Collect()
		}
	}
	return nil
}

// planDeletion returns the actions for a request, and its response if they all succeed.
func (s *survey) planDeletion(req *apitype.DeleteRunsRequest) (actions, *apitype.DeletedRuns) {
	planned := actions{}
	doc := &apitype.DeletedRuns{Deleted: []string{}, Failed: map[string]string{}, Called: []string{}}
	for _, id := range req.RunIDs {
		switch {
		case s.view.IsForgotten(id):
			doc.Deleted, doc.Unknown = append(doc.Deleted, id), append(doc.Unknown, id)
		case s.view.RunWorkspace(id) != req.WorkspaceID:
			doc.Failed[id] = "it does not exist in this workspace"
		case s.needed.Reason(id) != "" && !query.IsDeleted(s.view, id):
			doc.Failed[id] = s.needed.Reason(id)
		case planned[id] == archive.Keep:
			planned[id], doc.Deleted = archive.Delete, append(doc.Deleted, id)
		}
	}
	calls := map[string][]string{}
	for _, r := range s.runs {
		if r.Contents == nil || len(r.Contents.Needs) == 0 {
			continue
		}
		calls[r.Run] = r.Contents.Calls
		if planned[r.Run] == archive.Keep && slices.ContainsFunc(r.Contents.Needs, func(id string) bool { return planned[id] == archive.Delete }) {
			doc.Dependents++
		}
	}
	seen := map[string]bool{}
	for queue := slices.Clone(doc.Deleted); len(queue) > 0; queue = queue[1:] {
		for _, id := range calls[queue[0]] {
			if !seen[id] && planned[id] == archive.Keep && s.view.RunWorkspace(id) == req.WorkspaceID && !query.IsDeleted(s.view, id) {
				seen[id], queue, doc.Called = true, append(queue, id), append(doc.Called, id)
			}
		}
	}
	before, bytesBefore := s.countAfter(nil)
	after, bytesAfter := s.countAfter(planned)
	doc.UploadedFileBytes = s.uploadedBytes(after) - s.uploadedBytes(before)
	doc.FreedBytes = bytesBefore - bytesAfter - doc.UploadedFileBytes
	return planned, doc
}

// releaseBatchSize is the number of assets in one request, whose rows must fit in a log entry.
const releaseBatchSize = 100

// ReleaseUploads lets garbage collection remove the uploaded files that no run refers to.
func (m *Manager) ReleaseUploads(ctx context.Context) error {
	defer m.Collect()
	var uploads []string
	for a := range m.State.View().Assets() {
		if a.UsedAt > m.LogTime() {
			uploads = append(uploads, a.ID)
		}
	}
	for batch := range slices.Chunk(uploads, releaseBatchSize) {
		reply, err := m.Do(ctx, &auth.ReleaseUploads{Assets: batch})
		if err != nil {
			return err
		}
		if reply.Err != nil {
			return reply.Err
		}
	}
	return nil
}
