package client

import (
	"context"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The documents of the keys of once= that a restore or recovery may have lost.
type (
	OnceGap  = apitype.OnceGap
	OnceGaps = apitype.OnceGaps
)

// OnceGaps returns the workspaces that may lack keys. Each lists at most limit runs, or all if limit
// is 0.
func (c *Client) OnceGaps(ctx context.Context, limit int64) (Document[OnceGaps], error) {
	return read[OnceGaps](ctx, c, "/api/once_gaps", apitype.OnceGapsQuery{Limit: limit})
}

// ReleaseOnceKeys lets the calls with the given keys run, and returns how many were waiting. It is
// safe to repeat.
func (c *Client) ReleaseOnceKeys(ctx context.Context, workspace string, keys []string) (calls int, err error) {
	for batch := range slices.Chunk(keys, apitype.OnceReleaseBatchSize) {
		n, err := c.releaseOnceKeys(ctx, apitype.ReleaseOnceKeysRequest{WorkspaceID: workspace, Keys: batch})
		if calls += n; err != nil {
			return calls, err
		}
	}
	return calls, nil
}

// ReleaseAllOnceKeys ends the hold in a workspace, and returns how many calls were waiting.
func (c *Client) ReleaseAllOnceKeys(ctx context.Context, workspace string) (calls int, err error) {
	return c.releaseOnceKeys(ctx, apitype.ReleaseOnceKeysRequest{WorkspaceID: workspace, All: true})
}

func (c *Client) releaseOnceKeys(ctx context.Context, req apitype.ReleaseOnceKeysRequest) (calls int, err error) {
	var doc apitype.ReleasedOnceKeys
	err = c.changeWith(ctx, call{path: "/api/release_once_keys", idempotent: true}, req, &doc)
	return doc.Calls, err
}
