package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// RunCheck describes how the current code compares with the calls that a run has recorded.
type RunCheck = apitype.RunCheck

// CheckOptions are the options of CheckRun.
type CheckOptions struct {
	// Rerun checks a rerun even if the run has not finished. By default, such a run is checked as it
	// would continue after MoveRun.
	Rerun bool
	// KeepFailures is as in RerunOptions, and applies only with Rerun.
	KeepFailures *bool
	// OnlyChanged skips the replay unless different code has made successful calls. The status is then
	// "unknown".
	OnlyChanged bool
}

// CheckRun replays the workflow function of a durable run with the current code. It starts no call
// and does not change the run.
func (c *Client) CheckRun(ctx context.Context, workspace, run string, o CheckOptions) (out RunCheck, err error) {
	req := apitype.CheckRunRequest{WorkspaceID: workspace, RunID: run, Rerun: o.Rerun, KeepFailures: o.KeepFailures, OnlyChanged: o.OnlyChanged}
	err = c.post(ctx, call{path: "/api/check_run", body: req, idempotent: true, timeout: -1}, &out)
	return out, err
}

// MoveRun continues an unfinished durable run on the current code. It does not check the run first.
func (c *Client) MoveRun(ctx context.Context, workspace, run string) (out Rerun, err error) {
	err = c.change(ctx, "/api/move_run", apitype.MoveRunRequest{WorkspaceID: workspace, RunID: run}, &out)
	return out, err
}
