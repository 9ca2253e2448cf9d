package client

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The documents of once=.
type (
	OnceKey          = apitype.OnceKey
	OnceKeys         = apitype.OnceKeys
	OnceKeysQuery    = apitype.OnceKeysQuery
	OnceSummary      = apitype.OnceSummary
	OnceSummaryQuery = apitype.OnceSummaryQuery
	RecordedOnceKey  = apitype.RecordedOnceKey
	UndoneOnceKey    = apitype.UndoneOnceKey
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

// UndoOnceKey starts a new generation of a key, so that the next call runs with a new idempotency key.
// It fails if a later generation than the given one has begun; 0 means any.
func (c *Client) UndoOnceKey(
	ctx context.Context, workspace, key string, generation int,
) (undone UndoneOnceKey, err error) {
	err = c.change(ctx, "/api/undo_once", apitype.ForgetOnceRequest{WorkspaceID: workspace, Key: key, Generation: generation}, &undone)
	return undone, err
}

// RecordOnceKeys sets keys as succeeded, or as closed. It returns how many of them it has processed,
// also after an error, and the status of those that it has left unchanged.
func (c *Client) RecordOnceKeys(ctx context.Context, workspace string, keys []RecordedOnceKey, closed bool) (processed int, skipped map[string]string, err error) {
	skipped = map[string]string{}
	for batch := range slices.Chunk(keys, apitype.RecordOnceBatch) {
		var reply apitype.RecordedOnceKeys
		if err := c.change(ctx, "/api/record_once", apitype.RecordOnceRequest{WorkspaceID: workspace, Keys: batch, Closed: closed}, &reply); err != nil {
			return processed, skipped, err
		}
		maps.Copy(skipped, reply.Skipped)
		processed += len(batch)
	}
	return processed, skipped, nil
}

// OnceSummary counts the keys with a prefix and an age.
func (c *Client) OnceSummary(ctx context.Context, q OnceSummaryQuery) (Document[OnceSummary], error) {
	return read[OnceSummary](ctx, c, "/api/once_summary", q)
}

// ForgetOnceKeys forgets the keys that OnceSummary has counted, given its Before. It returns how
// many it has forgotten, also after an error.
func (c *Client) ForgetOnceKeys(ctx context.Context, workspace, prefix string, before int64) (count int, err error) {
	req := apitype.ForgetOnceKeysRequest{WorkspaceID: workspace, Prefix: prefix, Before: before}
	for {
		var page apitype.ForgottenOnceKeys
		err := c.changeWith(ctx, call{path: "/api/forget_once_keys", idempotent: true}, req, &page)
		if count += page.Count; err != nil || page.Next == "" {
			return count, err
		}
		req.After = page.Next
	}
}

// SetOnceLifetime sets how long a workspace keeps its keys, including the existing ones.
func (c *Client) SetOnceLifetime(ctx context.Context, workspace string, lifetimeMS int64) error {
	return c.change(ctx, "/api/set_once_lifetime", apitype.SetOnceLifetimeRequest{WorkspaceID: workspace, LifetimeMS: lifetimeMS}, nil)
}
