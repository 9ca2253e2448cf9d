package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Concurrency lists the limits of a workspace by the names that executions need.
func (c *Client) Concurrency(ctx context.Context, workspace string) (Document[map[string]Limit], error) {
	doc, err := read[map[string]Limit](ctx, c, topic("workspaces", workspace, "concurrency"), nil)
	for name, l := range doc.Value {
		l.Bound = Bound{Limit: l.Limit, Rate: l.Rate}
		for i, d := range l.Declared {
			l.Declared[i].Bound = Bound{Limit: d.Limit, Rate: d.Rate}
		}
		if l.Set != nil {
			l.Set.Bound = Bound{Limit: l.Set.Limit, Rate: l.Set.Rate}
		}
		doc.Value[name] = l
	}
	return doc, err
}

// SetConcurrency sets how many executions that need a name may run at once.
func (c *Client) SetConcurrency(ctx context.Context, workspace, name string, limit int) error {
	return c.change(ctx, "/api/set_concurrency", apitype.SetConcurrencyRequest{WorkspaceID: workspace, Name: name, Limit: &limit}, nil)
}

// SetRate sets how many executions that need a name may start in a time, such as 10/m.
func (c *Client) SetRate(ctx context.Context, workspace, name, rate string) error {
	return c.change(ctx, "/api/set_concurrency", apitype.SetConcurrencyRequest{WorkspaceID: workspace, Name: name, Rate: &rate}, nil)
}

// ClearConcurrency has the limit hold again that the code declares.
func (c *Client) ClearConcurrency(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/clear_concurrency", apitype.ClearConcurrencyRequest{WorkspaceID: workspace, Name: name}, nil)
}
