package client

import "context"

// Costs aggregates the resource usage of the runs that match a query, or of one run. The query's
// Limit applies to the rows.
func (c *Client) Costs(ctx context.Context, workspace, by, run string, query RunQuery) (Document[Costs], error) {
	q := query.values(workspace)
	q.Set("by", by)
	if run != "" {
		q.Set("runId", run)
	}
	return read[Costs](ctx, c, "/api/costs", q)
}
