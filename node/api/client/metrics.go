package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// MetricQuery selects points.
type MetricQuery struct {
	Run       string
	Execution string   // or empty
	Keys      []string // or empty = all
	After     string   // cursor
}

func (q MetricQuery) params() apitype.MetricsQuery {
	return apitype.MetricsQuery{Run: q.Run, Keys: strings.Join(q.Keys, ","), EntryFilter: apitype.EntryFilter{Execution: q.Execution, After: q.After}}
}

// Metrics reads at most 1000 points.
func (c *Client) Metrics(ctx context.Context, q MetricQuery) (Document[MetricPage], error) {
	return read[MetricPage](ctx, c, "/metrics", q.params())
}

// FollowMetrics calls f with the existing points and then with new ones. After a broken connection,
// all points are delivered again.
func (c *Client) FollowMetrics(ctx context.Context, q MetricQuery, f func([]MetricPoint) error) error {
	return c.follow(ctx, withQuery("/metrics", fields.EncodeQuery(q.params())), func(data []byte) error {
		var points []MetricPoint
		if err := json.Unmarshal(data, &points); err != nil {
			return fmt.Errorf("decode metric points: %w", err)
		}
		return f(points)
	})
}
