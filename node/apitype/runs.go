package apitype

import "strconv"

// Run is the run document.
type Run struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *Actor              `json:"createdBy"`
	Schedule  string              `json:"schedule"` // that has started it
	Labels    map[string]string   `json:"labels"`
	Parent    *ExecRef            `json:"parent"`
	Requires  map[string][]string `json:"requires"`
	Steps     map[string]*Step    `json:"steps"` // by step id
}

// Step of a run.
type Step struct {
	StepNumber int                   `json:"stepNumber"`
	Module     string                `json:"module"`
	Target     string                `json:"target"`
	ParentID   *string               `json:"parentId"`
	Arguments  []Value               `json:"arguments"`
	Retries    *Retries              `json:"retries"` // nil = none
	Durable    bool                  `json:"durable"`
	Items      int                   `json:"items"` // of a batch: how many calls it makes
	CreatedAt  int64                 `json:"createdAt"`
	Executions map[string]*Execution `json:"executions"` // by attempt number
	// Streams that it has written, by id, and Checkpoints that its next attempt would find, by
	// name.
	Streams     map[string]StreamFacts `json:"streams"`
	Checkpoints map[string]Value       `json:"checkpoints"`
	// Item is set if the step stands for an item of a map that was in a batch before.
	Item *BatchItem `json:"item,omitempty"`
}

// BatchItem says where an item of a map was called first.
type BatchItem struct {
	Batch int `json:"batch"` // the number of the batch's step
	Index int `json:"index"` // the item's position in the map, from 0
}

// Retries of a step; Limit nil = any number.
type Retries struct {
	Limit      *int  `json:"limit"`
	BackoffMin int64 `json:"backoffMin"` // ms
	BackoffMax int64 `json:"backoffMax"` // ms
}

// Execution is one attempt of a step.
type Execution struct {
	ExecutionID  string                  `json:"executionId"`
	CreatedAt    int64                   `json:"createdAt"`
	ExecuteAfter *int64                  `json:"executeAfter"`
	AssignedAt   *int64                  `json:"assignedAt"`
	CompletedAt  *int64                  `json:"completedAt"`
	Groups       map[string]*string      `json:"groups"`
	Assets       map[string]AssetSummary `json:"assets"` // made by it, by id
	Children     []Child                 `json:"children"`
	Result       *Result                 `json:"result"`
	Node         *string                 `json:"node"` // name of the node that ran it
	// SilentSince is since when its node is out of contact, nil while it is not.
	SilentSince  *int64                      `json:"silentSince"`
	Dependencies map[string]Dependency       `json:"dependencies"` // what it waits for, by id
	Metrics      map[string]MetricDefinition `json:"metrics"`
	// Reason says why no node could take it, or the execution that it waits for, however many slots
	// were free.
	Reason      string `json:"reason"`
	Used        *Usage `json:"used"`        // nil until its node has said it
	FailedItems int    `json:"failedItems"` // calls of a batch
	// CreatedBy is who had the step run again, and Repair what that person has changed. Deployment
	// or Files say which code it has run.
	CreatedBy  *Actor    `json:"createdBy"`
	Repair     *Repair   `json:"repair"`
	Deployment *Deployed `json:"deployment"`
	Files      string    `json:"files"`
	// Warnings say where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings"`
}

// Dependency is something that an execution waits for, or has waited for. Status is that of an
// input: nil while it is open.
type Dependency struct {
	Type   string  `json:"type"` // result | input | asset
	Status *string `json:"status"`
}

// Asks reports whether the execution waits for the answer of a person.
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

// Failed returns the failed result that the attempt follows as a retry, nil when it follows none.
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

// Submitted names what a submission created.
type Submitted struct {
	WorkspaceID string `json:"-"`
	RunID       string `json:"runId"`
	StepID      string `json:"stepId"`
	ExecutionID string `json:"executionId"`
	Warning     string `json:"warning,omitempty"` // why the run has older code than its author sees
}

// Rerun names the attempt that a re-run made.
type Rerun struct {
	ExecutionID string `json:"executionId"` // of the new attempt
	Attempt     int    `json:"attempt"`
}

