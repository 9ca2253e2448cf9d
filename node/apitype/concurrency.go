package apitype

// Limit describes a named limit: how many executions may run concurrently, and which are running.
type Limit struct {
	// Limit is the limit in effect, or null if there is none. A name with braces, such as
	// customer:{id}, represents many names, each with this limit.
	Limit *int `json:"limit"`
	// Rate is how many executions may start per period, such as 10/m, or null if unlimited.
	Rate     *string         `json:"rate"`
	Declared []DeclaredLimit `json:"declared"` // limits declared in the served code
	Set      *SetLimit       `json:"set"`      // limit set by a user, which overrides the declared ones
	Running  []RunningLimit  `json:"running"`
	Waiting  int             `json:"waiting"` // queued executions subject to the limit; a name with braces counts those whose own name is not listed
	// Project is the limit in the pyproject.toml of a deployment. It overrides declared, and set overrides it.
	Project *DeploymentLimit `json:"project,omitempty"`
}

// DeploymentLimit is a limit that a deployment declares in its settings.
type DeploymentLimit struct {
	Deployment string  `json:"deployment"`
	Limit      *int    `json:"limit"`
	Rate       *string `json:"rate"`
}

// DeclaredLimit is the limit or rate that a target declares. The other field is nil.
type DeclaredLimit struct {
	Module string  `json:"module"`
	Target string  `json:"target"`
	Limit  *int    `json:"limit"`
	Rate   *string `json:"rate"`
}

// SetLimit is the limit or rate that a user has set. The other field is nil.
type SetLimit struct {
	Limit *int    `json:"limit"`
	Rate  *string `json:"rate"`
	SetAt int64   `json:"setAt"`
	SetBy *string `json:"setBy"`
}

// RunningLimit is an execution that counts toward the limit. If it has not started, but keeps the
// limit from an earlier attempt, AssignedAt is the time at which it was created.
type RunningLimit struct {
	ExecutionID string `json:"executionId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	AssignedAt  int64  `json:"assignedAt"`
}

// SetConcurrencyRequest is the body of POST /api/set_concurrency.
type SetConcurrencyRequest struct {
	WorkspaceID string  `json:"workspaceId" check:"text"`
	Name        string  `json:"name" check:"text"` // name of the limit; customer:{id} applies to all customers without a limit of their own
	Limit       *int    `json:"limit,omitempty"`   // 0 or more
	Rate        *string `json:"rate,omitempty"`    // instead of a limit: how many executions may start per period, such as 10/m or 100/15m
	Idempotent
}

// ClearConcurrencyRequest is the body of POST /api/clear_concurrency.
type ClearConcurrencyRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Idempotent
}
