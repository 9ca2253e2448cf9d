package apitype

// PeriodsQuery is the query of GET /api/periods.
type PeriodsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow"`         // MODULE/NAME
	Status      string `json:"status,omitempty"` // statuses, separated by commas
	// From and To select the periods that overlap a range of local months, days or hours, inclusive:
	// 2026-01, 2026-01-05 or 2026-01-05T02.
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	Dated  string `json:"dated,omitempty"`                               // true or false: only periods with or without a day
	Limit  int64  `json:"limit,omitempty" range:"1,20000" default:"100"` // 1 to 20000; default 100
	Cursor string `json:"cursor,omitempty"`                              // from the previous page
	ReadQuery
}

// MaxListedPeriods is the maximum of PeriodsQuery.Limit.
const MaxListedPeriods = 20_000

// Periods is the response of GET /api/periods.
type Periods struct {
	// Periods has the latest day first. Those without a day come last, sorted by label.
	Periods []Period     `json:"periods"`
	Total   int          `json:"total"`  // the number of periods that match the query, on all pages
	Cursor  *string      `json:"cursor"` // null on the last page
	Counts  PeriodCounts `json:"counts"` // of all periods of the workflow
	// Upstream names the workflows whose results this one uses, directly or not, and Downstream those
	// that use its results. Each comes after its own inputs.
	Upstream   []string `json:"upstream"`
	Downstream []string `json:"downstream"`
	PeriodCoverage
}

// PeriodCoverage says which runs the periods of a workflow are based on.
type PeriodCoverage struct {
	// Recorded reports that the periods outlive their runs. Otherwise they come from the runs that exist.
	Recorded bool `json:"recorded"`
	// ReadRuns is the number of finished runs without a record that were read, of all workflows.
	ReadRuns int `json:"readRuns"`
	// UnreadUnfinished is the number of unfinished runs that were left out, because there are too many.
	UnreadUnfinished int `json:"unreadUnfinished,omitempty"`
	// UnreadUntil is set if older runs without a record were not read. It is when the newest of those was created.
	UnreadUntil int64 `json:"unreadUntil,omitempty"`
	// Incomplete says why runs of this or a related workflow could not be read, if so.
	Incomplete string `json:"incomplete,omitempty"`
}

// PeriodCounts counts periods by status.
type PeriodCounts struct {
	Done      int `json:"done"`
	Running   int `json:"running"`
	Failed    int `json:"failed"`
	Missing   int `json:"missing"`
	Outdated  int `json:"outdated"`
	Dismissed int `json:"dismissed"`
}

// Period is one piece of a workflow's work, such as a day or a region.
type Period struct {
	ID string `json:"id"` // stable, and unique in Workflow
	// Workflow is the listed workflow, or its scheduled caller for a time at which that has not called it.
	Workflow    string         `json:"workflow"`
	Label       string         `json:"label"`                 // such as "2026-01-05" or "region=eu"; empty if all runs do the same work
	Day         string         `json:"day,omitempty"`         // its first local date
	Arguments   map[string]any `json:"arguments"`             // by name, without None and defaults; secrets are masked, and large values hashed
	ScheduledAt int64          `json:"scheduledAt,omitempty"` // the scheduled time of its run
	Status      string         `json:"status"`                // done, running, failed, missing, outdated or dismissed
	Why         string         `json:"why,omitempty"`         // explains the status

	RunID        string `json:"runId,omitempty"`        // the latest finished run
	RunDeleted   bool   `json:"runDeleted,omitempty"`   // retention has deleted that run
	EndedAt      int64  `json:"endedAt,omitempty"`      // when that run ended
	Version      int    `json:"version,omitempty"`      // the deployed version that it ran
	Commit       string `json:"commit,omitempty"`       // the Git commit of that version, with "+" if there were uncommitted changes
	Error        string `json:"error,omitempty"`        // why it failed
	RunningRunID string `json:"runningRunId,omitempty"` // the unfinished run

	Causes  []PeriodCause `json:"causes,omitempty"`  // what has changed since the latest finished run; at most 20
	Skipped string        `json:"skipped,omitempty"` // why a schedule has started no run
	Awaited []string      `json:"awaited,omitempty"` // the upstream workflows that must still succeed

	AwaitedDismissed []string `json:"awaitedDismissed,omitempty"` // those whose own period was dismissed
}

// PeriodCause is a change that outdates a period.
type PeriodCause struct {
	Kind   string `json:"kind"`             // refresh, upstream or code
	Target string `json:"target,omitempty"` // the task or workflow that has a new result, as MODULE/NAME
	Label  string `json:"label,omitempty"`  // the arguments or period of that result
	RunID  string `json:"runId,omitempty"`  // the run that has produced it
	At     int64  `json:"at,omitempty"`     // when
}

// PeriodCalendarQuery is the query of GET /api/period_calendar.
type PeriodCalendarQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow"`                                     // MODULE/NAME
	Unit        string `json:"unit,omitempty"`                               // hour, day, week or month; the default suits the periods
	To          string `json:"to,omitempty"`                                 // a month, day or hour in the last column; default: the latest period
	Columns     int64  `json:"columns,omitempty" range:"1,100" default:"31"` // 1 to 100; default 31
	ReadQuery
}

// PeriodCalendar is the response of GET /api/period_calendar.
type PeriodCalendar struct {
	Unit    string         `json:"unit"`
	Columns []PeriodColumn `json:"columns"` // oldest first; empty if no period has a day
	// Rows has the upstream workflows, the workflow itself, and the downstream workflows. It is empty if
	// all runs of the workflow do the same work, or are one-off jobs without a date.
	Rows    []PeriodRow `json:"rows"`
	Earlier string      `json:"earlier,omitempty"` // the value of to for the nearest earlier periods, if any
	Later   string      `json:"later,omitempty"`   // the same for later periods
	PeriodCoverage
}

// PeriodColumn is an hour, a day, a week or a month, as a range for GET /api/periods.
type PeriodColumn struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// PeriodRow summarizes the periods of one workflow.
type PeriodRow struct {
	Workflow string       `json:"workflow"`
	Relation string       `json:"relation"` // upstream, self or downstream
	Counts   PeriodCounts `json:"counts"`   // of all its periods
	Cells    []PeriodCell `json:"cells"`    // together they span all columns
	Undated  PeriodCell   `json:"undated"`  // the periods without a day
}

// PeriodCell summarizes the periods in a column, or in adjacent columns that have the same periods.
type PeriodCell struct {
	Span   int    `json:"span"`             // the number of columns
	Count  int    `json:"count"`            // the number of periods
	Status string `json:"status,omitempty"` // the worst: failed, missing, outdated, running, done, dismissed
}
