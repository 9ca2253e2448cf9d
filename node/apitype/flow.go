package apitype

// FlowQuery is the query of GET /api/flow.
type FlowQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow,omitempty"` // module/name, or the name alone
	Period      string `json:"period,omitempty"`   // 15m, hour, day or week; default hour
	Queue       string `json:"queue,omitempty"`    // only the runs with this value of the label queue
	ReadQuery
}

// Flow counts the retained runs over time. Each list of numbers has an entry for each step, and the
// last step is in progress. Times are in milliseconds.
type Flow struct {
	Start     int64 `json:"start"`
	StepMs    int64 `json:"stepMs"`
	Completed []int `json:"completed"`
	Failed    []int `json:"failed"`  // includes the runs that were retried later
	Retried   []int `json:"retried"` // failed attempts of workflows and tasks that were retried automatically
	Backlog   []int `json:"backlog"` // runs that were due, but had not started, at the end of the step
	// WaitMs is the mean time in the backlog of the runs that started in the step, or null.
	WaitMs  []*int64     `json:"waitMs"`
	Deploys []FlowDeploy `json:"deploys"` // the retained versions of the period, oldest first
	Queued  int          `json:"queued"`  // the current backlog
	// StartsPerMinute is the current rate, or 0 if too few runs have started.
	StartsPerMinute float64 `json:"startsPerMinute"`
	// DoneAt is when the backlog will be empty at that rate. It is omitted unless the backlog shrinks.
	DoneAt int64 `json:"doneAt,omitempty"`
	// Queues has up to 50 of QueueCount queues, whichever one the query selects. Those with the most
	// queued runs and open failures come first.
	Queues     []FlowQueue `json:"queues,omitempty"`
	QueueCount int         `json:"queueCount,omitempty"`
	// ArchiveError is set if some archived runs could not be read.
	ArchiveError string `json:"archiveError,omitempty"`
}

// FlowQueue counts the runs with one value of the label queue, such as the tasks of a Celery queue.
type FlowQueue struct {
	Name         string `json:"name"`
	Limit        *int   `json:"limit,omitempty"` // the concurrency limit of the Celery queue
	Queued       int    `json:"queued"`
	Running      int    `json:"running"`
	Completed    int    `json:"completed"` // in the period
	OpenFailures int    `json:"openFailures"`
}

// FlowDeploy is a deploy or a rollback.
type FlowDeploy struct {
	At int64 `json:"at"`
	VersionName
}
