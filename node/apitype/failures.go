package apitype

// OpenFailures is the value of a failure filter that selects all groups.
const OpenFailures = "open"

// UnhandledFailures is the value of a failure filter that selects the runs in Overview.Unhandled.
const UnhandledFailures = "unhandled"

// FailuresQuery is the query of GET /api/failures.
type FailuresQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow,omitempty"`              // module/name, or the name alone
	Limit       int64  `json:"limit,omitempty" range:"1,10000"` // maximum number of groups, and of unknown outcomes; default 50
	Queue       string `json:"queue,omitempty"`                 // only the runs with this value of the label queue
	ReadQuery
}

// Failures has the failed runs that were neither retried, dismissed, nor resolved by a later run.
type Failures struct {
	Groups []FailureGroup `json:"groups"` // the latest failure is first
	// Unhandled is the number of runs with failed tasks that nothing waits for. They form no groups.
	Unhandled  int `json:"unhandled,omitempty"`
	GroupCount int `json:"groupCount"`
	Total      int `json:"total"` // number of runs in all groups
	// Retrying has the groups with calls that have failed, and get another attempt. A group may be in
	// both lists. Those that keep failing come first, and then the largest.
	Retrying           []FailureGroup `json:"retrying,omitempty"`
	RetryingGroupCount int            `json:"retryingGroupCount,omitempty"`
	RetryingTotal      int            `json:"retryingTotal,omitempty"` // number of runs with such calls
	// Unknown is absent if no outcome is unknown. The other fields do not include it.
	Unknown *UnknownEffects `json:"unknown,omitempty"`
	// Missing has the oldest of the MissingCount ranges of missing times. The other fields do not include them.
	Missing      []MissingTimes `json:"missing,omitempty"`
	MissingCount int            `json:"missingCount,omitempty"`
	// ArchiveError is set if some archived runs could not be read.
	ArchiveError string `json:"archiveError,omitempty"`
}

// FailureGroup has the runs of a workflow in which the same statement has raised the same type of
// exception. Times are in milliseconds.
type FailureGroup struct {
	ID     string `json:"id"`
	Module string `json:"module"`
	Target string `json:"target"`
	// ErrorType is the name of the exception, or else error, timeout, abandoned, or cancelled for a
	// cancelled retry.
	ErrorType string `json:"errorType"`
	Task      string `json:"task,omitempty"` // the task that has raised it, unless the workflow has
	Count     int    `json:"count"`
	FirstAt   int64  `json:"firstAt"`
	LastAt    int64  `json:"lastAt"`
	// FirstVersion is the oldest deployed code that has failed in this way, even if those runs have
	// since been retried, dismissed or deleted.
	FirstVersion *VersionName `json:"firstVersion,omitempty"`
	// ReturnedIn is the version with which the error last came back after a rollback had ended it.
	ReturnedIn int `json:"returnedIn,omitempty"`
	// RollbackTo is the version before the error began, or returned after a rollback. It is omitted unless
	// that version is retained, was replaced within the last week, and does not have the current code.
	// It is also omitted if that version is known to fail.
	RollbackTo int `json:"rollbackTo,omitempty"`
	// StoppedByRollback is the ID of the rollback at whose bad results the runs have stopped. They continue
	// after a retry that has it as accept or reuse.
	StoppedByRollback string `json:"stoppedByRollback,omitempty"`
	// InCurrentVersion reports that the current deployed code has failed in this way too.
	InCurrentVersion bool       `json:"inCurrentVersion,omitempty"`
	Run              RunSummary `json:"run"` // the latest failure
	// Retries is set only for a group of retrying runs.
	Retries *GroupRetries `json:"retries,omitempty"`
}

// GroupRetries describes the calls of a group that get another attempt.
type GroupRetries struct {
	Calls int `json:"calls"`
	// NextAt is when the next attempt is due. It is in the past if one is queued or running.
	NextAt int64 `json:"nextAt"`
	// KeepsFailing reports that the retries have not helped for a minute.
	KeepsFailing bool `json:"keepsFailing"`
	// Outdated is the number of calls whose next attempts have older code than the current version. To move
	// them, pass MoveVersion to POST /api/move_started.
	Outdated    int          `json:"outdated,omitempty"`
	MoveVersion *VersionName `json:"moveVersion,omitempty"`
}

// RunRetry describes the calls of a run that have failed, and get another attempt. Except for Calls,
// it is about the one that has failed last.
type RunRetry struct {
	Calls    int    `json:"calls"`
	Group    string `json:"group"`
	Error    string `json:"error"`          // the first line of the error
	Call     string `json:"call,omitempty"` // the task that has raised it, as in read("b.csv")
	Failures int    `json:"failures"`       // number of failed attempts in a row
	NextAt   int64  `json:"nextAt"`         // when the next attempt is or was due
	Running  bool   `json:"running,omitempty"`
}

// FailureGroupQuery is the query of GET /api/failure_group.
type FailureGroupQuery struct {
	WorkspaceID string `json:"workspaceId"`
	ID          string `json:"id"`
	Period      string `json:"period,omitempty"` // as in GET /api/flow
	ReadQuery
}

// FailureGroupDetails describes a group of which some run is retained.
type FailureGroupDetails struct {
	// Group has its open failures, of which there may be none. Its run is then the latest that has had
	// the error.
	Group FailureGroup `json:"group"`
	// Retrying is omitted unless some of its runs are retrying.
	Retrying *FailureGroup `json:"retrying,omitempty"`
	// Start, StepMs, Failed, Retried and Deploys are as in GET /api/flow.
	Start   int64        `json:"start"`
	StepMs  int64        `json:"stepMs"`
	Failed  []int        `json:"failed"`
	Retried []int        `json:"retried"`
	Deploys []FlowDeploy `json:"deploys"`
	// Versions counts the failures of the retained runs, including retried attempts. The newest is first.
	Versions []VersionFailures `json:"versions"`
	// Messages has the ten most frequent errors of the Sampled latest runs that are open or retrying.
	Messages []FrequentMessage `json:"messages"`
	Sampled  int               `json:"sampled"`
	// ArchiveError is set if some archived runs could not be read.
	ArchiveError string `json:"archiveError,omitempty"`
}

// VersionFailures counts the failures of a group with one version.
type VersionFailures struct {
	VersionName
	Count int `json:"count"`
}

// FrequentMessage counts the errors that differ only in IDs, addresses and numbers other than status
// codes.
type FrequentMessage struct {
	Text  string `json:"text"` // the error of runId
	RunID string `json:"runId"`
	Count int    `json:"count"`
}

// VersionName identifies a version of a deployment.
type VersionName struct {
	Deployment string `json:"deployment"`
	Version    int    `json:"version"`
}
