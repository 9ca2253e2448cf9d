package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Costs aggregates the resource usage of the runs that match a query, or of one run. The query's
// Limit applies to the rows.
func (c *Client) Costs(ctx context.Context, workspace, groupBy, run string, query RunQuery) (Document[Costs], error) {
	q := query.values(workspace)
	q.Set("by", groupBy)
	if run != "" {
		q.Set("runId", run)
	}
	return read[Costs](ctx, c, "/api/costs", q)
}

// ForgetMemory discards the memory estimate of a task or workflow. Usage reports are unaffected.
func (c *Client) ForgetMemory(ctx context.Context, workspace, module, target string) error {
	return c.change(ctx, "/api/forget_memory", apitype.ForgetMemoryRequest{WorkspaceID: workspace, Module: module, Target: target}, nil)
}
