package client

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Audit reads the audit log. actor is the name or id of a token, or "" for all callers.
func (c *Client) Audit(ctx context.Context, since time.Time, actor string, limit int) (Document[Audit], error) {
	params := apitype.AuditQuery{Who: actor, Limit: int64(limit)}
	if !since.IsZero() {
		params.Since = since.UnixMilli()
	}
	return read[Audit](ctx, c, "/api/audit", params)
}
