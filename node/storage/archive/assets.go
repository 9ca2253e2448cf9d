package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// deleteAssetsBatchSize is the maximum number of assets in one DeleteAssets request.
const deleteAssetsBatchSize = 500

// DeleteAssets submits a request to delete assets whose file lists no row names. It spares those
// that are nested in a value, which has only their IDs.
func (p *Archiver) DeleteAssets(ctx context.Context, r *assets.DeleteAssets) error {
	v := p.State.View()
	unused := slices.DeleteFunc(slices.Clone(r.Assets), func(id string) bool {
		a := v.Asset(id)
		return a == nil || a.UsedAt >= r.Before
	})
	if len(unused) == 0 {
		return nil
	}
	needed, err := p.Reader.Needed(ctx, v)
	if err != nil {
		return err
	}
	nested, err := p.Reader.nestedAssets(ctx, v)
	if err != nil {
		return err
	}
	names := map[string][]string{} // the IDs by which a value can hold each asset
	for _, id := range unused {
		if names[id], err = p.Reader.assetNames(ctx, v, v.Asset(id)); err != nil {
			return err
		}
	}
	unused = slices.DeleteFunc(unused, func(id string) bool { return nested[id] || slices.ContainsFunc(names[id], needed.has) })
	for batch := range slices.Chunk(unused, deleteAssetsBatchSize) {
		var ids []string
		for _, id := range batch {
			ids = append(ids, names[id]...)
		}
		err := p.removeUnlessNeeded(ctx, needed, ids, &assets.DeleteAssets{Assets: batch, Before: r.Before})
		if err != nil && !errors.Is(err, errNeeded) { // the next round deletes the others
			return err
		}
	}
	return nil
}

// assetNames returns the ID of an asset, and those of its files.
func (p *Reader) assetNames(ctx context.Context, v *state.View, a *state.Asset) ([]string, error) {
	names := []string{a.ID}
	if a.Entry != nil {
		return append(names, state.FileID(a.Entry.BlobKey)), nil
	}
	if p.isLost(ctx, v, a.BlobKey) {
		return names, nil
	}
	data, err := p.readBlob(ctx, a.BlobKey)
	if err != nil {
		return nil, fmt.Errorf("cannot read the file list of asset %s: %w", a.ID, err)
	}
	list, err := asset.Decode(data)
	for _, e := range list.Entries {
		names = append(names, state.FileID(e.BlobKey))
	}
	return names, err
}

// nestedAssets returns a set with the assets that are nested in the values of runs and of the cache.
func (p *Reader) nestedAssets(ctx context.Context, v *state.View) (map[string]bool, error) {
	nested := map[string]bool{}
	add := func(ids []string) {
		for _, id := range ids {
			nested[id] = true
		}
	}
	for row := range v.Rows() {
		s := scanner{Reader: p, ctx: ctx, view: v}
		if s.addRow(row); s.err != nil {
			return nil, s.err
		}
		add(s.Assets)
		if isCached(row) {
			ids, _, err := p.allReferences(ctx, v, &s.Contents)
			if err != nil {
				return nil, err
			}
			add(ids)
		}
	}
	for pack := range v.Packs() {
		inventories, err := p.Inventories(ctx, v, pack)
		if err != nil {
			return nil, err
		}
		for _, run := range inventories {
			if run.Contents != nil && len(run.Contents.Assets) > 0 && pack.Has(run.Run) {
				add(run.Contents.Assets)
			}
		}
	}
	return nested, nil
}

// isCached reports whether a later call may receive the value in a row.
func isCached(row state.Row) bool {
	e, isExecution := row.(*state.Execution)
	_, isValue := row.(*state.CachedValue)
	return isValue || isExecution && e.CacheKey != ""
}
