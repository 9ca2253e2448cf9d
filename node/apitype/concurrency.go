package apitype

// Bound is a concurrency limit and a rate limit, such as "10/m". nil means no limit.
type Bound struct {
	Limit *int    `json:"limit"`
	Rate  *string `json:"rate"`
}

// Limit says how many executions that need a name may run at once, and which do.
type Limit struct {
	// Limit that holds now, null for none. A name with braces, such as customer:{id}, stands for
	// many, each with this limit.
	Limit *int `json:"limit"`
	// Rate is how many may start in a time, such as 10/m, null for any number.
	Rate     *string         `json:"rate"`
	Declared []DeclaredLimit `json:"declared"` // by the code that is served
	Set      *SetLimit       `json:"set"`      // by a person, instead of what is declared
	Running  []RunningLimit  `json:"running"`
	Waiting  int             `json:"waiting"` // queued executions that need it; at most 10000 are counted
	// Bound repeats Limit and Rate. Client.Concurrency in package client sets it.
	Bound Bound `json:"-"`
}

// DeclaredLimit is what a target declares: a limit or a rate, the other is nil.
type DeclaredLimit struct {
	Module string  `json:"module"`
	Target string  `json:"target"`
	Limit  *int    `json:"limit"`
	Rate   *string `json:"rate"`
	// Bound repeats Limit and Rate. Client.Concurrency in package client sets it.
	Bound Bound `json:"-"`
}

// SetLimit is what a person has set: a limit or a rate, the other is nil.
type SetLimit struct {
	Limit *int    `json:"limit"`
	Rate  *string `json:"rate"`
	SetAt int64   `json:"setAt"`
	SetBy *string `json:"setBy"`
	// Bound repeats Limit and Rate. Client.Concurrency in package client sets it.
	Bound Bound `json:"-"`
}

// RunningLimit is an execution that runs and needs the name.
type RunningLimit struct {
	ExecutionID string `json:"executionId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	AssignedAt  int64  `json:"assignedAt"`
}

// SetConcurrencyRequest is the body of POST /api/set_concurrency.
type SetConcurrencyRequest struct {
	WorkspaceID string  `json:"workspaceId" check:"text"`
	Name        string  `json:"name" check:"text"` // that executions need; customer:{id} stands for all customers that have no limit of their own
	Limit       *int    `json:"limit,omitempty"`   // from 0
	Rate        *string `json:"rate,omitempty"`    // instead of a limit: how many may start in a time, such as 10/m or 100/15m
	Idempotent
}

// ClearConcurrencyRequest is the body of POST /api/clear_concurrency.
type ClearConcurrencyRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Idempotent
}
