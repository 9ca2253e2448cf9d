package client

import "context"

// Diagnostics reads the data that 'coflux doctor' checks in addition to Nodes.
func (c *Client) Diagnostics(ctx context.Context) (Document[Diagnostics], error) {
	return read[Diagnostics](ctx, c, "/api/diagnostics", nil)
}

// Support reads the settings and recent logs of all nodes.
func (c *Client) Support(ctx context.Context) (Document[Support], error) {
	return read[Support](ctx, c, "/api/support", nil)
}
