package archive

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// A file with fewer than mergeRuns runs is small. From mergeFrom small neighbours on, they are merged, at most mergeMost at once.
	mergeRuns = FileRuns / 4
	mergeFrom = 4
	mergeMost = 16
	// mergeIDs bounds the bytes of the ids of the runs that a file has or had. A file with more is not merged any further, because its row
	// must fit into a log entry.
	mergeIDs = 16 << 10
)

// merge replaces small archive files by larger ones.
func (p *Archiver) merge(ctx context.Context) error {
	v := p.State.View()
	seen := map[string]bool{}
	for at := range v.Packs() {
		if seen[at.Workspace] {
			continue
		}
		seen[at.Workspace] = true
		var small []*state.Pack
		for at := range v.PacksOf(at.Workspace) {
			if at.Count() >= mergeRuns || at.Size > fileBytes/4 || len(at.Runs)+len(at.Removed) > mergeIDs {
				if len(small) >= mergeFrom {
					break
				}
				small = nil
				continue
			}
			if small = append(small, at); len(small) == mergeMost {
				break
			}
		}
		if len(small) >= mergeFrom {
			if err := p.mergeFiles(ctx, v, small); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Archiver) mergeFiles(ctx context.Context, v *state.View, from []*state.Pack) error {
	w, request := NewWriter(p.Reader.References), &scheduler.MergePacks{}
	for _, old := range from {
		merged := scheduler.MergedPack{Pack: old.ID}
		for run := range old.List() {
			r, err := p.Reader.read(ctx, v, run)
			if err == nil {
				err = w.Add(ctx, r.summary, r.rows)
			}
			if err != nil {
				return err
			}
			merged.Runs = append(merged.Runs, run)
		}
		request.From = append(request.From, merged)
	}
	request.File = w.row
	if w.bytes > 0 {
		var err error
		if request.File, err = w.Store(ctx, p.Reader.blobs); err != nil {
			return err
		}
	}
	reply, err := p.Do(ctx, request)
	if err == nil && reply.Err != nil {
		p.Logger.Debug("archive files were not merged", "reason", reply.Err) // they have changed meanwhile
	}
	return err
}
