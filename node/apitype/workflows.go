package apitype

import "encoding/json"

// Parameter is a parameter of a target. Default is JSON-encoded.
type Parameter struct {
	Name       string  `json:"name"`
	Default    *string `json:"default"`
	Annotation *string `json:"annotation"`
	Optional   bool    `json:"optional,omitempty"` // the parameter has a default that JSON cannot express exactly
	Variadic   string  `json:"variadic,omitempty"` // "*" for *args and "**" for **kwargs, which take one list or object
	// Schema is a JSON Schema for the valid arguments. Without it, any argument is accepted.
	Schema json.RawMessage `json:"schema,omitempty"`
	// SecretPaths locates the parts of an argument that have a secret type, by their keys and indexes.
	// "*" stands for all of them, and an empty path for the whole argument.
	SecretPaths [][]string `json:"secretPaths,omitempty"`
	// FormDefault is the JSON that a form shows for a default that JSON cannot express, such as a date.
	FormDefault string `json:"formDefault,omitempty"`
}

// Definition is a workflow as its module declares it, and as it is registered.
type Definition struct {
	Parameters []Parameter         `json:"parameters"`
	WaitFor    []int               `json:"waitFor"`
	Cache      *Cache              `json:"cache"`
	Defer      *Defer              `json:"defer"`
	Delay      int64               `json:"delay"`
	Retries    *Retries            `json:"retries"`
	Requires   map[string][]string `json:"requires"`
	Recurrent  bool                `json:"recurrent"`
	Timeout    int64               `json:"timeout"`
	Memo       bool                `json:"memo"`
	Durable    bool                `json:"durable,omitempty"`
	Lease      int64               `json:"lease,omitempty"`
	Priority   *int                `json:"priority,omitempty"`
	CommonOptions
	Instruction *string           `json:"instruction"` // the workflow's docstring
	Limits      *Limits           `json:"limits,omitempty"`
	Share       []string          `json:"share,omitempty"`     // the groups that may start the workflow at the desk or, as GROUP:latest, view its latest scheduled result
	Schedule    json.RawMessage   `json:"schedule,omitempty"`  // when the workflow starts automatically: the fields of a schedule
	Schedules   []json.RawMessage `json:"schedules,omitempty"` // several schedules, each with an optional name, and arguments as an object of JSON values
	Watch       json.RawMessage   `json:"watch,omitempty"`     // the alert settings: lateAfter, deadline, deadlineAt, onFailure
	Trigger     json.RawMessage   `json:"trigger,omitempty"`   // which events start the workflow automatically: the fields of a Source
	// QueuedRuns is "latest" if its runs take the current code and variables until they start.
	QueuedRuns string `json:"queuedRuns,omitempty"`
	// Edition is set if its project has that setting, which selects the defaults of code from version 0.6.0.
	Edition string `json:"edition,omitempty"`
	// TaskSignature describes the function of a Celery or Django task, for checking queued calls.
	TaskSignature json.RawMessage `json:"taskSignature,omitempty"`
	// CeleryQueue is the default queue of a Celery task.
	CeleryQueue string `json:"celeryQueue,omitempty"`
	// CeleryQueues has the queues of a Celery application, each with its concurrency limit or null. Only
	// celery/record-cancellation has it.
	CeleryQueues map[string]*int `json:"celeryQueues,omitempty"`
}

// Cache defines which earlier results may be reused. Params is true or a list of indexes.
type Cache struct {
	Params    json.RawMessage `json:"params"`
	MaxAge    *int64          `json:"maxAge"` // ms
	Namespace *string         `json:"namespace"`
	Version   *string         `json:"version"`
}

// Defer defines which arguments must be equal for a later submission to replace an earlier one.
// Params is true or a list of indexes.
type Defer struct {
	Params json.RawMessage `json:"params"`
}

// Limits are the resource limits of each process of an execution. 0 means no limit.
type Limits struct {
	Memory int64 `json:"memory,omitempty"` // bytes
	CPU    int64 `json:"cpu,omitempty"`    // seconds of CPU time
	Files  int64 `json:"files,omitempty"`  // open files
}

// Workflow describes a workflow that is registered, or that was registered when it ran.
type Workflow struct {
	Parameters    []Parameter         `json:"parameters"` // null if the workflow is not registered
	Instruction   *string             `json:"instruction"`
	Configuration *Configuration      `json:"configuration"` // null if the workflow is not registered
	Runs          map[string]RunBrief `json:"runs"`          // the newest 50, by id
}

// WorkflowSchedules summarizes the schedules of a workflow, without its backfills.
type WorkflowSchedules struct {
	Count int `json:"count"`
	// Next holds at most five schedules, soonest first. Those without a next run come last.
	Next []NamedSchedule `json:"next"`
}

// NamedSchedule is a schedule in an ordered list.
type NamedSchedule struct {
	Name     string   `json:"name"`
	Schedule Schedule `json:"schedule"`
}

