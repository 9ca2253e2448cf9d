package apitype

// Steps holds the steps of a run in short form. It is also the event type of the stream, which
// sends the run first and then new or changed steps.
type Steps struct {
	Index uint64               `json:"index"` // log index of the state that was read
	Run   *RunInfo             `json:"run,omitempty"`
	Steps map[string]ShortStep `json:"steps"`          // by number; step 1 is the workflow itself
	More  bool                 `json:"more,omitempty"` // more steps as of Index follow immediately
}

// RunInfo is a run without its steps.
type RunInfo struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *Actor              `json:"createdBy"`
	Schedule  string              `json:"schedule,omitempty"`
	Labels    map[string]string   `json:"labels,omitempty"`
	Parent    *ExecRef            `json:"parent"`   // the calling execution; null for a submitted run
	Requires  map[string][]string `json:"requires"` // tags that nodes must provide, for all steps
	// Resumes reports whether a rerun of step 1 reuses the results of successful steps, that is,
	// whether the run is durable or memoized.
	Resumes bool `json:"resumes"`
	// Priority ranges from 0 to 9. It is omitted for the default, 5.
	Priority *int `json:"priority,omitempty"`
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

// ShortStep is a step in short form.
type ShortStep struct {
	Module string `json:"module"`
	Target string `json:"target"`
	// Arguments is a preview of the call's arguments, such as `30, "eu"`. A batch has none.
	Arguments string         `json:"arguments,omitempty"`
	Parent    int            `json:"parent,omitempty"`    // the number of the step that called it
	RunStatus string         `json:"runStatus,omitempty"` // step 1 only: the status of the run, as in the list of runs
	RerunAt   int64          `json:"rerunAt,omitempty"`   // step 1 only: when a user last reran the workflow, ms
	RerunBy   string         `json:"rerunBy,omitempty"`   // who reran it
	WaitedMs  int64          `json:"waitedMs,omitempty"`  // step 1 only: how long the run was idle, as in the list of runs
	Items     int            `json:"items,omitempty"`     // number of sequential calls, for a batch of task.map()
	Item      *BatchItem     `json:"item,omitempty"`      // set if the step represents an item from an earlier batch
	Replaces  int            `json:"replaces,omitempty"`  // the number of a failed step whose call a rerun repeated
	Uses      []int          `json:"uses,omitempty"`      // the numbers of steps whose results are among its arguments, at most 100
	Attempts  []ShortAttempt `json:"attempts"`            // oldest first
	// ParentAttempt is the attempt of the parent that made the call. It is omitted for the first.
	ParentAttempt int `json:"parentAttempt,omitempty"`
	// Memoized reports that later attempts of the parent may reuse the step.
	Memoized bool `json:"memoized,omitempty"`
	// Sent reports that the step's code was sent from a notebook or script.
	Sent bool `json:"sent,omitempty"`
	// Client reports that the step is a notebook or script itself, which the mesh cannot rerun.
	Client bool `json:"client,omitempty"`
	// WaitsFor lists the keys of the events that the step is waiting for.
	WaitsFor []string `json:"waitsFor,omitempty"`
	// Streams maps the id of each stream that the step writes to its state: open, paused, or the
	// reason it ended.
	Streams map[string]string `json:"streams,omitempty"`
}

// ShortAttempt is an execution in short form.
type ShortAttempt struct {
	Number int `json:"number"`
	// Status is queued, running, completed, failed, cancelled or abandoned; or suspended or
	// recurred, if another attempt continues the work.
	Status      string      `json:"status"`
	Node        string      `json:"node,omitempty"` // name of the assigned node
	CreatedAt   int64       `json:"createdAt"`
	AssignedAt  int64       `json:"assignedAt,omitempty"` // when it was assigned to a node
	CompletedAt int64       `json:"completedAt,omitempty"`
	StartsAt    int64       `json:"startsAt,omitempty"`    // scheduled start time, if the attempt is waiting for it
	SilentSince *int64      `json:"silentSince,omitempty"` // when contact with its node was lost
	Error       *ShortError `json:"error,omitempty"`
	Reason      string      `json:"reason,omitempty"`      // why no node can run it, or why it has no result
	Questions   []string    `json:"questions,omitempty"`   // ids of the open inputs that it requested
	By          string      `json:"by,omitempty"`          // who reran the step
	FailedItems int         `json:"failedItems,omitempty"` // calls of a batch that failed permanently
	// Cached reports that the attempt used a cached result instead of running.
	Cached bool `json:"cached,omitempty"`
	// Inline reports that the attempt runs in its caller's process.
	Inline bool `json:"inline,omitempty"`
	// CachedFrom is where that result comes from.
	CachedFrom *CacheOrigin `json:"cachedFrom,omitempty"`
	// ResultAt is when the outcome became available, if the attempt got it from another execution
	// that finished later, such as the run of a called workflow.
	ResultAt int64 `json:"resultAt,omitempty"`
	// Repair describes the changes made by the user who reran the step.
	Repair *Repair `json:"repair,omitempty"`
	// Warnings report where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings,omitempty"`
	// CleanupDeadline is set while a workflow cleans up after a cancellation or a timeout. It is the
	// time at which it will be ended, ms.
	CleanupDeadline int64 `json:"cleanupDeadline,omitempty"`
	// Answered lists the attempt's questions that have been answered or dismissed.
	Answered []AnsweredInput `json:"answered,omitempty"`

	Assets map[string]AssetSummary `json:"assets,omitempty"` // the files that it stored, by asset id
}

// CacheOrigin is the execution that has produced a cached result.
type CacheOrigin struct {
	RunID       string `json:"runId"`
	ExecutionID string `json:"executionId"`
	At          int64  `json:"at,omitempty"`         // when it returned; omitted while it is running
	Deployment  string `json:"deployment,omitempty"` // omitted unless its code was deployed
	Version     int    `json:"version,omitempty"`    // of that deployment
}

// ShortError is an error in short form.
type ShortError struct {
	Type    string `json:"type"`
	Message string `json:"message"`         // truncated
	Frame   *Frame `json:"frame,omitempty"` // where it was raised: the last line of the user's own code, if there is one
}
