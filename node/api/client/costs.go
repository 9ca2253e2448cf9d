package client

import (
	"context"
	"maps"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// Costs aggregates the resource usage of the runs that match a query, or of one run. The query's
// Limit applies to the rows.
func (c *Client) Costs(ctx context.Context, workspace, groupBy, run string, query RunQuery) (Document[Costs], error) {
	q := fields.EncodeQuery(query.params(workspace))
	maps.Copy(q, fields.EncodeQuery(apitype.CostsQuery{WorkspaceID: workspace, By: groupBy, RunID: run}))
	return readCall[Costs](ctx, c, call{method: http.MethodGet, path: "/api/costs", idempotent: true}, q)
}

// ForgetMemory discards the memory estimate of a task or workflow. Usage reports are unaffected.
func (c *Client) ForgetMemory(ctx context.Context, workspace, module, target string) error {
	return c.change(ctx, "/api/forget_memory", apitype.ForgetMemoryRequest{WorkspaceID: workspace, Module: module, Target: target}, nil)
}
