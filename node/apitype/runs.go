package apitype

import "strconv"

// Run is the run document.
type Run struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *Actor              `json:"createdBy"`
	Schedule  string              `json:"schedule"` // the schedule that started the run
	Labels    map[string]string   `json:"labels"`
	Parent    *ExecRef            `json:"parent"`
	Requires  map[string][]string `json:"requires"`
	Steps     map[string]*Step    `json:"steps"` // by step id
	// ValuesExpiredAt is when retention removed the large values, files and assets of the run.
	ValuesExpiredAt int64 `json:"valuesExpiredAt,omitempty"`
	// Refresh is set if the run replaces cached results.
	Refresh *Refresh `json:"refresh,omitempty"`
	// UnhandledFailures is the number of tasks that have failed permanently although nothing has
	// received their errors. It does not affect the status. A task counts once the steps that hold its
	// handle have ended. A stream has it only in its first event.
	UnhandledFailures int `json:"unhandledFailures,omitempty"`
	// UnhandledError describes one of those failures, as in "ValueError: no address in send(2)".
	UnhandledError string `json:"unhandledError,omitempty"`
}

// RunDoc is the server's form of [Run].
type RunDoc struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *Actor              `json:"createdBy"`
	Schedule  string              `json:"schedule,omitempty"` // the schedule that started it
	Labels    map[string]string   `json:"labels,omitempty"`
	Parent    *ExecRef            `json:"parent"`   // the calling execution; null for a submitted run
	Requires  map[string][]string `json:"requires"` // tags that nodes must provide, for all steps
	Steps     map[string]*StepDoc `json:"steps"`    // by id; step 1 is the workflow itself
	// ValuesExpiredAt is when retention removed the large values, files and assets of the run.
	ValuesExpiredAt int64 `json:"valuesExpiredAt,omitempty"`
	// Refresh is set if the run replaces cached results.
	Refresh *Refresh `json:"refresh,omitempty"`
	// UnhandledFailures is the number of tasks that have failed permanently although nothing has
	// received their errors. It does not affect the status. A task counts once the steps that hold its
	// handle have ended. A stream has it only in its first event.
	UnhandledFailures int `json:"unhandledFailures,omitempty"`
	// UnhandledError describes one of those failures, as in "ValueError: no address in send(2)".
	UnhandledError string `json:"unhandledError,omitempty"`
	// Dismissed indicates that a user has dismissed its failure.
	Dismissed bool `json:"dismissed,omitempty"`
}

// Step is a step of a run.
type Step struct {
	StepNumber int                   `json:"stepNumber"`
	Module     string                `json:"module"`
	Target     string                `json:"target"`
	ParentID   *string               `json:"parentId"`
	Arguments  []Value               `json:"arguments"`
	Parameters []string              `json:"parameters,omitempty"` // the names for which the arguments were given, if they are known
	Retries    *Retries              `json:"retries"`              // nil = none
	Durable    bool                  `json:"durable"`
	Items      int                   `json:"items"` // number of calls, for a batch
	CreatedAt  int64                 `json:"createdAt"`
	Executions map[string]*Execution `json:"executions"` // by attempt number
	// Streams holds the streams that the step wrote, by id. Checkpoints holds the checkpoints
	// visible to its next attempt, by name.
	Streams     map[string]StreamFacts `json:"streams"`
	Checkpoints map[string]Value       `json:"checkpoints"`
	// Item is set if the step represents a map item from an earlier batch.
	Item *BatchItem `json:"item,omitempty"`
	// Events lists the step's latest event waits, oldest first.
	Events []EventWait `json:"events,omitempty"`
	// Types is set in the document of a single step, if the node knows the step's annotations.
	Types *FunctionTypes `json:"types,omitempty"`
}