// Configuration holds the options with which a workflow runs.
type Configuration struct {
	WaitFor   []int               `json:"waitFor"`
	Cache     *Cache              `json:"cache"`
	Defer     *Defer              `json:"defer"`
	Delay     int64               `json:"delay"`
	Retries   *Retries            `json:"retries"`
	Recurrent bool                `json:"recurrent"`
	Timeout   int64               `json:"timeout"`
	Requires  map[string][]string `json:"requires"`
	Memo      bool                `json:"memo"`
	Durable   bool                `json:"durable,omitempty"`
	Lease     int64               `json:"lease,omitempty"`
	Priority  *int                `json:"priority,omitempty"` // priority of its runs
	CommonOptions
	Limits *Limits `json:"limits,omitempty"`
}

// RunBrief is the summary of a run in its workflow's document.
type RunBrief struct {
	ID        string `json:"id"`
	CreatedAt int64  `json:"createdAt"`
	CreatedBy *Actor `json:"createdBy"`
}

// WorkflowSummary is a registered workflow with the outcomes of its latest runs.
type WorkflowSummary struct {
	Module      string `json:"module"`
	Target      string `json:"target"`
	Description string `json:"description,omitempty"` // the first line of its docstring
	// Runs lists the latest 30 runs, newest first.
	Runs []LatestRun `json:"runs"`
	// Truncated means that older archived runs could add to Runs.
	Truncated bool `json:"truncated,omitempty"`
	// Finished is the number of runs that Success and MedianMs describe: the latest 30 that completed
	// or failed.
	Finished int `json:"finished,omitempty"`
	// Success is the fraction of those runs that completed. It is null if there are none.
	Success *float64 `json:"success"`
	// MedianMs is the median duration of the completed runs, excluding idle time. It is null if
	// there are none.
	MedianMs *int64 `json:"medianMs"`
}

// LatestRun is one of the newest runs of a workflow.
type LatestRun struct {
	RunID       string `json:"runId"`
	CreatedAt   int64  `json:"createdAt"`
	RerunAt     int64  `json:"rerunAt,omitempty"` // when a user last reran it, ms
	CompletedAt *int64 `json:"completedAt"`
	Status      string `json:"status"`
	WaitedMs    int64  `json:"waitedMs,omitempty"` // as in the list of runs
	Schedule    string `json:"schedule,omitempty"` // the schedule or backfill that started it

	UnhandledFailures int `json:"unhandledFailures,omitempty"` // as in the list of runs
}

// MissingWorkflow is what the nodes of a workspace report about an unregistered workflow.
type MissingWorkflow struct {
	Importing   string // the node or worker that is still importing the workflow's module, or is about to register the module's workflows
	Undecorated bool   // the target is a function without a decorator
	Served      bool   // nodes serve the module, or the package that contains it
	Stale       bool   // one of these nodes loads changed code only at startup
}

// Module is an entry of the modules document: a module's registered workflows by name.
type Module struct {
	Workflows map[string]ModuleWorkflow `json:"workflows"`
}

// ModuleWorkflow lists the runs of a workflow whose root step has no outcome yet, ordered by id.
type ModuleWorkflow struct {
	ActiveRuns []string `json:"activeRuns"`
}

// RegisterManifestsRequest is the body of POST /api/register_manifests.
type RegisterManifestsRequest struct {
	WorkspaceID string                           `json:"workspaceId" check:"text"`
	Manifests   map[string]map[string]Definition `json:"manifests" check:"deferred"`      // module -> workflow -> definition. The workflows of a module replace its previous ones
	Worker      string                           `json:"worker,omitempty" check:"worker"` // id of the worker that registers them. Its schedules apply only if its code is new to the mesh; without an id they always apply
	Idempotent
}

// WatchOptions defines the conditions of a workflow that alerts monitor.
type WatchOptions struct {
	LateAfter int64  `json:"lateAfter,omitempty" check:"millis"`       // ms after its due time by which a run must have started
	Deadline  int64  `json:"deadline,omitempty" check:"millis"`        // ms after its due time by which a run must have finished
	OnFailure string `json:"onFailure,omitempty" check:"workflow,200"` // the workflow to start when a run fails, as module/name
	// DeadlineAt is the time of day, such as 07:00, by which the run of each due time must have succeeded.
	DeadlineAt string `json:"deadlineAt,omitempty"`
}

// ArchiveModuleRequest is the body of POST /api/archive_module.
type ArchiveModuleRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	ModuleName  string `json:"moduleName" check:"module"`
	Idempotent
}

// SearchQuery is the query of GET /api/search.
type SearchQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Query       string `json:"query"` // prefixes of the words in the names
	ReadQuery
}

// Matches is the response of GET /api/search.
type Matches struct {
	Matches []any `json:"matches"` // at most 20, best first
	Total   int   `json:"total"`   // the number of all matches
}

// ModuleMatch is a search result for a module. A higher score is better.
type ModuleMatch struct {
	Type  string  `json:"type"` // module
	Name  string  `json:"name"`
	Score float64 `json:"score"`
}

// TargetMatch is a search result for a workflow or task.
type TargetMatch struct {
	Type   string     `json:"type"` // workflow | task
	Module string     `json:"module"`
	Name   string     `json:"name"`
	Run    *NewestRun `json:"run"` // a workflow's newest run in memory
	Score  float64    `json:"score"`
}

// NewestRun identifies the root step of a workflow's newest run.
type NewestRun struct {
	RunID      string `json:"runId"`
	StepID     string `json:"stepId"`
	StepNumber int    `json:"stepNumber"`
	Attempt    int    `json:"attempt"`
}
