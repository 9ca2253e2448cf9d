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

// AuditWithoutRuns is like Audit, but omits submissions, events, cancellations, reruns and moves.
func (c *Client) AuditWithoutRuns(ctx context.Context, since time.Time, actor string, limit int) (Document[Audit], error) {
	return c.audit(ctx, since, apitype.AuditQuery{Who: actor, Limit: int64(limit), NoRuns: 1})
}

func (c *Client) audit(ctx context.Context, since time.Time, params apitype.AuditQuery) (Document[Audit], error) {
	if !since.IsZero() {
		params.Since = since.UnixMilli()
	}
	return read[Audit](ctx, c, "/api/audit", params)
}