// StepDoc is the server's form of [Step].
type StepDoc struct {
	StepNumber  int                      `json:"stepNumber"`
	Module      string                   `json:"module"`
	Target      string                   `json:"target"`
	ParentID    *string                  `json:"parentId"` // the execution that called it
	Arguments   []*ValueDoc              `json:"arguments"`
	Parameters  []string                 `json:"parameters,omitempty"` // the names for which the arguments were given, if they are known
	CacheConfig *Cache                   `json:"cacheConfig"`
	CacheKey    *string                  `json:"cacheKey"`
	MemoKey     *string                  `json:"memoKey"`
	Retries     *Retries                 `json:"retries"`
	Recurrent   bool                     `json:"recurrent"`
	Durable     bool                     `json:"durable,omitempty"`
	Items       int                      `json:"items,omitempty"` // number of sequential calls, for a batch of task.map()
	Item        *BatchItem               `json:"item,omitempty"`  // set if the step represents an item from an earlier batch
	Timeout     int64                    `json:"timeout"`         // per attempt, ms; 0 = none
	Requires    map[string][]string      `json:"requires"`        // tags that the node must provide
	CreatedAt   int64                    `json:"createdAt"`
	Executions  map[string]*ExecutionDoc `json:"executions"`            // by attempt
	Streams     map[string]StreamFacts   `json:"streams,omitempty"`     // streams that it wrote, by id
	Checkpoints map[string]*ValueDoc     `json:"checkpoints,omitempty"` // checkpoints visible to its next attempt, by name
	Events      []EventWait              `json:"events,omitempty"`      // its latest 1,000 event waits, oldest first
	// Types is set in the document of a single step, if the node knows the step's annotations.
	Types *FunctionTypes `json:"types,omitempty"`
}

// BatchItem identifies where a map item was first called.
type BatchItem struct {
	Batch int `json:"batch"` // the number of the batch's step
	Index int `json:"index"` // the item's position in the map, from 0
	// Retried reports that the item failed in the batch, and that this step retries it.
	Retried bool `json:"retried,omitempty"`
}

// Retries is the retry policy of a step. A nil Limit means unlimited retries.
type Retries struct {
	Limit       *int  `json:"limit"`
	BackoffMin  int64 `json:"backoffMin"`            // ms
	BackoffMax  int64 `json:"backoffMax"`            // ms
	Exponential bool  `json:"exponential,omitempty"` // the delay doubles with each failure, with jitter
}

// Execution is one attempt of a step.
type Execution struct {
	ExecutionID  string                  `json:"executionId"`
	CreatedAt    int64                   `json:"createdAt"`
	ExecuteAfter *int64                  `json:"executeAfter"`
	AssignedAt   *int64                  `json:"assignedAt"`
	CompletedAt  *int64                  `json:"completedAt"`
	Groups       map[string]*string      `json:"groups"`
	Assets       map[string]AssetSummary `json:"assets"` // assets that it created, by id
	Children     []Child                 `json:"children"`
	Result       *Result                 `json:"result"`
	Node         *string                 `json:"node"` // name of the node that ran it
	// SilentSince is when contact with its node was lost, or nil if the node is in contact.
	SilentSince  *int64                      `json:"silentSince"`
	Dependencies map[string]Dependency       `json:"dependencies"` // what it waits for, by id
	Metrics      map[string]MetricDefinition `json:"metrics"`
	// Reason explains why no node could run this execution, or the one that it waits for, even with
	// free slots.
	Reason      string `json:"reason"`
	Used        *Usage `json:"used"`        // resource usage; nil until its node has reported it
	FailedItems int    `json:"failedItems"` // number of failed calls in a batch
	Inline      bool   `json:"inline"`      // it runs in its caller's process
	// CreatedBy is the user who reran the step, and Repair describes that user's changes.
	// Deployment or Files identifies the code that ran.
	CreatedBy  *Actor    `json:"createdBy"`
	Repair     *Repair   `json:"repair"`
	Deployment *Deployed `json:"deployment"`
	Files      string    `json:"files"`
	// Released reports that a durable workflow has given up its process while it waits for its calls.
	Released bool `json:"released,omitempty"`
	// CachedFrom is nil unless it has used a cached result.
	CachedFrom *CacheOrigin `json:"cachedFrom,omitempty"`
	// Warnings report where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings"`
	// CleanupDeadline is set while a workflow cleans up after a cancellation or a timeout. It is the
	// time at which it will be ended, ms.
	CleanupDeadline int64 `json:"cleanupDeadline,omitempty"`
}

