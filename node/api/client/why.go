package client

import (
	"context"
	"net/url"
	"strconv"
)

// Why returns what a step is waiting for. Step 1 is the run itself.
func (c *Client) Why(ctx context.Context, workspace, run string, step int) (Document[Why], error) {
	return read[Why](ctx, c, "/api/why", url.Values{"workspaceId": {workspace}, "runId": {run}, "step": {strconv.Itoa(step)}})
}
