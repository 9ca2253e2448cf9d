package apitype

// AwaitRunsRequest is the body of POST /api/await_runs.
type AwaitRunsRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	RunIDs      []string `json:"runIds"`                             // 1 to 1000
	TimeoutMs   int64    `json:"timeoutMs,omitempty" check:"millis"` // at most 300,000
}

// UnmaskResultRequest is the body of POST /api/unmask_result.
type UnmaskResultRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	ExecutionID string `json:"executionId" check:"text,200"` // RUN:STEP:ATTEMPT, or RUN for the result of its workflow
}

// CancelExecutionRequest is the body of POST /api/cancel_execution.
type CancelExecutionRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	ExecutionID string `json:"executionId" check:"text,200"` // RUN:1:1 is the whole run
	Force       bool   `json:"force,omitempty"`              // end workflows without a clean-up, or during it
	OnlyQueued  bool   `json:"onlyQueued,omitempty"`         // refuse with not_queued if its latest attempt has started
}

// RerunStepRequest is the body of POST /api/rerun_step.
type RerunStepRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"` // the run's workspace, or one that inherits from it
	StepID      string `json:"stepId" check:"text,200"`
	SameVersion bool   `json:"sameVersion,omitempty"` // use the same version of the deployed code as the latest attempt, instead of the current version
	// KeepFailures controls whether failures that a durable workflow has handled remain failures.
	// By default they are kept only in a strict run.
	KeepFailures *bool `json:"keepFailures,omitempty"`
	// AcceptChanges lets a strict run make calls that differ from those of its earlier attempts, even
	// if they repeat a call that has succeeded.
	AcceptChanges bool `json:"acceptChanges,omitempty"`
	// Reuse lists the IDs of successful steps. Each gives its result to the next new call at which a
	// strict run would stop. The ID of a rollback, from a run's error, keeps the results of its bad versions.
	Reuse []string `json:"reuse,omitempty"`
	// Accept lists the IDs of differences, from the errors of a strict run. The run no longer stops at
	// those calls. The ID of a rollback recomputes the results of its bad versions, and needs repeatSteps.
	Accept []string `json:"accept,omitempty"`
	// RepeatSteps allows the steps that have computed those results to run again.
	RepeatSteps bool `json:"repeatSteps,omitempty"`
	// Moved lists pairs of modules, as OLD=NEW. The calls of tasks that have moved between them match
	// their earlier calls.
	Moved []string `json:"moved,omitempty"`
	Idempotent
}

// AwaitRunQuery is the query of GET /api/await_run.
type AwaitRunQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"` // at most 300,000; default 30,000
	ReadQuery
}

// WhyQuery is the query of GET /api/why.
type WhyQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	Step        int64  `json:"step,omitempty" range:"1,1073741824" default:"1"` // defaults to the whole run
	ReadQuery
}

// TraceQuery is the query of GET /api/trace.
type TraceQuery struct {
	Execution string `json:"execution"`
}

// Trace is the response of GET /api/trace.
type Trace struct {
	Events []TraceEvent `json:"events"`
}
