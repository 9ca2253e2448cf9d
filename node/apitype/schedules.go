package apitype

import "encoding/json"

// Schedule starts runs of a workflow at its due times. Times are milliseconds.
type Schedule struct {
	Module    string              `json:"module"`
	Target    string              `json:"target"`
	Arguments []Value             `json:"arguments"`
	Requires  map[string][]string `json:"requires"` // tags
	Cron      *string             `json:"cron"`
	Every     *int64              `json:"every"`
	Timezone  string              `json:"timezone"`
	Overlap   string              `json:"overlap"` // skip | queue | cancel | allow
	CatchUp   json.RawMessage     `json:"catchUp"` // a number, or "all"
	Jitter    int64               `json:"jitter"`
	Calendar  string              `json:"calendar"`
	FreeDay   string              `json:"freeDay"`  // skip | before | after
	Blocked   string              `json:"blocked"`  // why its calendar lets it start no further run
	Labels    map[string]string   `json:"labels"`   // of its runs
	Declared  bool                `json:"declared"` // in the code of its module
	Paused    bool                `json:"paused"`
	Reason    *string             `json:"reason"`
	PausedAt  int64               `json:"pausedAt"` // ms; 0 if that is not known
	PausedBy  string              `json:"pausedBy"`
	Next      *int64              `json:"next"`
	Waiting   []int64             `json:"waiting"`
	// Past are the latest outcomes of due times, the newest last.
	Past []ScheduleOutcome `json:"past"`
	// Stranded is its latest run, if that waits for something that no node has.
	Stranded *StrandedRun `json:"stranded"`
	// Each is how far a backfill is, nil for other schedules.
	Each *Each `json:"each"`
}

// Each is how far a backfill is.
type Each struct {
	Argument string            `json:"argument"`
	Total    int               `json:"total"`
	Running  int               `json:"running"`
	Done     int               `json:"done"`   // of which the run has succeeded
	Failed   []json.RawMessage `json:"failed"` // values
}

// StrandedRun is a run that cannot go on.
type StrandedRun struct {
	RunID  string `json:"runId"`
	Reason string `json:"reason"` // what no node has, a sentence
}

// ScheduleOutcome is the run of a due time, or the reason why there is none. With Before it stands for all due times from At on that come before that.
type ScheduleOutcome struct {
	At      int64   `json:"at"`
	Before  *int64  `json:"before,omitempty"`
	RunID   *string `json:"runId"`
	Skipped *string `json:"skipped"`
	// Status of the run, as in the list of runs. It is null if there is no run or its record was removed, and for older runs if all schedules are
	// listed.
	Status *string `json:"status"`
}
