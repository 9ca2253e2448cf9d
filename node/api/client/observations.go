package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// StepObservations returns the observations of a step, which is identified by its number.
func (c *Client) StepObservations(ctx context.Context, workspace, run, step string) (Document[StepObservations], error) {
	return read[StepObservations](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "observations"), nil)
}

// RerunOptions are the options of RerunAccepting and RerunMoved.
type RerunOptions struct {
	// SameVersion uses the same version of the deployed code as the latest attempt.
	SameVersion bool
	// KeepFailures controls whether failures that a durable workflow has handled remain failures.
	// If it is nil, they are kept only in a strict run.
	KeepFailures *bool
	// AcceptChanges lets a strict run make calls that differ from those of its earlier attempts, even
	// if they repeat a call that has succeeded.
	AcceptChanges bool
	// RepeatSteps allows accepting the ID of a rollback, which recomputes the results of its bad versions.
	RepeatSteps bool
}

// RerunAccepting reruns a step. reuse lists the earlier steps whose results it keeps. accept lists the IDs of
// differences, from the errors of a strict run, at which it no longer stops.
func (c *Client) RerunAccepting(ctx context.Context, workspace, step string, o RerunOptions, reuse, accept []string) (out Rerun, err error) {
	return c.RerunMoved(ctx, workspace, step, o, reuse, accept, nil)
}

// RerunMoved is like RerunAccepting. moved lists pairs of modules, as OLD=NEW. The calls of tasks that
// have moved between them match their earlier calls.
func (c *Client) RerunMoved(ctx context.Context, workspace, step string, o RerunOptions, reuse, accept, moved []string) (out Rerun, err error) {
	req := apitype.RerunStepRequest{WorkspaceID: workspace, StepID: step, SameVersion: o.SameVersion, KeepFailures: o.KeepFailures, AcceptChanges: o.AcceptChanges, Reuse: reuse, Accept: accept, Moved: moved}
	req.RepeatSteps = o.RepeatSteps
	return out, c.change(ctx, "/api/rerun_step", req, &out)
}
