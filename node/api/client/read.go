package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// Document is the result of a read: the decoded value, the raw JSON, and its freshness.
type Document[T any] struct {
	Value    T
	Raw      json.RawMessage
	Index    uint64        // log index of the state that was read
	Stale    bool          // read without contacting the leader
	StaleFor time.Duration // time since the node's last contact with a leader, negative if never; valid only if Stale
	Omitted  int           // entries that the node has left out of a long list of inputs or of the queue
}

// read fetches a document. It falls back to the node's local replica if there is no quorum and the
// client allows it. params is a query type of package apitype, or nil.
func read[T any](ctx context.Context, c *Client, path string, params any) (Document[T], error) {
	var query url.Values
	if params != nil {
		query = fields.EncodeQuery(params)
	}
	return readCall[T](ctx, c, call{method: http.MethodGet, path: path, idempotent: true}, query)
}

// readCall is like read, for a call that is not a plain GET. The query is appended to its path.
func readCall[T any](ctx context.Context, c *Client, cl call, query url.Values) (Document[T], error) {
	path := cl.path
	var doc Document[T]
	stale := url.Values{"consistency": {"stale"}}
	for k, v := range query {
		stale[k] = v
	}
	if c.Stale {
		query, doc.Stale = stale, true
	}
	cl.path = withQuery(path, query)
	rep, err := c.withRetries(ctx, cl)
	fallBack := IsCode(err, CodeNoQuorum) && !doc.Stale && c.OnStale != nil
	if fallBack {
		cl.path = withQuery(path, stale)
		rep, err = c.withRetries(ctx, cl)
		doc.Stale = true
	}
	if err != nil {
		return doc, err
	}
	if n, ok := headerInt(rep.header, "Coflux-Index"); ok {
		doc.Index = uint64(n)
	}
	if n, ok := headerInt(rep.header, "Coflux-Stale-For"); ok {
		doc.StaleFor = time.Duration(n) * time.Millisecond
	}
	if n, ok := headerInt(rep.header, "Coflux-Left-Off"); ok {
		doc.Omitted = int(n)
	}
	doc.Raw = rep.body
	if err := json.Unmarshal(rep.body, &doc.Value); err != nil {
		return doc, fmt.Errorf("decode the reply to %s: %w", path, err)
	}
	if fallBack {
		c.OnStale(doc.StaleFor)
	}
	return doc, nil
}

func withQuery(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// topic builds a path such as "/topics/a/b", escaping each part as a single segment.
func topic(parts ...string) string {
	var b strings.Builder
	b.WriteString("/topics")
	for _, p := range parts {
		b.WriteByte('/')
		b.WriteString(url.PathEscape(p))
	}
	return b.String()
}

// Queue lists the queued and running executions of a workspace by id.
func (c *Client) Queue(ctx context.Context, workspace string) (Document[map[string]Queued], error) {
	return read[map[string]Queued](ctx, c, topic("workspaces", workspace, "queue"), nil)
}

// QueueTotals counts the queued and running executions of a workspace.
func (c *Client) QueueTotals(ctx context.Context, workspace string) (Document[QueueTotals], error) {
	return read[QueueTotals](ctx, c, "/api/queue_totals", apitype.QueueTotalsQuery{WorkspaceID: workspace})
}

// Sessions lists the sessions of a workspace by id.
func (c *Client) Sessions(ctx context.Context, workspace string) (Document[map[string]Session], error) {
	return read[map[string]Session](ctx, c, topic("workspaces", workspace, "sessions"), nil)
}
