package client

import "context"

// CodeWouldRepeat refuses a repair that would run steps again which have succeeded. The message names them.
const CodeWouldRepeat = "would_repeat"

// RepairStep mends a step, and lets its callers go on. It is repeated as a submission is.
func (c *Client) RepairStep(ctx context.Context, workspace string, r RepairRequest) (out Repaired, err error) {
	body := map[string]any{"workspaceId": workspace, "stepId": r.Step, "arguments": r.Arguments, "note": r.Note, "alone": r.Alone, "repeat": r.Repeat, "check": r.Check}
	if r.Result != "" {
		body["result"] = r.Result
	}
	if r.ResultValue != "" {
		body["resultValue"] = r.ResultValue
	}
	err = c.change(ctx, "/api/repair_step", body, &out)
	return out, err
}

// StepValues reads the values of a step.
func (c *Client) StepValues(ctx context.Context, workspace, run, step string) (Document[StepValues], error) {
	return read[StepValues](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "values"), nil)
}
