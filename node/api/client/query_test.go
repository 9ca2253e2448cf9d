package client

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Each read sends its parameters, and a stale read adds one more.
func TestQueryParameters(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	runs := RunQuery{Statuses: []string{"failed", "queued"}, Workflow: "m/f", Search: "a b", Since: 1, Until: 2, Limit: 3, Before: "4.R"}
	const runsParams = "before=4.R&limit=3&search=a+b&since=1&status=failed,queued&until=2&workflow=m/f&workspaceId=W"
	logs := LogQuery{Run: "R", Execution: "R:1", Workspaces: []string{"V", "W"}, After: "a", From: 1, Level: 2, Grep: "g", Last: 3, Before: "b", Patience: time.Second}
	metrics := MetricQuery{Run: "R", Execution: "R:1", Keys: []string{"k", "l"}, After: "a"}
	audit := AuditQuery{Since: time.UnixMilli(1), Actor: "ann", Limit: 2}
	for target, send := range map[string]func(*Client){
		"/api/runs?workspaceId=W":                  func(c *Client) { _, _ = c.Runs(ctx, "W", RunQuery{Since: -1}) },
		"/api/runs?" + runsParams:                  func(c *Client) { _, _ = c.Runs(ctx, "W", runs) },
		"/api/costs?by=task&runId=R&" + runsParams: func(c *Client) { _, _ = c.Costs(ctx, "W", "task", "R", runs) },
		"/logs?run=R":                              func(c *Client) { _, _ = c.Logs(ctx, LogQuery{Run: "R"}) },
		"/logs?run=R&execution=R:1&workspaces=V,W&after=a&from=1&level=2&grep=g&last=3&before=b&patience=1000": func(c *Client) { _, _ = c.Logs(ctx, logs) },
		"/metrics?run=R&execution=R:1&keys=k,l&after=a":                                                        func(c *Client) { _, _ = c.Metrics(ctx, metrics) },
		"/api/audit?since=1&who=ann&limit=2":                                                                   func(c *Client) { _, _ = c.Audit(ctx, audit) },
		"/api/why?workspaceId=W&runId=R&step=2":                                                                func(c *Client) { _, _ = c.Why(ctx, "W", "R", 2) },
		"/topics/calendars":                                                                                    func(c *Client) { _, _ = c.Calendars(ctx, 0) },
	} {
		for _, stale := range []bool{false, true} {
			want, err := url.Parse(target)
			if err != nil {
				t.Fatal(err)
			}
			wantQuery := want.Query()
			if stale {
				wantQuery.Set("consistency", "stale")
			}
			var got url.URL
			rt := &fakeTransport{f: func(_ int, r *http.Request) (*http.Response, error) {
				got = *r.URL
				return newResponse(200, "{}")
			}}
			c := rt.client()
			c.Stale = stale
			send(c)
			if diff := cmp.Diff(wantQuery, got.Query()); diff != "" || got.Path != want.Path {
				t.Errorf("%s, stale=%v: requested %s (-want +got):\n%s", target, stale, got.Path, diff)
			}
		}
	}
}
