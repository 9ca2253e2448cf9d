package archive

import (
	"context"
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// deleteAssetsBatchSize is the maximum number of assets in one DeleteAssets request.
const deleteAssetsBatchSize = 500

// DeleteAssets submits a request to delete assets whose file lists no row names. It spares those
// that are nested in a value, which has only their IDs.
func (p *Archiver) DeleteAssets(ctx context.Context, r *scheduler.DeleteAssets) error {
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
	unused = slices.DeleteFunc(unused, func(id string) bool { return nested[id] || needed.has(id) })
	for batch := range slices.Chunk(unused, deleteAssetsBatchSize) {
		err := p.removeUnlessNeeded(ctx, needed, batch, &scheduler.DeleteAssets{Assets: batch, Before: r.Before})
		if err != nil && !errors.Is(err, errNeeded) { // the next round deletes the others
			return err
		}
	}
	return nil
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
		switch row := row.(type) {
		case *state.CachedValue:
			ids, _, err := p.allReferences(ctx, v, &s.Contents)
			if err != nil {
				return nil, err
			}
			add(ids)
		case *state.Pack:
			inventories, err := p.Inventories(ctx, v, row)
			if err != nil {
				return nil, err
			}
			for _, run := range inventories {
				if run.Contents != nil && len(run.Contents.Assets) > 0 && row.Has(run.Run) {
					add(run.Contents.Assets)
				}
			}
		}
	}
	return nested, nil
}
