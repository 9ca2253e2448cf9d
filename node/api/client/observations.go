package client

import "context"

// StepObservations are what a step of a durable run has observed, and replays when it resumes.
type StepObservations struct {
	Observations []Observation `json:"observations"` // oldest first
	// HandledFailure is set if the step made calls after a failure that a rerun would forget. It says
	// which step has failed, and what was called afterwards.
	HandledFailure string `json:"handledFailure,omitempty"`
	Strict         bool   `json:"strict"` // the run keeps such failures by default
}

// Observation is one record of StepObservations.
type Observation struct {
	// Kind is winner, loser, empty, failure, uncaught, result, timer, now, sleep, call, done or site.
	Kind string `json:"kind"`
	// Subject is the handle or timer that was observed, or the length of a sleep in milliseconds.
	Subject string `json:"subject,omitempty"`
	At      int64  `json:"at,omitempty"`    // what now() returned, or when a sleep began, ms
	Count   int64  `json:"count,omitempty"` // of empty polls or timers in a row
}

// StepObservations reads what a step has observed. The step is given by its number.
func (c *Client) StepObservations(ctx context.Context, workspace, run, step string) (Document[StepObservations], error) {
	return read[StepObservations](ctx, c, topic("workspaces", workspace, "runs", run, "steps", step, "observations"), nil)
}

// RerunOptions are the options of RerunWith.
type RerunOptions struct {
	// SameVersion uses the version of deployed code that the latest attempt had.
	SameVersion bool
	// KeepFailures says whether failures that a durable workflow has handled stay failures. If it is
	// nil, they stay only in a strict run.
	KeepFailures *bool
}

// RerunWith is RerunStep with options.
func (c *Client) RerunWith(ctx context.Context, workspace, step string, o RerunOptions) (out Rerun, err error) {
	body := map[string]any{"workspaceId": workspace, "stepId": step}
	if o.SameVersion {
		body["sameVersion"] = true
	}
	if o.KeepFailures != nil {
		body["keepFailures"] = *o.KeepFailures
	}
	return out, c.change(ctx, "/api/rerun_step", body, &out)
}
