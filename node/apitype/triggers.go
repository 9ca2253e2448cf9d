package apitype

import "fmt"

// Trigger starts runs of the workflow of the same name when an event occurs. Times are in
// milliseconds.
type Trigger struct {
	Module string `json:"module"`
	Target string `json:"target"`
	Source Source `json:"source"`
	// Watches is a short description of Source.
	Watches string `json:"watches"`
	Paused  bool   `json:"paused"`
	// PausedBy is the user who paused the trigger. Reason explains why it was paused, if it was not
	// paused by a user.
	PausedBy string `json:"pausedBy,omitempty"`
	Reason   string `json:"reason,omitempty"`
	// Trouble is the last poll error, once polling has failed three times in a row.
	Trouble string `json:"trouble,omitempty"`
	// Looked is the latest poll under the current leader, or null if there is none.
	Looked *Look `json:"looked"`
	// Looking indicates that a poll is in progress. Next is when the next poll is due, or null if
	// that is unknown.
	Looking bool   `json:"looking"`
	Next    *int64 `json:"next"`
	// Waiting is the number of trigger events that have no run yet.
	Waiting int `json:"waiting"`
	// Existing is set while items that the first poll has found wait for a choice.
	Existing *ExistingItems `json:"existing,omitempty"`
	// Unpolled indicates that the first poll of new_rows or new_mail has yet to succeed.
	Unpolled bool `json:"unpolled,omitempty"`
	// Started is the total number of runs started, and Past lists the latest ones, newest last.
	Started int64          `json:"started"`
	Past    []TriggeredRun `json:"past"`
	// ExpectedBy is the deadline of Source.Expect. Overdue reports that the deadline has passed or
	// cannot be determined, or that an upstream workflow is overdue for an unmatched period.
	ExpectedBy int64  `json:"expectedBy,omitempty"`
	Overdue    string `json:"overdue,omitempty"`
	// Resembles names a trigger that appears to have been renamed to this one, but whose state this
	// trigger did not inherit.
	Resembles string `json:"resembles,omitempty"`
	// Succeeds names the predecessor: the trigger whose state this one has inherited.
	Succeeds string `json:"succeeds,omitempty"`
	// Unmatched lists the latest periods for which only some upstream workflows of finished(all=True)
	// have succeeded. UnmatchedCount is the number of all such periods.
	Unmatched      []UnmatchedPeriod `json:"unmatched,omitempty"`
	UnmatchedCount int               `json:"unmatchedCount,omitempty"`
}

// UnmatchedPeriod is a period of a trigger's workflow that waits for upstream workflows.
type UnmatchedPeriod struct {
	// Period names it by its time and arguments.
	Period string `json:"period"`
	// Runs has the successful run of each workflow that has one, and Awaited lists the other workflows.
	Runs    map[string]string `json:"runs"`
	Awaited []string          `json:"awaited"`
	// Since is when it began to wait for those, in milliseconds.
	Since int64 `json:"since"`
	// Overdue reports that one of them should have succeeded by now.
	Overdue bool `json:"overdue"`
}

// ExistingItems are the rows or emails that a trigger without existing= has found in its first poll.
type ExistingItems struct {
	Count int    `json:"count"`
	Noun  string `json:"noun"` // row or email
}

func (e ExistingItems) String() string {
	if e.Count == 1 {
		return "1 existing " + e.Noun
	}
	return fmt.Sprintf("%d existing %ss", e.Count, e.Noun)
}

// Source describes what a trigger watches. Times are in milliseconds.
type Source struct {
	Kind         string              `json:"kind"` // files, function or finished
	What         []string            `json:"what"` // the watched patterns, function name or workflows
	Every        int64               `json:"every,omitempty"`
	Timeout      int64               `json:"timeout,omitempty"`
	Batch        int                 `json:"batch,omitempty"` // maximum number of items per run; -1 = all
	Bare         bool                `json:"bare,omitempty"`  // runs receive no argument
	Requires     map[string][]string `json:"requires,omitempty"`
	Secrets      []string            `json:"secrets,omitempty"`
	Node         string              `json:"node,omitempty"`
	Rest         int64               `json:"rest,omitempty"` // quiet period for files
	Marker       string              `json:"marker,omitempty"`
	Copy         bool                `json:"copy,omitempty"` // runs receive copies of the files instead of paths
	SkipExisting bool                `json:"skipExisting,omitempty"`
	Failed       bool                `json:"failed,omitempty"`    // triggers on failed runs
	Exclude      []string            `json:"exclude,omitempty"`   // patterns of files that start no runs
	ByContent    bool                `json:"byContent,omitempty"` // skip files whose content has already started a run
	Name         string              `json:"name,omitempty"`      // identifies the trigger when its workflow is renamed
	Expect       string              `json:"expect,omitempty"`    // a cron expression for the deadlines by which a trigger event must have occurred
	Zone         string              `json:"timezone,omitempty"`  // for Expect, as for a schedule
	Calendar     string              `json:"calendar,omitempty"`  // for Expect, as for a schedule
	FreeDay      string              `json:"freeDay,omitempty"`   // for Expect, as for a schedule
	All          bool                `json:"all,omitempty"`       // triggers once each workflow has succeeded since the previous event
}

// Look is the result of one trigger poll.
type Look struct {
	At    int64  `json:"at"`
	Node  string `json:"node,omitempty"`
	Error string `json:"error,omitempty"`
	// Runs is the number of runs that the poll requested, and Found describes the first twenty.
	Runs  int      `json:"runs"`
	Found []string `json:"found"`
	// Waits describes what the trigger is waiting for, and Notes holds other information for users.
	Waits string   `json:"waits,omitempty"`
	Notes []string `json:"notes"`
	// Warning reports something that needs attention, although the poll succeeded.
	Warning string `json:"warning,omitempty"`
	// Output holds the last lines that the trigger's function printed, and the traceback.
	Output []string `json:"output"`
}

// TriggeredRun is a run that a trigger started, and the event that caused it.
type TriggeredRun struct {
	At    int64  `json:"at"`
	RunID string `json:"runId"`
	What  string `json:"what"` // description of the event
	// Status and Error are as in RunSummary. For an archived run, they are set only if a single
	// trigger was requested.
	Status string `json:"status,omitempty"`
	Error  string `json:"error,omitempty"`
}

// TriggerRequest identifies a trigger.
type TriggerRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text,201"` // name of its workflow, as module/name
	Idempotent
}

// ChooseExistingRequest is the body of POST /api/choose_existing.
type ChooseExistingRequest struct {
	TriggerRequest
	StartRuns bool `json:"startRuns"` // false skips the existing rows or emails
}

// TriggersQuery is the query of GET /topics/workspaces/{workspace}/triggers.
type TriggersQuery struct {
	Name string `json:"name,omitempty"` // only this trigger
}
