package maintenance

import (
	"context"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// forgetAssetsAtOnce is how many assets one request forgets.
const forgetAssetsAtOnce = 500

// eachOfAsset calls keep for the blobs of an asset that has a row.
func (r References) eachOfAsset(ctx context.Context, a *state.Asset, keep func(key string)) error {
	keep(a.BlobKey)
	if a.Entry != nil {
		keep(a.Entry.BlobKey)
		return nil
	}
	list, err := r.Assets(ctx, a.BlobKey)
	if err != nil {
		return fmt.Errorf("the list of files of asset %s cannot be read: %w", a.ID, err)
	}
	for _, e := range list.Entries {
		keep(e.BlobKey)
	}
	return nil
}

// forgetAssets removes the rows of assets to which nothing referred in a state, unless they were used since.
func (c *collector) forgetAssets(ctx context.Context, v *state.View, unused []string) error {
	if len(unused) == 0 {
		return nil
	}
	before := scheduler.ForgetBefore(v.Meta().Time)
	for some := range slices.Chunk(unused, forgetAssetsAtOnce) {
		if err := c.forget(ctx, &scheduler.ForgetAssets{Assets: some, Before: before}); err != nil {
			return fmt.Errorf("assets that nothing refers to stay for now: %w", err)
		}
	}
	return nil
}
