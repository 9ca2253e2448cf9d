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
	// Unknown is absent if no outcome is unknown. The other fields do not include it.
	Unknown *UnknownEffects `json:"unknown,omitempty"`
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
	// FirstVersion is the oldest deployed code with which one of the runs has failed in this way.
	FirstVersion *VersionName `json:"firstVersion,omitempty"`
	Run          RunSummary   `json:"run"` // the latest failure
}

// VersionName identifies a version of a deployment.
type VersionName struct {
	Deployment string `json:"deployment"`
	Version    int    `json:"version"`
}
