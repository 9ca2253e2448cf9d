package apitype

import "encoding/json"

// Runtime describes the environment that code from a notebook or script needs on a node.
type Runtime struct {
	Python     string `json:"python" check:"text"`                     // the Python release that the code comes from, such as 3.12
	Deployment string `json:"deployment,omitempty" check:"deployment"` // the deployment whose packages it uses; if omitted, each node uses its own packages
}

// CheckRuntimeRequest is the body of POST /api/check_runtime.
type CheckRuntimeRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Runtime
}

// RuntimeHosts lists the nodes that can run a client's code.
type RuntimeHosts struct {
	Nodes   []string          `json:"nodes"`   // node names; never empty
	Slots   int               `json:"slots"`   // total number of slots on these nodes
	Skipped map[string]string `json:"skipped"` // why the other nodes of the workspace cannot run it, by name
}

// OpenConnectionRequest is the body of POST /api/open_connection.
type OpenConnectionRequest struct {
	WorkspaceID string              `json:"workspaceId" check:"text"`
	Name        string              `json:"name" check:"target"` // shown in place of the name of a workflow
	Python      string              `json:"python" check:"text"` // the client's Python release, such as 3.12
	Priority    *int                `json:"priority,omitempty"`  // 0 to 9; default 5
	Requires    map[string][]string `json:"requires,omitempty"`  // tags that the nodes must provide
	Labels      map[string]string   `json:"labels,omitempty"`
	Deployment  string              `json:"deployment,omitempty"` // ignored: each batch of calls names its deployment
	Idempotent
}

// Connection is the response of POST /api/open_connection.
type Connection struct {
	RunID     string `json:"runId"`
	TimeoutMs int64  `json:"timeoutMs"` // the run ends if it gets no submit_calls request for this long
}

// Call is a call of a task or workflow, as the Python client encodes it.
type Call struct {
	Number    int64           `json:"number"`         // from 1, and unique within the run; a repeated number returns the same execution
	Options   json.RawMessage `json:"options"`        // the module, name, type and options of the target
	Arguments []string        `json:"arguments"`      // one encoded value for each parameter
	Code      *SentCode       `json:"code,omitempty"` // omitted if nodes serve the target
	// Edition is ignored. Clients of version 0.7.0 send it.
	Edition string `json:"edition,omitempty"`
	// EditionDefaults is as in POST /api/submit_workflow. It applies only to a workflow that nodes serve.
	EditionDefaults []string `json:"editionDefaults,omitempty"`
}

// SentCode is the code of a [Call].
type SentCode struct {
	Program      string `json:"program"`               // an encoded value with the function and the client's local modules
	Digest       string `json:"digest"`                // calls share results only if this is equal
	ProcessGroup string `json:"processGroup"`          // calls share processes only if this is equal
	CacheDigest  string `json:"cacheDigest,omitempty"` // a digest without file names and line numbers; calls also share cached results if this is equal
}

// SubmitCallsRequest is the body of POST /api/submit_calls.
type SubmitCallsRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RunID       string `json:"runId" check:"text"`
	Calls       []Call `json:"calls"` // at most 250; an empty list acts as a keepalive
	Runtime
}

// SubmitCodeRequest is the body of POST /api/submit_code.
type SubmitCodeRequest struct {
	WorkspaceID    string            `json:"workspaceId" check:"text"`
	Call           Call              `json:"call"`                                      // a call of a workflow, with its code; its number is ignored
	IdempotencyKey string            `json:"idempotencyKey,omitempty" check:"text,200"` // a workflow's submissions with the same key within 24 hours share one run
	Priority       *int              `json:"priority,omitempty"`                        // 0 to 9; default 5
	Labels         map[string]string `json:"labels,omitempty"`
	Tenant         string            `json:"tenant,omitempty"` // the customer for which it runs; the tenants of a token take turns within its share
	Runtime
	Idempotent
}

// Executions lists executions.
type Executions struct {
	ExecutionIDs []string `json:"executionIds"`
}

// AwaitCallsRequest is the body of POST /api/await_calls.
type AwaitCallsRequest struct {
	WorkspaceID  string   `json:"workspaceId" check:"text"`
	ExecutionIDs []string `json:"executionIds"`                       // 1 to 5,000
	TimeoutMs    int64    `json:"timeoutMs,omitempty" check:"millis"` // how long to wait; at most 5 minutes
}

// AwaitedCalls is the response of POST /api/await_calls.
type AwaitedCalls struct {
	Calls   map[string]AwaitedRun `json:"calls"`   // the finished and missing calls, by execution id
	Started []string              `json:"started"` // the unfinished calls that have started
	Runs    map[string]string     `json:"runs"`    // the runs that calls of workflows have started, by execution id
	// NestedRuns lists the runs that the descendants of a finished call have started, at most 100,
	// by execution id.
	NestedRuns map[string][]string `json:"nestedRuns,omitempty"`
	// NestedRunTotals has the number of all such runs, for the calls that have more than 100.
	NestedRunTotals map[string]int `json:"nestedRunTotals,omitempty"`
	// Reasons explain why calls cannot start, even with free slots. They are set only if the
	// timeout has expired.
	Reasons []string `json:"reasons,omitempty"`
}

// CancelCallsRequest is the body of POST /api/cancel_calls.
type CancelCallsRequest struct {
	WorkspaceID  string   `json:"workspaceId" check:"text"`
	ExecutionIDs []string `json:"executionIds"`         // at most 250
	OnlyQueued   bool     `json:"onlyQueued,omitempty"` // skip the calls that have started
}

// CloseConnectionRequest is the body of POST /api/close_connection.
type CloseConnectionRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RunID       string `json:"runId" check:"text"`
	Cancel      bool   `json:"cancel,omitempty"` // cancel the run even if all of its calls have finished
}
