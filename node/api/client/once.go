package client

import (
	"cmp"
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The documents of once=.
type (
	OnceKey       = apitype.OnceKey
	OnceKeys      = apitype.OnceKeys
	OnceKeysQuery = apitype.OnceKeysQuery
)

// OnceKeys returns a page of the keys of effects that must not repeat.
func (c *Client) OnceKeys(ctx context.Context, q OnceKeysQuery) (Document[OnceKeys], error) {
	q.Limit = cmp.Or(q.Limit, 100)
	return read[OnceKeys](ctx, c, "/api/once_keys", q)
}

// OnceKey returns the record of one key.
func (c *Client) OnceKey(ctx context.Context, workspace, key string) (Document[OnceKey], error) {
	return read[OnceKey](ctx, c, "/api/once_key", apitype.OnceKeyQuery{WorkspaceID: workspace, Key: key})
}

// ForgetOnceKey deletes the record of a key, so that the next call with that key runs.
func (c *Client) ForgetOnceKey(ctx context.Context, workspace, key string) error {
	return c.change(ctx, "/api/forget_once", apitype.ForgetOnceRequest{WorkspaceID: workspace, Key: key}, nil)
}
