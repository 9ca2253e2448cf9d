package apitype

// ChangeRunsRequest is the body of POST /api/change_runs.
type ChangeRunsRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	// Action is retry (for finished runs; without a status, for open failures), dismiss (for open
	// failures), cancel (for unfinished runs) or move (for queued runs, to the current code). With the
	// status retrying, retry starts the next attempts now.
	Action string       `json:"action" check:"text"`
	Filter RunSelection `json:"filter,omitzero" check:"deferred" filter:"true"`
	RunIDs []string     `json:"runIds,omitzero" filter:"true"` // only these runs; an empty list selects none
	// Cursor is from an earlier reply to the same request. Without it, nothing is changed.
	Cursor string `json:"cursor,omitempty"`
	// DryRun only counts the remaining runs, even with a cursor.
	DryRun bool `json:"dryRun,omitempty"`
	// RepeatSteps also retries the runs that are otherwise skipped with the code repeats_steps.
	RepeatSteps bool `json:"repeatSteps,omitempty"`
	// Accept is the ID of a difference in several strict runs, from their errors. Only those runs are
	// retried, and each makes the call at which it has stopped. With the ID of a rollback, each recomputes
	// the results of its bad versions, which needs repeatSteps.
	Accept string `json:"accept,omitempty"`
	// Reuse is like Accept, but gives that call the result of the earlier one, or keeps the bad results.
	Reuse string `json:"reuse,omitempty"`
	// Moved is as in POST /api/rerun_step.
	Moved []string `json:"moved,omitempty"`
}

// RunSelection has the filters of GET /api/runs.
type RunSelection struct {
	Status   string `json:"status,omitempty" filter:"true"`
	Workflow string `json:"workflow,omitempty" filter:"true"`
	Search   string `json:"search,omitempty" filter:"true"`
	Since    int64  `json:"since,omitempty" filter:"true"`
	Until    int64  `json:"until,omitempty" filter:"true"`
	Failure  string `json:"failure,omitempty" filter:"true"`
}

// ChangedRuns is the result for one batch of runs.
type ChangedRuns struct {
	Changed int           `json:"changed"`
	Skipped []SkippedRuns `json:"skipped"`
	Cursor  *string       `json:"cursor"` // null after the last batch
	// Total is the number of selected runs. Only a request that changes nothing gets it.
	Total *int `json:"total,omitempty"`
	// OldResults comes with Total if a retry would reuse results of earlier versions. It describes those of
	// a sample of the runs, and how to recompute them.
	OldResults string `json:"oldResults,omitempty"`
	// ArchiveError is set if some archived runs could not be read, and are left out.
	ArchiveError string `json:"archiveError,omitempty"`
}

// SkippedRuns counts the runs that were left unchanged for one reason.
type SkippedRuns struct {
	// Code is repeats_steps, unknown_outcome, called, caller_running, shared_outcome,
	// other_difference, bad_results, equal_success, or the code of an error.
	Code   string `json:"code"`
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	RunID  string `json:"runId"` // one of them
	// EqualRunID is the later run that has succeeded with the arguments of runId, for equal_success.
	EqualRunID string `json:"equalRunId,omitempty"`
}
