package client

import (
	"context"
	"net/url"
	"strconv"
	"time"
)

// Audit reads the audit log. actor is the name or id of a token, or "" for all callers.
func (c *Client) Audit(ctx context.Context, since time.Time, actor string, limit int) (Document[Audit], error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if !since.IsZero() {
		q.Set("since", strconv.FormatInt(since.UnixMilli(), 10))
	}
	if actor != "" {
		q.Set("who", actor)
	}
	return read[Audit](ctx, c, "/api/audit", q)
}
