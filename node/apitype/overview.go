package apitype

// OverviewQuery is the query of GET /api/overview.
type OverviewQuery struct {
	WorkspaceID string `json:"workspaceId"`
	ReadQuery
}

// Overview summarizes the runs of a workspace. Each list has at most 50 entries. Times are in
// milliseconds.
type Overview struct {
	// Failing groups the runs of /api/failures by schedule, trigger, webhook or workflow. The latest
	// failure is first.
	Failing      []RunGroup `json:"failing"`
	FailingCount int        `json:"failingCount"`
	// Unhandled is like Failing, for the runs that have unhandledFailures. A run is listed for 7 days,
	// or until it is dismissed, or a later run of its schedule or with its arguments completes without
	// any. A later run does not resolve the run of a trigger or webhook. Both fields are omitted if
	// there are none.
	Unhandled      []RunGroup `json:"unhandled,omitempty"`
	UnhandledCount int        `json:"unhandledCount,omitempty"`
	// Retrying is as in /api/failures. The runs are also in Queued or Running.
	Retrying      []FailureGroup `json:"retrying,omitempty"`
	RetryingCount int            `json:"retryingCount,omitempty"`
	// Queued has an entry for each schedule or workflow whose runs wait for a node, oldest first.
	Queued      []RunGroup `json:"queued"`
	QueuedCount int        `json:"queuedCount"`
	// Running lists the runs in progress: slow ones, then those that are executing, oldest first.
	// It includes runs that have ended while some of their steps are still executing.
	Running      []ActiveRun `json:"running"`
	RunningCount int         `json:"runningCount"`
	// Questions lists the questions that runs are waiting for, oldest first.
	Questions     []OpenQuestion `json:"questions"`
	QuestionCount int            `json:"questionCount"`
	// CaughtUp names the schedules that skipped their latest due time, but have succeeded since.
	CaughtUp []string `json:"caughtUp,omitempty"`
	// LastDay counts the runs that were created in the last 24 hours, by status.
	LastDay map[string]int `json:"lastDay"`
	// HasRuns is false if the workspace has no runs, whether archived or not.
	HasRuns bool `json:"hasRuns"`
	// Truncated indicates that the node is still counting older archived runs, which could add to
	// Failing.
	Truncated bool `json:"truncated,omitempty"`
	// ArchiveError is set if some archived runs could not be read.
	ArchiveError string `json:"archiveError,omitempty"`
}

// RunGroup is a set of failed or queued runs of one workflow.
type RunGroup struct {
	Run    RunSummary `json:"run"`              // the latest failed run, or the longest queued one
	Count  int        `json:"count"`            // number of runs
	Since  int64      `json:"since"`            // when the first run failed or was queued
	Reason string     `json:"reason,omitempty"` // why the queued run has not started
	// Blocked reports that no node could start the queued run, even with a free slot.
	Blocked bool `json:"blocked,omitempty"`
	// Trigger or Webhook is set if each failed run is for an event of the workflow's trigger, or
	// for a request to that webhook.
	Trigger bool   `json:"trigger,omitempty"`
	Webhook string `json:"webhook,omitempty"`
}

// ActiveRun is a run in progress.
type ActiveRun struct {
	// Blocked reports that no node could start the step in Reason, even with a free slot.
	Blocked bool `json:"blocked,omitempty"`

	Run   RunSummary `json:"run"`
	Nodes []string   `json:"nodes"` // names of the nodes and workers that are executing its steps
	// Reason explains what the run is waiting for, if at most one of its steps is executing.
	Reason string `json:"reason,omitempty"`
	// MedianMs is the median duration of similar runs. It is set only if the run is slow: its
	// current attempt has taken twice as long, and at least five minutes longer.
	MedianMs int64 `json:"medianMs,omitempty"`
}

// OpenQuestion is a question that a run is waiting for.
type OpenQuestion struct {
	Run       RunSummary `json:"run"`  // has only the ID if the run belongs to another workspace
	Text      string     `json:"text"` // the title and first line
	CreatedAt int64      `json:"createdAt"`
}
