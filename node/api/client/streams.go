package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// ReadStream waits up to wait for the items of a stream, starting at index from.
func (c *Client) ReadStream(ctx context.Context, workspace, stream string, from int64, wait time.Duration) (page StreamPage, err error) {
	q := fields.EncodeQuery(apitype.ReadStreamQuery{WorkspaceID: workspace, StreamID: stream, From: from, TimeoutMs: wait.Milliseconds()})
	rep, err := c.withRetries(ctx, call{method: http.MethodGet, path: withQuery("/api/read_stream", q), timeout: wait + 10*time.Second, idempotent: true, longPoll: true})
	if err != nil {
		return page, err
	}
	if err := json.Unmarshal(rep.body, &page); err != nil {
		return page, fmt.Errorf("decode the reply to read_stream: %w", err)
	}
	return page, nil
}