// ExecutionDoc is the server's form of [Execution].
type ExecutionDoc struct {
	ExecutionID  string                  `json:"executionId"`
	WorkspaceID  string                  `json:"workspaceId"`
	Node         *string                 `json:"node"`                  // name of the assigned node
	SilentSince  *int64                  `json:"silentSince,omitempty"` // when contact with its node was lost
	CreatedAt    int64                   `json:"createdAt"`
	CreatedBy    *Actor                  `json:"createdBy"`
	ExecuteAfter *int64                  `json:"executeAfter"` // earliest start time
	AssignedAt   *int64                  `json:"assignedAt"`   // when it was assigned to a node
	CompletedAt  *int64                  `json:"completedAt"`
	Groups       map[string]*string      `json:"groups"`       // names of the groups that it opened, by number
	Assets       map[string]AssetSummary `json:"assets"`       // assets that it created, by id
	Dependencies map[string]any          `json:"dependencies"` // what it waited for or read, by id
	Children     []Child                 `json:"children"`     // calls that it made, in order
	Inputs       map[string]InputStatus  `json:"inputs"`       // questions that it asked, by id
	Result       any                     `json:"result"`       // null until it has ended
	Metrics      map[string]any          `json:"metrics"`      // how its metrics are plotted, by name
	// Released reports that a durable workflow has given up its process while it waits for its calls.
	Released bool `json:"released,omitempty"`
	// Reason explains why no session could run this execution, or the one that it waits for, even
	// with free slots.
	Reason string `json:"reason,omitempty"`
	// Deployment is the deployed code that the execution runs, as long as that version is retained.
	// Files is a prefix of the digest of the node's local files for the module: executions with the
	// same digest run the same code.
	Deployment *Deployed `json:"deployment,omitempty"`
	Files      string    `json:"files,omitempty"`
	// CachedFrom is where its result comes from, if it has used a cached one.
	CachedFrom *CacheOrigin `json:"cachedFrom,omitempty"`
	// Inline reports that it runs in its caller's process, whose usage includes it.
	Inline bool `json:"inline,omitempty"`
	// Used is the resource usage. It is omitted until the node has reported it.
	Used *Usage `json:"used,omitempty"`
	// FailedItems is the number of calls in a batch that failed permanently. The log lists them.
	FailedItems int `json:"failedItems,omitempty"`
	// Repair describes the changes made by the user who created the attempt.
	Repair *Repair `json:"repair,omitempty"`
	// Warnings report where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings,omitempty"`
	// CleanupDeadline is set while a workflow cleans up after a cancellation or a timeout. It is the
	// time at which it will be ended, ms.
	CleanupDeadline int64 `json:"cleanupDeadline,omitempty"`
}

// Dependency is something that an execution waits for, or has waited for. Status applies to inputs,
// and is nil while the input is open.
type Dependency struct {
	Type   string  `json:"type"` // result | input | asset
	Status *string `json:"status"`
}

// ResultDependency is the variant of [Dependency] for the result of an execution.
type ResultDependency struct {
	Type      string  `json:"type"`
	Execution ExecRef `json:"execution"`
}

// StreamDependency is the variant of [Dependency] for a stream.
type StreamDependency struct {
	Type     string `json:"type"`
	StreamID string `json:"streamId"`
}

// InputDependency is the variant of [Dependency] for an input.
type InputDependency struct {
	Type    string `json:"type"`
	InputID string `json:"inputId"`
	InputStatus
}

// Asks reports whether the execution is waiting for a user's answer.
func (e *Execution) Asks() bool {
	for _, d := range e.Dependencies {
		if d.Type == "input" && d.Status == nil {
			return e.Result == nil
		}
	}
	return false
}

// Child is a step that an execution submitted.
type Child struct {
	StepID  string `json:"stepId"`
	Attempt int    `json:"attempt"`
	GroupID *int   `json:"groupId"` // the number of the group in which it was called
}

// Latest returns the step's newest attempt, by number. It is nil for a step without executions.
func (s *Step) Latest() (attempt int, e *Execution) {
	for key, x := range s.Executions {
		if n, err := strconv.Atoi(key); err == nil && n > attempt {
			attempt, e = n, x
		}
	}
	return attempt, e
}

// Failed returns the failed result that the attempt retries, or nil if it is not a retry.
func (s *Step) Failed(attempt int) *Result {
	for _, x := range s.Executions {
		if x.Result != nil && x.Result.Retry != nil && *x.Result.Retry == attempt {
			return x.Result
		}
	}
	return nil
}

// Suspended reports whether the attempt follows one that was suspended.
func (s *Step) Suspended(attempt int) bool {
	for _, x := range s.Executions {
		if x.Result != nil && x.Result.Type == ResultSuspended && x.Result.Successor != nil && *x.Result.Successor == attempt {
			return true
		}
	}
	return false
}

