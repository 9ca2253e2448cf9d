package archive

import (
	"context"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ErrLost is the error for reading an archive file that no node has.
var ErrLost = &core.Error{Code: core.CodeInternal, Message: "no node has one of the archive files, so its runs cannot be read or listed",
	Hint: "'coflux doctor' names the runs: restore a backup, or delete them. Until then, 'coflux runs list --status running,queued' lists unfinished runs"}

// filePath returns the path of an archive file. It does not try to fetch a lost one, which would take
// longer than clients wait.
func (p *Reader) filePath(ctx context.Context, key string) (string, error) {
	if p.isLost(ctx, nil, key) {
		p.lostFiles.Store(key, true)
		return "", ErrLost
	}
	return p.blobs.Path(ctx, key)
}

// isLost reports whether a blob that v refers to is gone for good. What only that blob refers to
// can never be read, so it must not keep anything from being removed.
func (p *Reader) isLost(ctx context.Context, v *state.View, key string) bool {
	return p.IsLost != nil && p.IsLost(ctx, v, key)
}

// isFileLost is like isLost for the file of a pack. It records the answer for LostPacks.
func (p *Reader) isFileLost(ctx context.Context, v *state.View, pack *state.Pack) bool {
	lost := p.isLost(ctx, v, pack.BlobKey)
	if lost {
		p.lostFiles.Store(pack.BlobKey, true)
	} else {
		p.lostFiles.Delete(pack.BlobKey)
	}
	return lost
}

// wasLost reports whether the file of a pack was lost when it was last checked.
func (p *Reader) wasLost(pack *state.Pack) bool {
	_, ok := p.lostFiles.Load(pack.BlobKey)
	return ok
}

// LostPacks returns the packs whose files were found to be lost, and still are.
func (p *Reader) LostPacks(ctx context.Context, v *state.View) (packs []*state.Pack) {
	for pack := range v.Packs() {
		if p.wasLost(pack) && p.isFileLost(ctx, v, pack) {
			packs = append(packs, pack)
		}
	}
	return packs
}

// lostInventories describes the runs of a pack whose file is lost.
func lostInventories(pack *state.Pack) (runs []Inventory) {
	for id := range pack.RunIDs() {
		runs = append(runs, Inventory{Run: id, FinishedAt: pack.Last})
	}
	return runs
}

// RebuildReferences is like References for a pack or a chunk whose list is lost. It reads their
// file instead, and returns nothing if that is lost too.
func (p *Reader) RebuildReferences(ctx context.Context, v *state.View, row state.Row) ([]string, error) {
	refs := references{p.References, map[string]bool{}}
	switch row := row.(type) {
	case *state.Chunk:
		if p.isLost(ctx, v, row.BlobKey) {
			return nil, nil
		}
		_, err := p.forEachItems(ctx, row, func(items []state.Value) {
			for key := range state.BlobKeys(items) {
				refs.keys[key] = true
			}
		})
		if err != nil {
			return nil, err
		}
	case *state.Pack:
		if p.isFileLost(ctx, v, row) {
			return nil, nil
		}
		file, err := p.open(ctx, row.BlobKey)
		if err != nil {
			return nil, err
		}
		for _, rows := range file.All(&err) {
			if err := refs.addRows(ctx, rows); err != nil {
				return nil, err
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(refs.keys)), nil
}
