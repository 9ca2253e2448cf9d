package apitype

// Trigger starts runs of the workflow of the same name when something happens. Times are
// milliseconds.
type Trigger struct {
	Module string `json:"module"`
	Target string `json:"target"`
	Source Source `json:"source"`
	// Watches says in a few words what Source says.
	Watches string `json:"watches"`
	Paused  bool   `json:"paused"`
	// PausedBy names the person who has paused it. Reason says why it was paused, if no person did
	// that.
	PausedBy string `json:"pausedBy,omitempty"`
	Reason   string `json:"reason,omitempty"`
	// Trouble is why it cannot poll, once that has failed three times in a row.
	Trouble string `json:"trouble,omitempty"`
	// Looked is its latest look under the present leader, null for none.
	Looked *Look `json:"looked"`
	// Looking says that a poll is in progress. Next is when the next one is due, null if that is not
	// known.
	Looking bool   `json:"looking"`
	Next    *int64 `json:"next"`
	// Waiting is how many things it has found that have no run yet.
	Waiting int `json:"waiting"`
	// Started counts all its runs, and Past has the latest of them, the newest last.
	Started int64          `json:"started"`
	Past    []TriggeredRun `json:"past"`
	// ExpectedBy is the deadline of Source.Expect. Overdue says that it has passed, or cannot be
	// found.
	ExpectedBy int64  `json:"expectedBy,omitempty"`
	Overdue    string `json:"overdue,omitempty"`
	// Resembles names a trigger that this one seems to be a rename of, but whose state it did not
	// get.
	Resembles string `json:"resembles,omitempty"`
	// Succeeds names the trigger whose state this one has taken over.
	Succeeds string `json:"succeeds,omitempty"`
}

// Source says what a trigger watches. Times are milliseconds.
type Source struct {
	Kind         string              `json:"kind"` // files, function or finished
	What         []string            `json:"what"` // patterns, the name of the function, or workflows
	Every        int64               `json:"every,omitempty"`
	Timeout      int64               `json:"timeout,omitempty"`
	Batch        int                 `json:"batch,omitempty"` // how many things a run gets at most; -1 = all
	Bare         bool                `json:"bare,omitempty"`  // runs get no argument
	Requires     map[string][]string `json:"requires,omitempty"`
	Secrets      []string            `json:"secrets,omitempty"`
	Node         string              `json:"node,omitempty"`
	Rest         int64               `json:"rest,omitempty"`
	Marker       string              `json:"marker,omitempty"`
	Copy         bool                `json:"copy,omitempty"` // runs get files, not paths
	SkipExisting bool                `json:"skipExisting,omitempty"`
	Failed       bool                `json:"failed,omitempty"`    // it follows runs that fail
	Exclude      []string            `json:"exclude,omitempty"`   // patterns of files that get no runs
	ByContent    bool                `json:"byContent,omitempty"` // a file whose content has had a run gets none
	Name         string              `json:"name,omitempty"`      // identifies it when its workflow is renamed
	Expect       string              `json:"expect,omitempty"`    // a cron expression for the times by which something must have arrived
	Zone         string              `json:"timezone,omitempty"`  // for Expect, as for a schedule
	Calendar     string              `json:"calendar,omitempty"`  // likewise
	FreeDay      string              `json:"freeDay,omitempty"`   // likewise
}

// Look is the result of one trigger poll.
type Look struct {
	At    int64  `json:"at"`
	Node  string `json:"node,omitempty"`
	Error string `json:"error,omitempty"`
	// Runs is how many it has asked for, and Found describes the first twenty.
	Runs  int      `json:"runs"`
	Found []string `json:"found"`
	// Waits says what it waits for, and Notes what else people may wonder about.
	Waits string   `json:"waits,omitempty"`
	Notes []string `json:"notes"`
	// Warning is something that needs attention, although the poll has succeeded.
	Warning string `json:"warning,omitempty"`
	// Output has the last lines that its function has printed, and the traceback.
	Output []string `json:"output"`
}

// TriggeredRun is a run that a trigger has started, and for what.
type TriggeredRun struct {
	At    int64  `json:"at"`
	RunID string `json:"runId"`
	What  string `json:"what"`
	// Status and Error are as in RunSummary, and for an archived run only there if one trigger was
	// asked for.
	Status string `json:"status,omitempty"`
	Error  string `json:"error,omitempty"`
}

// TriggerRequest names a trigger.
type TriggerRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text,201"` // that of its workflow, module/name
	Idempotent
}

// TriggersQuery is the query of GET /topics/workspaces/{workspace}/triggers.
type TriggersQuery struct {
	Name string `json:"name,omitempty"` // only this trigger
}