// Submitted identifies the run, step and execution that a submission created.
type Submitted struct {
	WorkspaceID string `json:"-"`
	RunID       string `json:"runId"`
	StepID      string `json:"stepId"`
	ExecutionID string `json:"executionId"`
	Warning     string `json:"warning,omitempty"` // set if the run uses outdated code, with the reason
}

// Rerun identifies the attempt that a rerun created.
type Rerun struct {
	ExecutionID string `json:"executionId"` // id of the new attempt
	Attempt     int    `json:"attempt"`
	Warning     string `json:"warning,omitempty"` // why the attempt uses older code than the node's files
	// Staying is set after a move if a task of the run is still retried with older code, and says why.
	Staying string `json:"staying,omitempty"`
}

// RunSummary is an entry in the list of runs.
type RunSummary struct {
	RunID       string            `json:"runId"`
	Parent      string            `json:"parent,omitempty"` // the run that called the workflow; omitted if it was started externally
	Module      string            `json:"module"`
	Target      string            `json:"target"`
	CreatedAt   int64             `json:"createdAt"`
	RerunAt     int64             `json:"rerunAt,omitempty"` // when a user last reran the workflow, ms
	CompletedAt *int64            `json:"completedAt"`
	Status      string            `json:"status"`           // queued, running, waiting (for a user), completed, failed, cancelled or abandoned
	Writes      bool              `json:"writes,omitempty"` // some steps are still writing streams, even if the run has completed
	Steps       int               `json:"steps"`
	Arguments   string            `json:"arguments,omitempty"` // short human-readable preview
	Error       string            `json:"error,omitempty"`     // the first line of the error, or why the run was cancelled or abandoned
	Call        string            `json:"call,omitempty"`      // the task in which the error was raised, as in read("b.csv"); omitted if it was the workflow itself
	By          string            `json:"by,omitempty"`        // who started the run, if known
	Schedule    string            `json:"schedule,omitempty"`  // the schedule that started the run
	WaitedMs    int64             `json:"waitedMs,omitempty"`  // how long the run was idle: queued, or waiting for its start time or for a user
	StartsAt    int64             `json:"startsAt,omitempty"`  // scheduled start, ms, if the run is waiting for it
	Labels      map[string]string `json:"labels,omitempty"`
	Question    string            `json:"question,omitempty"` // the first line of the question that the run waits for
	Event       string            `json:"event,omitempty"`    // the key of an event that the run waits for
	Priority    *int              `json:"priority,omitempty"` // 0 to 9; omitted for the default, 5, and for archived runs
	// CleanupDeadline is set while a workflow cleans up after a cancellation or a timeout. It is the
	// time at which it will be ended, ms.
	CleanupDeadline int64 `json:"cleanupDeadline,omitempty"`
	// ExecutionID is the latest attempt of the workflow, which is used to cancel an unfinished run.
	// Archived runs have none.
	ExecutionID string `json:"executionId,omitempty"`
	// UnhandledFailures is the number of tasks that have failed permanently although nothing has
	// received their errors. It does not affect the status. A task counts once the steps that hold its
	// handle have ended.
	UnhandledFailures int `json:"unhandledFailures,omitempty"`
	// UnhandledError describes one of those failures, as in "ValueError: no address in send(2)".
	UnhandledError string `json:"unhandledError,omitempty"`
	// Dismissed indicates that a user has dismissed its failure.
	Dismissed bool `json:"dismissed,omitempty"`
	// Retry is set while the workflow or one of its tasks is retried. It does not affect the status.
	Retry *RunRetry `json:"retry,omitempty"`
}

// RunPage is a page of runs, newest first. Cursor, if set, requests the next page.
type RunPage struct {
	Runs   []RunSummary `json:"runs"`
	Cursor *string      `json:"cursor"` // cursor of the next page; null on the last page
	// Total is the number of runs on all pages, if count or failure is set. It is omitted if some
	// archived runs could not be read, or are still being counted.
	Total *int `json:"total,omitempty"`
	// Searched indicates that the runs were filtered by the search parameter.
	Searched bool `json:"searched,omitempty"`
	// Hours holds the run counts per hour for recent hours, oldest first, if the hours parameter is
	// set.
	Hours []Hour `json:"hours,omitempty"`
}

