package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Concurrency lists the concurrency limits of a workspace by name.
func (c *Client) Concurrency(ctx context.Context, workspace string) (Document[map[string]Limit], error) {
	return read[map[string]Limit](ctx, c, topic("workspaces", workspace, "concurrency"), nil)
}

// SetConcurrency sets how many executions may run concurrently under a named limit.
func (c *Client) SetConcurrency(ctx context.Context, workspace, name string, limit int) error {
	return c.change(ctx, "/api/set_concurrency", apitype.SetConcurrencyRequest{WorkspaceID: workspace, Name: name, Limit: &limit}, nil)
}

// SetRate sets how many executions may start per period under a named limit, such as 10/m.
func (c *Client) SetRate(ctx context.Context, workspace, name, rate string) error {
	return c.change(ctx, "/api/set_concurrency", apitype.SetConcurrencyRequest{WorkspaceID: workspace, Name: name, Rate: &rate}, nil)
}

// ClearConcurrency removes a manually set limit, so that the limit declared in the code applies
// again.
func (c *Client) ClearConcurrency(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/clear_concurrency", apitype.ClearConcurrencyRequest{WorkspaceID: workspace, Name: name}, nil)
}
