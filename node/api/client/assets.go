package client

import "context"

// Asset reads which files an asset has.
func (c *Client) Asset(ctx context.Context, id string) (Document[Asset], error) {
	return read[Asset](ctx, c, topic("asset", id), nil)
}