// Hour counts the runs that were created in one hour.
type Hour struct {
	At     int64          `json:"at"`     // start of the hour, ms
	Counts map[string]int `json:"counts"` // runs by status
}

// Awaited is the response to one long poll.
type Awaited struct {
	Done   bool    `json:"done"`
	Index  uint64  `json:"index"`
	Result *Result `json:"result"`
	// Reasons explain why executions that the run waits for cannot start, even with free slots.
	Reasons []string `json:"reasons"`
	// Questions lists the ids of the inputs that the run waits for.
	Questions []string `json:"questions"`
	// Warnings are those of the workflow's last attempt, once it has finished.
	Warnings []string `json:"warnings,omitempty"`
}

// AwaitedDoc is the server's form of [Awaited], the response of GET /api/await_run.
type AwaitedDoc struct {
	Done   bool   `json:"done"`   // false if the timeout expired
	Index  uint64 `json:"index"`  // log index of the state that was read
	Result any    `json:"result"` // null until the run has finished
	// Reasons explain why executions that the run waits for cannot start, even with free slots.
	Reasons []string `json:"reasons,omitempty"`
	// Questions are the inputs that the run waits for.
	Questions []string `json:"questions,omitempty"`
	// Warnings are those of the workflow's last attempt, once it has finished.
	Warnings []string `json:"warnings,omitempty"`
}

// AwaitedRuns is the response of POST /api/await_runs.
type AwaitedRuns struct {
	Runs map[string]AwaitedRun `json:"runs"` // finished or missing runs by id; all runs if the timeout expires before any is finished or missing
}

// AwaitedRun is the status of a run.
type AwaitedRun struct {
	Status string `json:"status"` // as in the list of runs, or "missing"
	Result any    `json:"result"` // nil until the run has an outcome
	// ExecutionID is the latest attempt of the root step, which can be cancelled. It is set only
	// while there is no outcome.
	ExecutionID string `json:"executionId,omitempty"`
	// Exact is the pickled form that Python needs, besides the value or error, to reconstruct the
	// original object. Where identifies the step that raised the error.
	Exact string `json:"exact,omitempty"`
	Where string `json:"where,omitempty"`
	// Reasons explain why executions that the run waits for cannot start, or why the run is
	// missing.
	Reasons []string `json:"reasons,omitempty"`
}

// RunEvent is a change to a run: the whole document (first, and after a reconnection), or the steps
// that changed. If More is set, more steps follow immediately.
type RunEvent struct {
	Index    uint64           `json:"index"`
	Document *Run             `json:"document"`
	Steps    map[string]*Step `json:"steps"`
	More     bool             `json:"more"`
}

// RunEventDoc is the server's form of [RunEvent]. If the run has many steps, the first event
// carries only some of them, and the rest follow immediately.
type RunEventDoc struct {
	Index    uint64              `json:"index"`
	Document *RunDoc             `json:"document,omitempty"`
	Steps    map[string]*StepDoc `json:"steps,omitempty"`
	More     bool                `json:"more,omitempty"` // more steps as of Index follow immediately
}

// Apply updates the document with an event.
func (r *Run) Apply(e RunEvent) {
	if e.Document != nil {
		*r = *e.Document
	}
	if r.Steps == nil {
		r.Steps = map[string]*Step{}
	}
	for id, s := range e.Steps {
		r.Steps[id] = s
	}
}

// Why describes what a run or a step is waiting for.
type Why struct {
	Over   bool    `json:"over"` // whether the run or step has finished
	Causes []Cause `json:"causes"`
	// Truncated means that not every step was examined. Pass step to examine another one.
	Truncated bool `json:"truncated,omitempty"`
}

// Cause is one reason why a run or step is waiting.
type Cause struct {
	// Kind is quorum, queued, slot, time, question, event, state, held, running or stall.
	Kind string `json:"kind"`
	// Sentence is a human-readable description of the cause and of what would resolve it.
	Sentence    string   `json:"sentence"`
	ExecutionID string   `json:"executionId,omitempty"` // the first execution that is waiting for this reason
	Others      int      `json:"others,omitempty"`      // number of other executions waiting for the same reason
	Holders     []string `json:"holders,omitempty"`     // executions that hold the limit or the slots that the waiting execution needs
}
