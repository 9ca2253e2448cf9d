package client

import "context"

// Asset returns the list of an asset's files.
func (c *Client) Asset(ctx context.Context, id string) (Document[Asset], error) {
	return read[Asset](ctx, c, topic("asset", id), nil)
}
