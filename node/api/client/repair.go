package client

import "context"

// CodeWouldRepeat refuses a repair that would run steps again which have succeeded. The message names them.
const CodeWouldRepeat = "would_repeat"

// RepairRequest mends a step. With neither Arguments nor Result, it goes on with the current code.
type RepairRequest struct {
	Step      string            `json:"stepId"`
	Arguments map[string]string `json:"arguments,omitempty"` // JSON texts that replace arguments, by their position from 1
	Result    string            `json:"result,omitempty"`    // a JSON text that is handed in instead of running the step
	Note      string            `json:"note,omitempty"`      // why; the run shows it
	Alone     bool              `json:"alone,omitempty"`     // the workflow is not run again, although it has failed
	Repeat    bool              `json:"repeat,omitempty"`    // steps that have succeeded may run again
	Check     bool              `json:"check,omitempty"`     // nothing is changed, but a refusal is the same
	// ResultValue replaces Result. It is a Python value as the Python client encodes arguments.
	ResultValue string `json:"resultValue,omitempty"`
}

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
