package apitype

import "encoding/json"

// Parameter of a target; Default is JSON text.
type Parameter struct {
	Name       string  `json:"name"`
	Default    *string `json:"default"`
	Annotation *string `json:"annotation"`
	Optional   bool    `json:"optional,omitempty"` // it has a default that JSON cannot express
	// Schema is a JSON Schema of what arguments may be; without it, anything.
	Schema json.RawMessage `json:"schema,omitempty"`
}

// Definition is a workflow as its module declares it, and as it is registered.
type Definition struct {
	Parameters  []Parameter         `json:"parameters"`
	WaitFor     []int               `json:"waitFor"`
	Cache       *Cache              `json:"cache"`
	Defer       *Defer              `json:"defer"`
	Delay       int64               `json:"delay"`
	Retries     *Retries            `json:"retries"`
	Requires    map[string][]string `json:"requires"`
	Recurrent   bool                `json:"recurrent"`
	Timeout     int64               `json:"timeout"`
	Memo        bool                `json:"memo"`
	Durable     bool                `json:"durable,omitempty"`
	Lease       int64               `json:"lease,omitempty"`
	Priority    *int                `json:"priority,omitempty"`
	Instruction *string             `json:"instruction"`
	Limits      *Limits             `json:"limits,omitempty"`
	Share       []string            `json:"share,omitempty"`    // the groups that may start it at the desk
	Schedule    json.RawMessage     `json:"schedule,omitempty"` // when it starts by itself: the fields of a schedule
	Watch       json.RawMessage     `json:"watch,omitempty"`    // what alerts look at: lateAfter, deadline, onFailure
	Trigger     json.RawMessage     `json:"trigger,omitempty"`  // when else it starts by itself: the fields of a Source
}

// Cache says which earlier results may be taken. Params is true or a list of indexes.
type Cache struct {
	Params    json.RawMessage `json:"params"`
	MaxAge    *int64          `json:"maxAge"` // ms
	Namespace *string         `json:"namespace"`
	Version   *string         `json:"version"`
}

// Defer says by which arguments later submissions take the place of earlier ones. Params is true or
// a list of indexes.
type Defer struct {
	Params json.RawMessage `json:"params"`
}

// Limits are the resource limits of each process of an execution. 0 means no limit.
type Limits struct {
	Memory int64 `json:"memory,omitempty"` // bytes
	CPU    int64 `json:"cpu,omitempty"`    // seconds of CPU time
	Files  int64 `json:"files,omitempty"`  // open files
}

// Workflow is a workflow that is registered, or was when it ran.
type Workflow struct {
	Parameters    []Parameter         `json:"parameters"` // null if the workflow is not registered
	Instruction   *string             `json:"instruction"`
	Configuration *Configuration      `json:"configuration"` // null if the workflow is not registered
	Runs          map[string]RunBrief `json:"runs"`          // the newest 50, by id
}

// Configuration is how a workflow is run.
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
	Priority  *int                `json:"priority,omitempty"` // of its runs
	Limits    *Limits             `json:"limits,omitempty"`
}

// RunBrief is a run in the document of its workflow.
type RunBrief struct {
	ID        string `json:"id"`
	CreatedAt int64  `json:"createdAt"`
	CreatedBy *Actor `json:"createdBy"`
}

// WorkflowSummary is a registered workflow with how its latest runs went.
type WorkflowSummary struct {
	Module      string `json:"module"`
	Target      string `json:"target"`
	Description string `json:"description,omitempty"` // the first line of its docstring
	// Runs are the latest 30 of the newest 100,000 archived ones and of those in memory, the newest
	// first.
	Runs []LatestRun `json:"runs"`
	// Success is the part of these runs that completed, of those that completed or failed; null if
	// there is none.
	Success *float64 `json:"success"`
	// MedianMs is the median duration of those that completed, without the time in which they
	// waited; null if there is none.
	MedianMs *int64 `json:"medianMs"`
}

// LatestRun is one of the newest runs of a workflow.
type LatestRun struct {
	RunID       string `json:"runId"`
	CreatedAt   int64  `json:"createdAt"`
	RerunAt     int64  `json:"rerunAt,omitempty"` // when a person has last run it again, ms
	CompletedAt *int64 `json:"completedAt"`
	Status      string `json:"status"`
	WaitedMs    int64  `json:"waitedMs,omitempty"` // as in the list of runs
}

// MissingWorkflow is what the nodes of a workspace know about an unregistered workflow.
type MissingWorkflow struct {
	Importing string // who still imports its module, or is about to register what it found there
	Plain     bool   // it is a function without a decorator
	Served    bool   // nodes serve the module, or the package that it lies in
	Stale     bool   // one of these reads changed code only when it starts
}

// RegisterManifestsRequest is the body of POST /api/register_manifests.
type RegisterManifestsRequest struct {
	WorkspaceID string                           `json:"workspaceId" check:"text"`
	Manifests   map[string]map[string]Definition `json:"manifests" check:"deferred"`      // module -> workflow -> definition. The workflows of a module replace those that it had
	Worker      string                           `json:"worker,omitempty" check:"worker"` // the id of the worker that registers them. Its schedules count only if its code is new to the mesh; without an id they always count
	Idempotent
}

// WatchOptions say what alerts check about a workflow.
type WatchOptions struct {
	LateAfter int64  `json:"lateAfter,omitempty" check:"millis"`       // ms after its due time by which a run must have started
	Deadline  int64  `json:"deadline,omitempty" check:"millis"`        // ms after its due time by which a run must have finished
	OnFailure string `json:"onFailure,omitempty" check:"workflow,200"` // the workflow to start when a run fails, as module/name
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
	Query       string `json:"query"` // beginnings of the words in the names
	ReadQuery
}
