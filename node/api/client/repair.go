package client

import (
	"context"
	"encoding/json"
)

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

// Repaired is what a repair has started.
type Repaired struct {
	ExecutionID string `json:"executionId"` // the first new attempt
	GoesOn      string `json:"goesOn"`      // the outermost run whose workflow has a new attempt; empty if there is none
}

// Repair is what a person has done in an attempt.
type Repair struct {
	HandedIn  bool   `json:"handedIn,omitempty"`  // its result was given by hand
	Arguments []int  `json:"arguments,omitempty"` // the positions of those that were replaced, from 1
	Before    string `json:"before,omitempty"`    // what they were before, in short
	Texts     []int  `json:"texts,omitempty"`     // the positions of those that were texts before
	Note      string `json:"note,omitempty"`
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

// StepValues is what a step needs to run on another machine.
type StepValues struct {
	Module    string       `json:"module"`
	Target    string       `json:"target"`
	Arguments []ExactValue `json:"arguments"`
	Outside   bool         `json:"outside"` // people gave the arguments, so annotations say what they become
	Items     int          `json:"items"`   // how many calls it makes, if it is a batch
	// ScheduledAt is the time for which its run was planned, ms, and Zone the time zone of that.
	ScheduledAt int64  `json:"scheduledAt"`
	Zone        string `json:"zone"`
	// Calls are those that it has made and that have succeeded, and Results the values of the executions to which any of the values refers, by id.
	Calls   []FinishedCall        `json:"calls"`
	Results map[string]ExactValue `json:"results"`
	Cut     bool                  `json:"cut"` // there are more than these
	// HashSeed is the PYTHONHASHSEED of the mesh, unless the environment of a node sets one.
	HashSeed int64 `json:"hashSeed,omitempty"`
	// Batches are the finished batches of its maps, or the step itself if it is one. Their arguments
	// are the items and the settings of the batch. Older nodes leave the field out.
	Batches []FinishedCall `json:"batches"`
}

// FinishedCall is a call with its result.
type FinishedCall struct {
	Module    string       `json:"module"`
	Target    string       `json:"target"`
	Arguments []ExactValue `json:"arguments"`
	Result    ExactValue   `json:"result"`
}

// ExactValue is a value with all that Python needs to make it again.
type ExactValue struct {
	Value  json.RawMessage `json:"value"`            // as in the document of a run
	Exact  string          `json:"exact,omitempty"`  // a pickle, base64
	Masked bool            `json:"masked,omitempty"` // it has *** in place of a secret
}

// StepValues reads the values of a step.
func (c *Client) StepValues(ctx context.Context, workspace, run, step string) (Document[StepValues], error) {
	return read[StepValues](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "values"), nil)
}
