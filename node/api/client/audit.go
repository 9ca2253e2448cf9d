package client

import (
	"context"
	"net/url"
	"strconv"
	"time"
)

// Audit reads the audit log. who is the name or id of a token, or "" for everyone.
func (c *Client) Audit(ctx context.Context, since time.Time, who string, limit int) (Document[Audit], error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if !since.IsZero() {
		q.Set("since", strconv.FormatInt(since.UnixMilli(), 10))
	}
	if who != "" {
		q.Set("who", who)
	}
	return read[Audit](ctx, c, "/api/audit", q)
}
