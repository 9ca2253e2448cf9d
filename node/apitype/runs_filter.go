package apitype

// RunFilter selects runs. It is parsed by the route of every query in this file. Only RunsQuery
// embeds it: the others document just the parameters that are useful for their routes, with their
// own descriptions. TestPartialQueriesMatch checks that they agree with it.
type RunFilter struct {
	Before string `json:"before,omitempty"` // cursor of an earlier page to continue after
	// One or more of these, separated by commas: queued, running, waiting (for a user), completed,
	// failed (includes abandoned runs), cancelled, abandoned, backlog (queued runs that are due and have
	// not started), retrying (runs with a call that has failed, and gets another attempt).
	Status   string `json:"status,omitempty"`
	Workflow string `json:"workflow,omitempty"`                        // module/name, or the name alone
	Since    int64  `json:"since,omitempty" range:"0,100000000000000"` // only runs created at or after this time, ms
	Until    int64  `json:"until,omitempty" range:"0,100000000000000"` // only runs created before this time, ms
	Search   string `json:"search,omitempty"`                          // words that must appear in ids, arguments, errors or question titles. by:ann, node:alpha and schedule:nightly select by who started a run and where it ran. Quotes group "two words"
}

// RunsQuery is the query of GET /api/runs.
type RunsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Limit       int64  `json:"limit,omitempty" range:"1,500"` // 1 to 500; default 50
	RunFilter
	// Only failed runs that nobody has dealt with: open for all of them, or the ID of a group. With
	// unhandled, the runs with failed tasks that nothing waits for. With the status retrying, a group
	// also selects its retrying runs.
	Failure string `json:"failure,omitempty"`
	Count   int64  `json:"count,omitempty" range:"0,1"` // 1 adds the total
	// Also count the runs of this many recent hours by status, at most 168. Of the other
	// parameters, only workflow affects the counts.
	Hours int64 `json:"hours,omitempty" range:"0,168"`
	// Like hours, but each entry of the result covers a minute. At most 180.
	Minutes int64 `json:"minutes,omitempty" range:"0,180"`
	ReadQuery
}

// CostsQuery is the query of GET /api/costs and GET /api/costs.csv.
type CostsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	By          string `json:"by,omitempty"`                              // workflow, task, run, person, node, label, or label:NAME; default workflow
	RunID       string `json:"runId,omitempty"`                           // only this run, regardless of the other filters
	Since       int64  `json:"since,omitempty" range:"0,100000000000000"` // only runs created at or after this time, ms; defaults to 30 days before until
	Until       int64  `json:"until,omitempty" range:"0,100000000000000"` // only runs created before this time
	Workflow    string `json:"workflow,omitempty"`                        // workflow, status and search work as for /api/runs
	Status      string `json:"status,omitempty"`
	Search      string `json:"search,omitempty"`
	Limit       int64  `json:"limit,omitempty" range:"1,2147483647"` // maximum number of rows; default 100, or unlimited for the CSV file
	ReadQuery
}

// UsualQuery is the query of GET /api/usual.
type UsualQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow"` // workflow name, or module/name
}

// Durations holds the typical durations of a workflow's tasks.
type Durations struct {
	Runs  int                     `json:"runs"`  // number of runs sampled: the latest successful ones
	Tasks map[string]TaskDuration `json:"tasks"` // by module/name
}

// TaskDuration is the typical duration of a task.
type TaskDuration struct {
	MedianMs int64 `json:"medianMs"` // median of the successful attempts
	Steps    int   `json:"steps"`
}

// DaysQuery is the query of GET /api/days.
type DaysQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Workflow    string `json:"workflow,omitempty"`                       // workflow name, or module/name
	Days        int64  `json:"days,omitempty" range:"1,90" default:"30"` // 1 to 90; default 30
	Timezone    string `json:"timezone,omitempty"`                       // for example Europe/Berlin; default UTC
}

// Days holds the run counts of recent days by workflow and status.
type Days struct {
	Days []int64 `json:"days"` // start of each day, ms; the last is today
	// Workflows maps module/name to the number of runs started on each day, by status.
	Workflows map[string][]map[string]int `json:"workflows"`
}
