package apitype

// Queued is an execution without result.
type Queued struct {
	Module       string              `json:"module"`
	Target       string              `json:"target"`
	RunID        string              `json:"runId"`
	StepID       string              `json:"stepId"`
	StepNumber   int                 `json:"stepNumber"`
	Attempt      int                 `json:"attempt"`
	ExecuteAfter *int64              `json:"executeAfter"` // it does not start before
	CreatedAt    int64               `json:"createdAt"`
	AssignedAt   *int64              `json:"assignedAt"`       // null while it waits
	Node         *string             `json:"node"`             // null while it waits
	Dependencies []string            `json:"dependencies"`     // executions that it waits for
	Inputs       []string            `json:"inputs,omitempty"` // questions whose answers it waits for
	Requires     map[string][]string `json:"requires"`
	// Reason says why no session could take it, however many slots were free.
	Reason *string `json:"reason"`
}

// QueueQuery is the query of GET /topics/workspaces/{workspace}/queue.
type QueueQuery struct {
	Limit int64 `json:"limit,omitempty" range:"1,10000" default:"10000"` // at most 10,000. The header Coflux-Left-Off says how many more there are
	ReadQuery
}
