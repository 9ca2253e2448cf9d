package client

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// AuditQuery selects entries of the audit log.
type AuditQuery struct {
	Since  time.Time // zero for all
	Actor  string    // the name or id of a token, or "" for all callers
	Limit  int
	NoRuns bool // omit submissions, events, cancellations, reruns and moves
}

// Audit reads the audit log.
func (c *Client) Audit(ctx context.Context, query AuditQuery) (Document[Audit], error) {
	params := apitype.AuditQuery{Who: query.Actor, Limit: int64(query.Limit)}
	if !query.Since.IsZero() {
		params.Since = query.Since.UnixMilli()
	}
	if query.NoRuns {
		params.NoRuns = 1
	}
	return read[Audit](ctx, c, "/api/audit", params)
}
