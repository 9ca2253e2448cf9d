package apitype

// AwaitRunsRequest is the body of POST /api/await_runs.
type AwaitRunsRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	RunIDs      []string `json:"runIds"`                             // 1 to 1000
	TimeoutMs   int64    `json:"timeoutMs,omitempty" check:"millis"` // at most 300,000
}

// CancelExecutionRequest is the body of POST /api/cancel_execution.
type CancelExecutionRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	ExecutionID string `json:"executionId" check:"text,200"` // RUN:1:1 is the whole run
}

// RerunStepRequest is the body of POST /api/rerun_step.
type RerunStepRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"` // that of the run, or one that is based on it
	StepID      string `json:"stepId" check:"text,200"`
	SameVersion bool   `json:"sameVersion,omitempty"` // run the version of the deployed code that the latest attempt had, instead of the current one
	// KeepFailures says whether failures that a durable workflow has handled stay failures. By
	// default they do only in a strict run.
	KeepFailures *bool `json:"keepFailures,omitempty"`
	Idempotent
}

// RunsQuery is the query of GET /api/runs.
type RunsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Limit       int    `json:"limit,omitempty"`  // 1 to 500; 50 if it is left out
	Before      string `json:"before,omitempty"` // the cursor of an earlier page: go on behind it
	// one or more, with commas: queued, running, waiting (for a person), completed, failed (with
	// the abandoned ones), cancelled, abandoned
	Status   string `json:"status,omitempty"`
	Workflow string `json:"workflow,omitempty"` // module/name, or the name alone
	Since    int64  `json:"since,omitempty"`    // created then or later, ms
	Until    int64  `json:"until,omitempty"`    // created earlier, ms
	Search   string `json:"search,omitempty"`   // words that they must have: in ids, arguments, errors, and titles of questions. by:ann, node:alpha and schedule:nightly name who started them, and where they ran. "Two words" belong together
	// also count the runs of so many last hours by their status, at most 168. Of the other
	// parameters, only workflow matters for this
	Hours int `json:"hours,omitempty"`
	ReadQuery
}

// AwaitRunQuery is the query of GET /api/await_run.
type AwaitRunQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"` // at most 300,000; 30,000 if it is left out
	ReadQuery
}

// WhyQuery is the query of GET /api/why.
type WhyQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	Step        int64  `json:"step,omitempty" range:"1,1073741824" default:"1"` // the whole run if it is left out
	ReadQuery
}

// UsualQuery is the query of GET /api/usual.
type UsualQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow"` // its name, or module/name
}

// DaysQuery is the query of GET /api/days.
type DaysQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow,omitempty"`                       // its name, or module/name
	Days        int64  `json:"days,omitempty" range:"1,90" default:"30"` // 1 to 90, 30 if not given
	Timezone    string `json:"timezone,omitempty"`                       // for example Europe/Berlin; UTC if not given
}

// TraceQuery is the query of GET /api/trace.
type TraceQuery struct {
	Execution string `json:"execution"`
}

// Trace is the reply of GET /api/trace.
type Trace struct {
	Events []TraceEvent `json:"events"`
}
