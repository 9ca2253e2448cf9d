package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// SearchLogs searches the logs of the newest runs that match a query, for lines of at least a level that match
// the regular expression grep. To search older runs, set runs.Before to the cursor of the page.
func (c *Client) SearchLogs(
	ctx context.Context, workspace string, runs RunQuery, grep string, level int,
) (Document[LogSearchPage], error) {
	return read[LogSearchPage](ctx, c, "/api/search_logs", apitype.LogSearchQuery{
		WorkspaceID: workspace,
		Grep:        grep,
		Level:       int64(level),
		RunFilter:   runs.params(workspace).RunFilter,
		Failure:     runs.Failure,
	})
}
