package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

// MetricQuery selects points.
type MetricQuery struct {
	Run       string
	Execution string   // or empty
	Keys      []string // or empty = all
	After     string   // cursor
}

func (q MetricQuery) path() string {
	v := url.Values{"run": {q.Run}}
	if q.Execution != "" {
		v.Set("execution", q.Execution)
	}
	if len(q.Keys) > 0 {
		v.Set("keys", strings.Join(q.Keys, ","))
	}
	if q.After != "" {
		v.Set("after", q.After)
	}
	return withQuery("/metrics", v)
}

// Metrics reads at most 1000 points.
func (c *Client) Metrics(ctx context.Context, q MetricQuery) (Document[MetricPage], error) {
	return read[MetricPage](ctx, c, q.path(), nil)
}

// FollowMetrics calls f with the existing points and then with new ones. After a broken connection,
// all points are delivered again.
func (c *Client) FollowMetrics(ctx context.Context, q MetricQuery, f func([]MetricPoint) error) error {
	return c.follow(ctx, q.path(), func(data []byte) error {
		var points []MetricPoint
		if err := json.Unmarshal(data, &points); err != nil {
			return fmt.Errorf("decode metric points: %w", err)
		}
		return f(points)
	})
}
