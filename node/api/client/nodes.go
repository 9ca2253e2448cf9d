package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Nodes lists the members of the mesh. It does not need a quorum.
func (c *Client) Nodes(ctx context.Context) (Document[Nodes], error) {
	return read[Nodes](ctx, c, "/api/nodes", nil)
}

// LoseNode declares that the machine of an unreachable node is powered off.
func (c *Client) LoseNode(ctx context.Context, node string) error {
	return c.change(ctx, "/api/lose_node", apitype.LoseNodeRequest{Node: node}, nil)
}

// DrainNode stops the assignment of new work to a node or worker, identified by id or name. If undo
// is true, it ends the drain instead.
func (c *Client) DrainNode(ctx context.Context, node string, undo bool) error {
	return c.change(ctx, "/api/drain_node", apitype.DrainNodeRequest{Node: node, Back: undo}, nil)
}

// SetLease sets the default lease: how long an execution may be out of contact, unless its task
// overrides it.
func (c *Client) SetLease(ctx context.Context, lease time.Duration) error {
	return c.change(ctx, "/api/set_lease", apitype.SetLeaseRequest{Lease: lease.Milliseconds()}, nil)
}

// CreateJoinToken creates a token that lets machines join the mesh. uses is the maximum number of
// machines.
func (c *Client) CreateJoinToken(ctx context.Context, uses int, ttl time.Duration) (doc Document[JoinToken], err error) {
	reply, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/create_join_token", idempotent: true, body: apitype.CreateJoinTokenRequest{Uses: &uses, TTL: new(int64(ttl / time.Second))}})
	if err != nil {
		return doc, err
	}
	doc.Raw = reply.body
	return doc, json.Unmarshal(reply.body, &doc.Value)
}

// Resume resumes work in a mesh that was recovered or restored. holdNewKeys also holds the once=
// calls of new runs, until ReleaseAllOnceKeys.
func (c *Client) Resume(ctx context.Context, holdNewKeys bool) error {
	return c.change(ctx, "/api/resume", apitype.ResumeRequest{HoldNewKeys: holdNewKeys}, nil)
}

// RemoveNode starts the removal of a node, identified by id or name. destroyed declares that its
// data is lost.
func (c *Client) RemoveNode(ctx context.Context, node string, destroyed bool) (Document[Removal], error) {
	return c.sendRemovalRequest(ctx, apitype.RemoveNodeRequest{Node: node, Destroyed: destroyed})
}

// RemovalOf returns the progress of a node's removal.
func (c *Client) RemovalOf(ctx context.Context, node string) (Document[Removal], error) {
	return c.sendRemovalRequest(ctx, apitype.RemoveNodeRequest{Node: node, Action: "look"})
}

// KeepNode cancels the removal of a node that has not left yet.
func (c *Client) KeepNode(ctx context.Context, node string) (Document[Removal], error) {
	return c.sendRemovalRequest(ctx, apitype.RemoveNodeRequest{Node: node, Action: "cancel"})
}

func (c *Client) sendRemovalRequest(ctx context.Context, body apitype.RemoveNodeRequest) (doc Document[Removal], err error) {
	reply, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/remove_node", idempotent: true, body: body})
	if err != nil {
		return doc, err
	}
	doc.Raw = reply.body
	return doc, json.Unmarshal(reply.body, &doc.Value)
}

// Discover returns the node's version.
func (c *Client) Discover(ctx context.Context) (Document[Discovery], error) {
	return read[Discovery](ctx, c, "/api/discover", nil)
}

// Healthz returns nil if the node's process responds.
func (c *Client) Healthz(ctx context.Context) error {
	_, err := c.withRetries(ctx, call{method: http.MethodGet, path: "/healthz"})
	return err
}

// Readyz returns nil if a leader is known and the node's replica has caught up. It does not retry.
func (c *Client) Readyz(ctx context.Context) error {
	_, err := c.withRetries(ctx, call{method: http.MethodGet, path: "/readyz"})
	var apiErr *Error
	var doc struct{ Reason string }
	if errors.As(err, &apiErr) && json.Unmarshal([]byte(apiErr.Message), &doc) == nil && doc.Reason != "" {
		return errors.New(doc.Reason)
	}
	return err
}

// Trace returns the stages of an execution that this node has recorded.
func (c *Client) Trace(ctx context.Context, execution string) (Document[struct {
	Events []TraceEvent `json:"events"`
}], error) {
	return read[struct {
		Events []TraceEvent `json:"events"`
	}](ctx, c, "/api/trace", apitype.TraceQuery{Execution: execution})
}
