package client

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Audit reads the audit log. actor is the name or id of a token, or "" for all callers.
func (c *Client) Audit(ctx context.Context, since time.Time, actor string, limit int) (Document[Audit], error) {
	return c.audit(ctx, since, apitype.AuditQuery{Who: actor, Limit: int64(limit)})
}

// AuditWithoutSubmissions is like Audit, but omits submitted runs, sent events and webhook calls.
func (c *Client) AuditWithoutSubmissions(ctx context.Context, since time.Time, actor string, limit int) (Document[Audit], error) {
	return c.audit(ctx, since, apitype.AuditQuery{Who: actor, Limit: int64(limit), NoSubmissions: 1})
}

func (c *Client) audit(ctx context.Context, since time.Time, params apitype.AuditQuery) (Document[Audit], error) {
	if !since.IsZero() {
		params.Since = since.UnixMilli()
	}
	return read[Audit](ctx, c, "/api/audit", params)
}
