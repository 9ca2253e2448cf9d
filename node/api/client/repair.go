package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// CodeWouldRepeat is the error code for a repair that would rerun successful steps. The message
// lists them.
const CodeWouldRepeat = "would_repeat"

// RepairStep repairs a step and resumes its callers. It retries like Submit.
func (c *Client) RepairStep(ctx context.Context, workspace string, r RepairRequest) (out Repaired, err error) {
	err = c.change(ctx, "/api/repair_step", apitype.RepairStepRequest{WorkspaceID: workspace, RepairRequest: r}, &out)
	return out, err
}

// Step returns one step of a run, with its types.
func (c *Client) Step(ctx context.Context, workspace, run, step string) (Document[Step], error) {
	return read[Step](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step), nil)
}

// StepValues reads the values of a step.
func (c *Client) StepValues(ctx context.Context, workspace, run, step string) (Document[StepValues], error) {
	return read[StepValues](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "values"), nil)
}
