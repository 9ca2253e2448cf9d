package peers

import (
	"context"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/joined"
)

const pathAlias = "/v1/alias" // POST a joined.Alias

// ServeAliases returns the route that stores the aliases that other nodes share.
func ServeAliases(pickles *joined.Store) Routes {
	add := func(_ context.Context, a joined.Alias) (any, error) { return struct{}{}, pickles.Add(a) }
	return Routes{"POST " + pathAlias: PostJSONHandler(add)}
}

// shareAliasTimeout is how long a reply waits for other nodes to store an alias.
const shareAliasTimeout = time.Second

// ShareAlias sends an alias to the other nodes. One that misses it fetches the pickle like a blob.
func (p *Client) ShareAlias(ctx context.Context, nodes []string, alias joined.Alias) {
	ctx, cancel := context.WithTimeout(ctx, shareAliasTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, node := range nodes {
		wg.Go(func() { _ = p.PostJSON(ctx, node, pathAlias, alias, &struct{}{}) })
	}
	wg.Wait()
}
