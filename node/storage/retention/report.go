package retention

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// maxLargestRuns is the number of runs that Usage lists.
const maxLargestRuns = 10

// withSurvey calls fn with a new survey.
func (m *Manager) withSurvey(ctx context.Context, fn func(*survey)) error {
	return m.exclusively(ctx, func() error {
		s, err := m.survey(ctx)
		if err == nil {
			fn(s)
		}
		return err
	})
}

// Usage returns the disk usage of the mesh, with details for the given workspaces, which are names
// by ID.
func (m *Manager) Usage(ctx context.Context, workspaces map[string]string) (doc *apitype.DiskUsage, err error) {
	err = m.withSurvey(ctx, func(s *survey) {
		doc = s.usage(workspaces)
		doc.UploadedValueBytes = m.ClaimedBytes()
		doc.Delay = m.delay()
	})
	return doc, err
}

// delay returns why disk space is not freed promptly, or "".
func (m *Manager) delay() string {
	lastError, _ := m.lastError.Load().(string)
	return cmp.Or(lastError, m.CollectionDelay())
}

// maxProblems and maxListedRuns limit the lists that Collection returns.
const maxProblems, maxListedRuns = 20, 50

// Collection returns what has recently hindered the removal of old values.
func (m *Manager) Collection(ctx context.Context) *apitype.Collection {
	v, doc := m.State.View(), &apitype.Collection{Delay: m.delay()}
	name := func(workspace string) string { return cmp.Or(v.Workspace(workspace), &state.Workspace{}).Name }
	holders, packs := m.Reader.Unscanned(), m.Reader.LostPacks(ctx, v)
	doc.Omitted = max(0, len(holders)-maxProblems) + max(0, len(packs)-maxProblems)
	for _, h := range holders[:min(len(holders), maxProblems)] {
		workspace := v.RunWorkspace(h.Run)
		doc.Unscanned = append(doc.Unscanned, apitype.UnscannedHolder{Workspace: name(workspace), WorkspaceID: workspace, RunID: h.Run, Text: h.Description})
	}
	for _, p := range packs[:min(len(packs), maxProblems)] {
		runs := slices.Collect(p.RunIDs())
		doc.LostFiles = append(doc.LostFiles, apitype.LostArchiveFile{Workspace: name(p.Workspace), WorkspaceID: p.Workspace, Runs: len(runs), RunIDs: runs[:min(len(runs), maxListedRuns)]})
	}
	return doc
}

// uploadedBytes returns the size of the recently uploaded files that c has not counted.
func (s *survey) uploadedBytes(c counter) (bytes int64) {
	for a := range s.view.Assets() {
		if a.UsedAt <= s.now || a.Entry == nil {
			continue
		}
		id := archive.BlobID(a.Entry.BlobKey)
		if _, counted := c[id]; !counted {
			c[id], bytes = struct{}{}, bytes+a.Entry.Size
		}
	}
	return bytes
}

func addSizes(doc *apitype.DiskSizes, r *run, s sizes) {
	if !r.deleted {
		doc.Runs++
	}
	doc.Bytes += s.total()
	doc.ValueBytes += s[archive.KindValue]
	doc.FileBytes += s[archive.KindFile]
	doc.LogBytes += s[archive.KindLog]
	doc.RecordBytes += s[archive.KindRecord]
}

func (s *survey) usage(names map[string]string) *apitype.DiskUsage {
	c, inUse := s.countInUse()
	doc := &apitype.DiskUsage{KeepDisk: s.view.Setting(state.SettingKeepDisk, 0), InUseBytes: inUse,
		Workspaces: []*apitype.WorkspaceDiskUsage{}, LargestRuns: []apitype.RunDiskUsage{}}
	workspaces, workflows := map[string]*apitype.WorkspaceDiskUsage{}, map[[2]string]*apitype.WorkflowDiskUsage{}
	list := func(r *run, bytes int64) {
		i, _ := slices.BinarySearchFunc(doc.LargestRuns, bytes, func(other apitype.RunDiskUsage, bytes int64) int { return cmp.Or(cmp.Compare(bytes, other.Bytes), -1) })
		if i < maxLargestRuns && bytes > 0 && !r.deleted && names[r.workspace] != "" {
			entry := apitype.RunDiskUsage{RunID: r.Run, WorkspaceID: r.workspace, Workspace: names[r.workspace], Workflow: r.Workflow, Bytes: bytes, InUse: s.needed.Reason(r.Run) != ""}
			if !entry.InUse {
				entry.FinishedAt = r.FinishedAt
			}
			doc.LargestRuns = slices.Insert(doc.LargestRuns, i, entry)[:min(len(doc.LargestRuns)+1, maxLargestRuns)]
		}
	}
	for _, r := range s.inUse {
		list(r, counter{}.remaining(r, archive.Keep).total())
	}
	for _, r := range s.runs {
		counted := c.remaining(r, archive.Keep)
		if addSizes(&doc.DiskSizes, r, counted); names[r.workspace] == "" {
			continue
		}
		w := workspaces[r.workspace]
		if w == nil {
			w = &apitype.WorkspaceDiskUsage{WorkspaceID: r.workspace, Name: names[r.workspace]}
			workspaces[r.workspace], doc.Workspaces = w, append(doc.Workspaces, w)
		}
		key := [2]string{r.workspace, r.Workflow}
		if workflows[key] == nil {
			workflows[key] = &apitype.WorkflowDiskUsage{Workflow: r.Workflow}
			w.Workflows = append(w.Workflows, workflows[key])
		}
		addSizes(&w.DiskSizes, r, counted)
		addSizes(&workflows[key].DiskSizes, r, counted)
		list(r, counted.total())
	}
	doc.UploadedFileBytes = s.uploadedBytes(c)
	slices.SortFunc(doc.Workspaces, func(a, b *apitype.WorkspaceDiskUsage) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Name, b.Name))
	})
	for _, w := range doc.Workspaces {
		slices.SortFunc(w.Workflows, func(a, b *apitype.WorkflowDiskUsage) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Workflow, b.Workflow))
		})
	}
	return doc
}
