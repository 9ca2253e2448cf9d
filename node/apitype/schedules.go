package apitype

import "encoding/json"

// Schedule starts runs of a workflow at its due times. Times are milliseconds.
type Schedule struct {
	Module    string              `json:"module"`
	Target    string              `json:"target"`
	Arguments []Value             `json:"arguments"`
	Requires  map[string][]string `json:"requires"`
	Cron      *string             `json:"cron"`
	Every     *int64              `json:"every"`
	Timezone  string              `json:"timezone"`
	Overlap   string              `json:"overlap"`
	CatchUp   json.RawMessage     `json:"catchUp"` // a number, or "all"
	Jitter    int64               `json:"jitter"`
	Priority  *int                `json:"priority"`         // of its runs; null if the workflow says it
	Labels    map[string]string   `json:"labels,omitempty"` // of its runs
	// Calendar is the one on whose working days it runs, and FreeDay what becomes of other due
	// times: skip, before or after.
	Calendar string `json:"calendar,omitempty"`
	FreeDay  string `json:"freeDay,omitempty"`
	// Blocked says why its calendar lets it start no further run, for example that there is none
	// with this name.
	Blocked string `json:"blocked,omitempty"`
	// Declared says that it is in the code of its module.
	Declared bool `json:"declared"`
	Paused   bool `json:"paused"`
	// Reason why it was paused, if no person did that.
	Reason *string `json:"reason"`
	// PausedAt is when it was paused, ms, and PausedBy who has done that, as far as that is known.
	PausedAt int64  `json:"pausedAt,omitempty"`
	PausedBy string `json:"pausedBy,omitempty"`
	// Next is when it starts its next run, Waiting the due times whose runs start after others.
	Next    *int64  `json:"next"`
	Waiting []int64 `json:"waiting"`
	// Past are the latest outcomes of due times, the newest last.
	Past []ScheduleOutcome `json:"past"`
	// Stranded is its latest run, if that waits for something that no node has.
	Stranded *StrandedRun `json:"stranded"`
	// Each says how far a backfill is, which has values instead of due times.
	Each *Each `json:"each,omitempty"`
}

// Each is the progress of a backfill.
type Each struct {
	Argument string            `json:"argument"` // the name of the one that gets the values
	Total    int               `json:"total"`    // values
	AtMost   int               `json:"atMost"`   // runs at once
	Running  int               `json:"running"`
	Done     int               `json:"done"`   // values of which the run has succeeded
	Failed   []json.RawMessage `json:"failed"` // values of which the run has failed
}

// StrandedRun is a run that no node can execute.
type StrandedRun struct {
	RunID  string `json:"runId"`
	Reason string `json:"reason"` // what no node has, a sentence
}

// ScheduleOutcome is the run of a due time, or the reason why there is none. With Before it stands
// for all due times from At on that come before that.
type ScheduleOutcome struct {
	At      int64   `json:"at"`
	Before  *int64  `json:"before,omitempty"`
	RunID   *string `json:"runId"`
	Skipped *string `json:"skipped"`
	// Status of the run, as in the list of runs. It is null if there is no run or its record was
	// removed, and for older runs if all schedules are listed.
	Status *string `json:"status"`
}

// ScheduleRequest names a schedule.
type ScheduleRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text,201"`
	Idempotent
}

// CreateScheduleRequest is the body of POST /api/create_schedule.
type CreateScheduleRequest struct {
	Module string           `json:"module" check:"module"` // for example shop.flows
	Target string           `json:"target" check:"target"` // the name of the workflow
	Paused bool             `json:"paused,omitempty"`
	Each   *BackfillOptions `json:"each,omitempty" check:"deferred"` // makes it a backfill, with values instead of times
	UpdateScheduleRequest
}

// UpdateScheduleRequest is the body of POST /api/update_schedule.
type UpdateScheduleRequest struct {
	Arguments      []Argument          `json:"arguments,omitzero"`      // by position
	NamedArguments map[string]Argument `json:"namedArguments,omitzero"` // by name; needs arguments, too, which may be empty
	ScheduleOptions
	ScheduleRequest
}

// ScheduleOptions say when a schedule is due, and how it starts its runs.
type ScheduleOptions struct {
	Requires map[string]TagValues `json:"requires,omitempty"`                 // tags that the node has to provide
	Cron     string               `json:"cron,omitempty"`                     // five fields, @daily and the like, or words such as "last working day at 18:00"
	Every    int64                `json:"every,omitempty" check:"millis"`     // ms, counted from 1970-01-01 00:00 UTC
	Timezone string               `json:"timezone,omitempty"`                 // for example Europe/Berlin; UTC if it was never given
	Calendar string               `json:"calendar,omitempty"`                 // on whose working days it runs; an empty text for none
	FreeDay  string               `json:"freeDay,omitempty"`                  // what becomes of a due time on a free day: skip, before or after
	Overlap  string               `json:"overlap,omitempty"`                  // if the run before is not over: skip, queue, cancel or allow
	CatchUp  json.RawMessage      `json:"catchUp,omitempty" check:"deferred"` // "all", or how old the latest missed time may be to be made up for, ms
	Jitter   int64                `json:"jitter,omitempty" check:"millis"`    // ms
	Priority *int                 `json:"priority,omitempty"`                 // of its runs, 0 to 9; as the workflow says if it was never given
	Labels   map[string]string    `json:"labels,omitempty"`                   // of its runs
}

// BackfillOptions say what a backfill starts: one run for each value.
type BackfillOptions struct {
	Argument string            `json:"argument"` // the name of the one that gets the values
	Values   []json.RawMessage `json:"values"`   // texts, numbers and booleans
	AtMost   int               `json:"atMost"`   // runs at once, up to 100
}

// RunScheduleResponse is the reply of POST /api/run_schedule.
type RunScheduleResponse struct {
	RunID string `json:"runId"` // empty for a backfill, which runs again what has failed
}

// SchedulesQuery is the query of GET /topics/workspaces/{workspace}/schedules.
type SchedulesQuery struct {
	Name string `json:"name,omitempty"` // only this schedule, with the status of all its runs
	ReadQuery
}

// DueTimesQuery is the query of GET /api/due_times.
type DueTimesQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Hours       int64  `json:"hours,omitempty" range:"1,744" default:"24"` // 1 to 744, 24 if not given
}

// ScheduleTimesQuery is the query of GET /api/schedule_times.
type ScheduleTimesQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"`
	Count       int64  `json:"count,omitempty" range:"1,1000" default:"10"` // 1 to 1000; 10 if it is left out
	ReadQuery
}

// ScheduleTimes is the reply of GET /api/schedule_times.
type ScheduleTimes struct {
	Times []string `json:"times"` // RFC 3339, in the time zone of the schedule
}
