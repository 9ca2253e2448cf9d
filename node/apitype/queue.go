package apitype

// Queued is an execution that has no result yet.
type Queued struct {
	Module       string              `json:"module"`
	Target       string              `json:"target"`
	RunID        string              `json:"runId"`
	StepID       string              `json:"stepId"`
	StepNumber   int                 `json:"stepNumber"`
	Attempt      int                 `json:"attempt"`
	ExecuteAfter *int64              `json:"executeAfter"` // earliest start time
	CreatedAt    int64               `json:"createdAt"`
	AssignedAt   *int64              `json:"assignedAt"`       // null until it is assigned
	Node         *string             `json:"node"`             // null until it is assigned
	Dependencies []string            `json:"dependencies"`     // executions that it waits for
	Inputs       []string            `json:"inputs,omitempty"` // questions whose answers it waits for
	Events       []string            `json:"events,omitempty"` // keys of the events that it waits for
	Requires     map[string][]string `json:"requires"`
	// Reason explains why no session could run the execution, even with free slots.
	Reason *string `json:"reason"`
	// Order explains which run is scheduled next, if runs compete for free capacity.
	Order string `json:"order,omitempty"`
}

// QueueQuery is the query of GET /topics/workspaces/{workspace}/queue.
type QueueQuery struct {
	Running int64 `json:"running,omitempty" range:"0,1"`                   // 1 lists only the executions that a node or worker is running
	Limit   int64 `json:"limit,omitempty" range:"1,10000" default:"10000"` // at most 10,000. The Coflux-Left-Off header reports the number omitted
	ReadQuery
}

// QueueTotalsQuery is the query of GET /api/queue_totals.
type QueueTotalsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	ReadQuery
}

// QueueTotals counts all executions of a workspace that have no result yet.
type QueueTotals struct {
	Total   QueueCounts            `json:"total"`
	Targets map[string]QueueCounts `json:"targets"` // by task or workflow, as module/name
	Queues  map[string]QueueCounts `json:"queues"`  // the first steps of runs by their label queue, such as Celery tasks
}

// QueueCounts counts executions by their state.
type QueueCounts struct {
	Running   int   `json:"running"`            // assigned to a node or worker
	Queued    int   `json:"queued"`             // ready to start
	Waiting   int   `json:"waiting"`            // suspended, or waiting for their arguments
	Scheduled int   `json:"scheduled"`          // delayed, or between retries
	OldestAt  int64 `json:"oldestAt,omitempty"` // when the oldest queued one was due, ms
}
