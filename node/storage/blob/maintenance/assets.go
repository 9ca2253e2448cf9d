package maintenance

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// forEachAssetBlob calls visit for each blob of an asset that has a row.
func (r References) forEachAssetBlob(ctx context.Context, v *state.View, a *state.Asset, visit func(key string)) error {
	visit(a.BlobKey)
	if a.Entry != nil {
		visit(a.Entry.BlobKey)
		return nil
	}
	if r.isLost(ctx, v, a.BlobKey) {
		return nil
	}
	list, err := r.Assets(ctx, a.BlobKey)
	if err != nil {
		return fmt.Errorf("cannot read the file list of asset %s: %w", a.ID, err)
	}
	for _, e := range list.Entries {
		visit(e.BlobKey)
	}
	return nil
}

// readWithTime returns a view with every decision that was made before the log time readAt. The
// time of the view itself does not advance while the mesh is idle.
func (c *collector) readWithTime(ctx context.Context) (v *state.View, readAt int64, err error) {
	readAt = c.logTime()
	if err := c.deleteAssets(ctx, &assets.DeleteAssets{}); err != nil { // waits for earlier decisions
		return nil, 0, err
	}
	v, err = c.read(ctx)
	return v, readAt, err
}

// deleteUnusedAssets removes the rows of assets that were unreferenced at the log time readAt,
// unless they have been used since. A failure must not keep other blobs, so it only sets assetsErr.
func (c *collector) deleteUnusedAssets(ctx context.Context, readAt int64, unused []string) {
	if len(unused) == 0 {
		return
	}
	if err := c.deleteAssets(ctx, &assets.DeleteAssets{Assets: unused, Before: assets.AssetGCCutoff(readAt)}); err != nil {
		c.assetsErr = fmt.Errorf("cannot remove unreferenced assets yet: %w", err)
	}
}
