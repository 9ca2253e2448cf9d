package archive

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/packs"
)

const (
	// A file with fewer than smallFileRuns runs is small. Adjacent small files are merged once
	// there are minMergeFiles of them, at most maxMergeFiles at a time.
	smallFileRuns = MaxFileRuns / 4
	minMergeFiles = 4
	maxMergeFiles = 16
	// maxMergeIDBytes limits the size of the IDs of a file's current and removed runs. A file that
	// exceeds it is not merged further, because its row must fit in a log entry.
	maxMergeIDBytes = 16 << 10
)

// merge replaces small archive files with larger ones.
func (p *Archiver) merge(ctx context.Context) error {
	v := p.State.View()
	seen := map[string]bool{}
	for pack := range v.Packs() {
		if seen[pack.Workspace] {
			continue
		}
		seen[pack.Workspace] = true
		var small []*state.Pack
		for file := range v.PacksByWorkspace(pack.Workspace) {
			if file.Count() >= smallFileRuns || file.Size > maxFileBytes/4 || len(file.Runs)+len(file.Removed) > maxMergeIDBytes || file.Runs != "" && p.Reader.wasLost(file) {
				if len(small) >= minMergeFiles {
					break
				}
				small = nil
				continue
			}
			if small = append(small, file); len(small) == maxMergeFiles {
				break
			}
		}
		if len(small) >= minMergeFiles {
			if err := p.mergeFiles(ctx, v, small); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Archiver) mergeFiles(ctx context.Context, v *state.View, sources []*state.Pack) error {
	w, request := NewWriter(p.Reader.References), &packs.MergePacks{}
	for _, old := range sources {
		if old.Runs != "" && p.Reader.isFileLost(ctx, v, old) {
			return nil // the next round leaves it out
		}
		merged, err := p.copyRuns(ctx, v, w, old, nil)
		if err != nil {
			return err
		}
		request.From = append(request.From, merged)
	}
	var err error
	if request.File, err = w.Store(ctx, p.Reader.blobs); err != nil {
		return err
	}
	reply, err := p.Do(ctx, request)
	if err == nil && reply.Err != nil {
		p.Logger.Debug("archive files were not merged", "reason", reply.Err) // they changed in the meantime
	}
	return err
}
