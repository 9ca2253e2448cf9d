package apitype

import "encoding/json"

// SubmitWorkflowRequest is the body of POST /api/submit_workflow.
type SubmitWorkflowRequest struct {
	WorkspaceID    string              `json:"workspaceId,omitempty" check:"text"`        // needed without workspace
	Workspace      string              `json:"workspace,omitempty" check:"text"`          // its name; counts only without the id
	Module         string              `json:"module" check:"module"`                     // for example shop.flows
	Target         string              `json:"target" check:"target"`                     // the name of the workflow
	Arguments      []Argument          `json:"arguments"`                                 // by position; may be empty
	NamedArguments map[string]Argument `json:"namedArguments,omitzero"`                   // by name; the workflow must be registered then
	IdempotencyKey string              `json:"idempotencyKey,omitempty" check:"text,200"` // submissions with the same key within 24 hours are one run
	WaitFor        []int               `json:"waitFor,omitempty"`                         // indexes of arguments whose executions must be over before the start
	Delay          int64               `json:"delay,omitempty"`                           // start after so many ms
	At             int64               `json:"at,omitempty" check:"millis"`               // start at this moment, ms since 1970
	Labels         map[string]string   `json:"labels,omitempty"`                          // by which it is found later, such as "customer": "4711"
	RunOptions
	Idempotent
}

// Argument is a pair: "json" and the JSON text of an argument, "typed" and a string as on a
// command line, or "value" and a value as the Python client encodes it.
type Argument []string

// RunOptions replace the options with which a workflow is registered.
type RunOptions struct {
	Cache     *CacheOptions        `json:"cache,omitempty"`   // use an earlier result of equal arguments
	Defer     *DeferOptions        `json:"defer,omitempty"`   // of the runs that wait to start, only the newest one runs
	Timeout   int64                `json:"timeout,omitempty"` // end an attempt after so many ms; 0 = never
	Retries   *RetryOptions        `json:"retries,omitempty"`
	Recurrent bool                 `json:"recurrent,omitempty"` // run again after each null
	Memo      bool                 `json:"memo,omitempty"`      // equal calls within the run share one result
	Durable   bool                 `json:"durable,omitempty"`   // go on elsewhere when the node is lost
	Requires  map[string]TagValues `json:"requires,omitempty"`  // tags that the node has to provide
	Lease     int64                `json:"lease,omitempty"`     // ms that it may go on while its node is out of contact; 0 = as the mesh says
	Priority  *int                 `json:"priority,omitempty"`  // 0 to 9, 5 if nothing says it. Runs with a higher one start first, with all that they call
}

// CacheOptions is a [Cache] in a request.
type CacheOptions struct {
	Params    json.RawMessage `json:"params"`              // true, or the indexes of the arguments that have to be equal
	MaxAge    *int64          `json:"maxAge,omitempty"`    // ms
	Namespace *string         `json:"namespace,omitempty"` // what shares results; by default the workflow
	Version   *string         `json:"version,omitempty"`   // results of other versions are not used
}

// DeferOptions is a [Defer] in a request.
type DeferOptions struct {
	Params json.RawMessage `json:"params"` // true, or the indexes of the arguments that have to be equal
}

// RetryOptions is a [Retries] in a request.
type RetryOptions struct {
	Limit      *int  `json:"limit,omitempty"`      // how often; any number if it is left out
	BackoffMin int64 `json:"backoffMin,omitempty"` // the shortest pause, ms
	BackoffMax int64 `json:"backoffMax,omitempty"` // the longest pause, ms
}

// SubmitWorkflowResponse is the reply of POST /api/submit_workflow.
type SubmitWorkflowResponse struct {
	RunID       string `json:"runId"`
	StepID      string `json:"stepId"`      // of the workflow itself
	ExecutionID string `json:"executionId"` // of its first attempt
	WorkspaceID string `json:"workspaceId"`
	Warning     string `json:"warning,omitempty"` // why the run has older code than the files of the node that was asked
}
