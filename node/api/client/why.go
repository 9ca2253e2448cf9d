package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Why returns what a step is waiting for. Step 1 is the run itself.
func (c *Client) Why(ctx context.Context, workspace, run string, step int) (Document[Why], error) {
	return read[Why](ctx, c, "/api/why", apitype.WhyQuery{WorkspaceID: workspace, RunID: run, Step: int64(step)})
}
