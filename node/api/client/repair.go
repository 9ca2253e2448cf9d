package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// CodeWouldRepeat refuses a repair that would run steps again which have succeeded. The message
// names them.
const CodeWouldRepeat = "would_repeat"

// RepairStep mends a step, and lets its callers go on. It is repeated as a submission is.
func (c *Client) RepairStep(ctx context.Context, workspace string, r RepairRequest) (out Repaired, err error) {
	err = c.change(ctx, "/api/repair_step", apitype.RepairStepRequest{WorkspaceID: workspace, RepairRequest: r}, &out)
	return out, err
}

// StepValues reads the values of a step.
func (c *Client) StepValues(ctx context.Context, workspace, run, step string) (Document[StepValues], error) {
	return read[StepValues](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "values"), nil)
}
