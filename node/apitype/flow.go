package apitype

// FlowQuery is the query of GET /api/flow.
type FlowQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow,omitempty"` // module/name, or the name alone
	Period      string `json:"period,omitempty"`   // hour, day or week; default hour
	ReadQuery
}

// Flow counts the retained runs over time. Each list of numbers has an entry for each step, and the
// last step is in progress. Times are in milliseconds.
type Flow struct {
	Start     int64 `json:"start"`
	StepMs    int64 `json:"stepMs"`
	Completed []int `json:"completed"`
	Failed    []int `json:"failed"`  // includes the runs that were retried later
	Backlog   []int `json:"backlog"` // runs that were due, but had not started, at the end of the step
	// WaitMs is the mean time in the backlog of the runs that started in the step, or null.
	WaitMs  []*int64     `json:"waitMs"`
	Deploys []FlowDeploy `json:"deploys"` // the retained versions of the period, oldest first
	Queued  int          `json:"queued"`  // the current backlog
	// StartsPerMinute is the current rate, or 0 if too few runs have started.
	StartsPerMinute float64 `json:"startsPerMinute"`
	// DoneAt is when the backlog will be empty at that rate. It is omitted unless the backlog shrinks.
	DoneAt int64 `json:"doneAt,omitempty"`
	// ArchiveError is set if some archived runs could not be read.
	ArchiveError string `json:"archiveError,omitempty"`
}

// FlowDeploy is a deploy or a rollback.
type FlowDeploy struct {
	At int64 `json:"at"`
	VersionName
}
