package apitype

import "encoding/json"

// SubmitWorkflowRequest is the body of POST /api/submit_workflow.
type SubmitWorkflowRequest struct {
	WorkspaceID    string              `json:"workspaceId,omitempty" check:"text"`        // required unless workspace is set
	Workspace      string              `json:"workspace,omitempty" check:"text"`          // workspace name; ignored if workspaceId is set
	Module         string              `json:"module" check:"module"`                     // for example shop.flows
	Target         string              `json:"target" check:"target"`                     // the name of the workflow
	Arguments      []Argument          `json:"arguments"`                                 // by position; may be empty
	NamedArguments map[string]Argument `json:"namedArguments,omitzero"`                   // by name; requires the workflow to be registered
	Signature      string              `json:"signature,omitempty"`                       // the parameters for which arguments were given, such as (ref,cents); each then goes to the parameter of that name
	IdempotencyKey string              `json:"idempotencyKey,omitempty" check:"text,200"` // a workflow's submissions with the same key within 24 hours share one run
	WaitFor        []int               `json:"waitFor,omitempty"`                         // indexes of arguments whose executions must finish before the run starts
	Delay          int64               `json:"delay,omitempty"`                           // start after this many ms
	At             int64               `json:"at,omitempty" check:"millis"`               // start at this time, ms since 1970
	Labels         map[string]string   `json:"labels,omitempty"`                          // labels for finding the run later, such as "customer": "4711"
	Refresh        *Refresh            `json:"refresh,omitempty"`                         // ignore cached results, and replace them
	Tenant         string              `json:"tenant,omitempty"`                          // the customer for which it runs; the tenants of a token take turns within its share
	// EditionDefaults names the options of this request that the mesh completes with their defaults:
	// "backoff" replaces the backoff of retries, and "code" adds a hash of the code to the cache's version.
	EditionDefaults []string `json:"editionDefaults,omitempty"`
	RunOptions
	Idempotent
}

// Refresh makes a run ignore cached results and replace them. It includes the workflows that the
// run calls.
type Refresh struct {
	Tasks []string `json:"tasks,omitempty"` // only these, as NAME or MODULE/NAME, and the cached calls that contain them; omit for all
}

// Argument is a pair: "json" and the JSON text of an argument, "typed" and a string as on a
// command line, or "value" and a value as the Python client encodes it.
type Argument []string

// RunOptions overrides the options with which a workflow is registered.
type RunOptions struct {
	Cache     *CacheOptions        `json:"cache,omitempty"`   // reuse an earlier result for equal arguments
	Defer     *DeferOptions        `json:"defer,omitempty"`   // debounce: of the runs that are waiting to start, only the newest one runs
	Timeout   int64                `json:"timeout,omitempty"` // stop an attempt after this many ms; 0 = never
	Retries   *RetryOptions        `json:"retries,omitempty"`
	Recurrent bool                 `json:"recurrent,omitempty"` // rerun after each null result
	Memo      bool                 `json:"memo,omitempty"`      // memoize: identical calls within the run share one result
	Durable   bool                 `json:"durable,omitempty"`   // resume on another node if the node is lost
	Requires  map[string]TagValues `json:"requires,omitempty"`  // tags that the node must provide
	Lease     int64                `json:"lease,omitempty"`     // how long the run may continue while its node is out of contact, ms; 0 = the mesh's setting
	Priority  *int                 `json:"priority,omitempty"`  // 0 to 9; default 5. Runs with a higher priority start first, along with everything that they call
	CommonOptions
}

// CacheOptions is a [Cache] in a request.
type CacheOptions struct {
	Params    json.RawMessage `json:"params"`              // true, or the indexes of the arguments that must be equal
	MaxAge    *int64          `json:"maxAge,omitempty"`    // ms
	Namespace *string         `json:"namespace,omitempty"` // scope in which results are shared; defaults to the workflow
	Version   *string         `json:"version,omitempty"`   // results of other versions are not used
}

// DeferOptions is a [Defer] in a request.
type DeferOptions struct {
	Params json.RawMessage `json:"params"` // true, or the indexes of the arguments that must be equal
}

// RetryOptions is a [Retries] in a request.
type RetryOptions struct {
	Limit       *int  `json:"limit,omitempty"`       // maximum number of retries; unlimited if omitted
	BackoffMin  int64 `json:"backoffMin,omitempty"`  // minimum delay, ms
	BackoffMax  int64 `json:"backoffMax,omitempty"`  // maximum delay, ms
	Exponential bool  `json:"exponential,omitempty"` // double the delay with each failure, with jitter
}

// SubmitWorkflowResponse is the response of POST /api/submit_workflow.
type SubmitWorkflowResponse struct {
	RunID       string `json:"runId"`
	StepID      string `json:"stepId"`      // step of the workflow itself
	ExecutionID string `json:"executionId"` // first attempt of that step
	WorkspaceID string `json:"workspaceId"`
	Warning     string `json:"warning,omitempty"` // why the run uses older code than the files on the node that received the request, or belongs to another workflow
}

// SubmitWorkflowsRequest is the body of POST /api/submit_workflows.
type SubmitWorkflowsRequest struct {
	WorkspaceID string       `json:"workspaceId" check:"text"`                      // a submission need not repeat it
	Submissions []Submission `json:"submissions" check:"deferred" items:"separate"` // at most 1000; give each its own requestId to make retries safe
}

// Submission is the body of POST /api/submit_workflow, with its trace context.
type Submission struct {
	SubmitWorkflowRequest
	Traceparent string `json:"traceparent,omitempty"` // replaces the trace context in the headers
	Tracestate  string `json:"tracestate,omitempty"`  // belongs to traceparent
}

// SubmitWorkflowsResponse is the response of POST /api/submit_workflows.
type SubmitWorkflowsResponse struct {
	Results []SubmissionResult `json:"results"` // one for each submission, in order
}

// SubmissionResult is the outcome of one of several submissions.
type SubmissionResult struct {
	Status  int    `json:"status"`            // the HTTP status that the submission would have on its own
	RunID   string `json:"runId,omitempty"`   // set if the status is 200
	Warning string `json:"warning,omitempty"` // why the run uses older code than the files on the node that received the request, or belongs to another workflow
	Error   *Error `json:"error,omitempty"`   // set for any other status
}
