package client

import (
	"context"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The documents of pools.
type (
	Launch           = apitype.Launch
	NewLaunch        = apitype.NewLaunch
	Pool             = apitype.Pool
	PoolCost         = apitype.PoolCost
	PoolJob          = apitype.PoolJob
	PoolProblem      = apitype.PoolProblem
	PoolSpec         = apitype.PoolSpec
	SyncPoolRequest  = apitype.SyncPoolRequest
	SyncPoolResponse = apitype.SyncPoolResponse
)

// WorkerImporting is the value in Deployment.Workers for a worker that has not finished loading it.
const WorkerImporting = apitype.WorkerImporting

// Pools returns the pools of a workspace by name.
func (c *Client) Pools(ctx context.Context, workspace string) (Document[map[string]Pool], error) {
	return read[map[string]Pool](ctx, c, "/topics/workspaces/"+url.PathEscape(workspace)+"/pools", nil)
}

// EnablePool allows or stops the launches of a pool.
func (c *Client) EnablePool(ctx context.Context, workspace, name string, enabled bool) error {
	path := "/api/disable_pool"
	if enabled {
		path = "/api/enable_pool"
	}
	return c.post(ctx, call{path: path, body: apitype.PoolRequest{WorkspaceID: workspace, Name: name}, idempotent: true}, nil)
}

// RemovePool deletes a pool that has no launcher and no workers.
func (c *Client) RemovePool(ctx context.Context, workspace, name string, force bool) error {
	return c.post(ctx, call{path: "/api/remove_pool", body: apitype.RemovePoolRequest{WorkspaceID: workspace, Name: name, Force: force}}, nil)
}

// SyncPool sends a launcher's report, and returns what it must do.
func (c *Client) SyncPool(ctx context.Context, req SyncPoolRequest) (out SyncPoolResponse, err error) {
	timeout := time.Duration(req.WaitMs)*time.Millisecond + 10*time.Second
	err = c.post(ctx, call{path: "/api/sync_pool", body: req, idempotent: true, timeout: timeout}, &out)
	return out, err
}