// RunSummary is a line of the list of runs.
type RunSummary struct {
	RunID       string            `json:"runId"`
	Parent      string            `json:"parent,omitempty"` // the run that called the workflow; none if it was started from outside
	Module      string            `json:"module"`
	Target      string            `json:"target"`
	CreatedAt   int64             `json:"createdAt"`
	RerunAt     int64             `json:"rerunAt,omitempty"` // when a person has last run the workflow again, ms
	CompletedAt *int64            `json:"completedAt"`
	Status      string            `json:"status"`           // queued, running, waiting (for a person), completed, failed, cancelled or abandoned
	Writes      bool              `json:"writes,omitempty"` // steps of it still write streams, although it may be completed
	Steps       int               `json:"steps"`
	Arguments   string            `json:"arguments,omitempty"` // in short, for people
	Error       string            `json:"error,omitempty"`     // the first line of the error, or why the run was cancelled or abandoned
	Call        string            `json:"call,omitempty"`      // the task in which the error was raised, as in read("b.csv"); none if it was the workflow itself
	By          string            `json:"by,omitempty"`        // who has started it, as far as that is known
	Schedule    string            `json:"schedule,omitempty"`  // that has started it
	WaitedMs    int64             `json:"waitedMs,omitempty"`  // for how long nothing of it was done: it was queued, or waited for its time or for a person
	StartsAt    int64             `json:"startsAt,omitempty"`  // when its time comes, ms, if it waits for that
	Labels      map[string]string `json:"labels,omitempty"`
	Question    string            `json:"question,omitempty"` // the first line of the question that the run waits for
	Priority    *int              `json:"priority,omitempty"` // from 0 to 9; left out if it is 5, the normal one, and for archived runs
	// ExecutionID is the latest attempt of the workflow, by which an unfinished run is cancelled.
	// Archived runs have none.
	ExecutionID string `json:"executionId,omitempty"`
}

// RunPage is a page of runs, newest first. Cursor, if set, requests the next page.
type RunPage struct {
	Runs   []RunSummary `json:"runs"`
	Cursor *string      `json:"cursor"` // of the next page; null if this is the last
	// Searched says that the runs have the words of the parameter search, which older nodes do not
	// know.
	Searched bool `json:"searched,omitempty"`
	// Hours are the last hours, the oldest first, if the parameter hours asks for them.
	Hours []Hour `json:"hours,omitempty"`
}

// Hour counts the runs that were created in one hour.
type Hour struct {
	At     int64          `json:"at"`     // when the hour began, ms
	Counts map[string]int `json:"counts"` // runs by status
}

// Awaited is the answer to one long poll.
type Awaited struct {
	Done   bool    `json:"done"`
	Index  uint64  `json:"index"`
	Result *Result `json:"result"`
	// Reasons say why executions that the run waits for cannot begin, however many slots were free.
	Reasons []string `json:"reasons"`
	// Questions are the ids of the inputs that it waits for.
	Questions []string `json:"questions"`
}

// RunEvent is a change of a run: the whole document (first, and after a reconnection), or the steps
// that changed. With More the others follow at once.
type RunEvent struct {
	Index    uint64           `json:"index"`
	Document *Run             `json:"document"`
	Steps    map[string]*Step `json:"steps"`
	More     bool             `json:"more"`
}

// Apply brings the document up to date with an event.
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

// Why says what a run or a step waits for.
type Why struct {
	Over   bool    `json:"over"`
	Causes []Cause `json:"causes"`
}

// Cause is one reason why a run or step is waiting.
type Cause struct {
	// Kind is quorum, queued, slot, time, question or running.
	Kind string `json:"kind"`
	// Sentence says it for people, with what would free it.
	Sentence    string   `json:"sentence"`
	ExecutionID string   `json:"executionId,omitempty"` // the first that waits for it
	Others      int      `json:"others,omitempty"`      // how many more do
	Holders     []string `json:"holders,omitempty"`     // executions that use up the limit or the slots which it needs
}
