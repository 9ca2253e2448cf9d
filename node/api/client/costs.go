package client

import "context"

// Costs adds up the runs of a query, or one run. The limit of the query is that of the rows.
func (c *Client) Costs(ctx context.Context, workspace, by, run string, query RunQuery) (Document[Costs], error) {
	q := query.values(workspace)
	q.Set("by", by)
	if run != "" {
		q.Set("runId", run)
	}
	return read[Costs](ctx, c, "/api/costs", q)
}
