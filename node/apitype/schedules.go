package apitype

import "encoding/json"

// Schedule starts runs of a workflow at its due times. Times are in milliseconds.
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
	Priority  *int                `json:"priority"`         // priority of its runs; null if the workflow's priority applies
	Labels    map[string]string   `json:"labels,omitempty"` // labels of its runs
	// Calendar is the calendar whose working days the schedule runs on. FreeDay is the policy for
	// due times on non-working days: skip, before or after.
	Calendar string `json:"calendar,omitempty"`
	FreeDay  string `json:"freeDay,omitempty"`
	// Blocked explains what prevents further runs, for example that its calendar or one of its
	// parameters does not exist.
	Blocked string `json:"blocked,omitempty"`
	// ArgumentNames has the name of each argument if they no longer fit the workflow. Otherwise the
	// arguments are in the order of its parameters.
	ArgumentNames []string `json:"argumentNames,omitempty"`
	// Note is advice about a definition that probably does not do what its author expects.
	Note string `json:"note,omitempty"`
	// Declared indicates that the schedule is declared in the code of its module.
	Declared bool `json:"declared"`
	Paused   bool `json:"paused"`
	// RenamedFrom is the previous name of a declared schedule that new code has renamed.
	RenamedFrom string `json:"renamedFrom,omitempty"`
	// Reason explains why the schedule was paused, if it was not paused by a user.
	Reason *string `json:"reason"`
	// PausedAt is when the schedule was paused, in ms, and PausedBy is who paused it, if known.
	PausedAt int64  `json:"pausedAt,omitempty"`
	PausedBy string `json:"pausedBy,omitempty"`
	// Next is when the next run starts. Waiting lists the due times whose runs are queued behind
	// other runs.
	Next    *int64  `json:"next"`
	Waiting []int64 `json:"waiting"`
	// Past is the history: the outcomes of the latest due times, newest last.
	Past []ScheduleOutcome `json:"past"`
	// ReadsTime reports that a run has called scheduled_time(), so that each due time is separate work.
	// Missing then lists the times without a run that nobody has dismissed, oldest first.
	ReadsTime bool           `json:"readsTime,omitempty"`
	Missing   []MissingTimes `json:"missing,omitempty"`
	// Stranded is the latest run, if it is unschedulable because no node meets its requirements.
	Stranded *StrandedRun `json:"stranded"`
	// Each is the progress of a backfill, which has values instead of due times.
	Each *Each `json:"each,omitempty"`
}

// Each is the progress of a backfill.
type Each struct {
	// Schedule is set if the values are past due times of that schedule, in RFC 3339 format.
	Schedule string            `json:"schedule,omitempty"`
	Argument string            `json:"argument"` // name of the argument that receives the values; empty if they are due times
	Total    int               `json:"total"`    // number of values
	AtMost   int               `json:"atMost"`   // maximum number of concurrent runs
	Running  int               `json:"running"`
	Done     int               `json:"done"`              // number of values whose run succeeded
	Failed   []json.RawMessage `json:"failed"`            // values whose run failed
	Refresh  *Refresh          `json:"refresh,omitempty"` // set if its runs replace cached results
	// Periods is set if the values name periods of several workflows. Done includes those that needed no run.
	Periods bool `json:"periods,omitempty"`
	// MayGrow is set while it has yet to look for downstream periods, which Total does not include.
	MayGrow bool `json:"mayGrow,omitempty"`
}

// StrandedRun is a run that no node can execute.
type StrandedRun struct {
	RunID  string `json:"runId"`
	Reason string `json:"reason"` // describes the requirement that no node meets
}

// ScheduleOutcome is the run of a due time, or the reason why there is none. If Before is set, it
// covers all due times from At up to, but not including, Before.
type ScheduleOutcome struct {
	At      int64   `json:"at"`
	Before  *int64  `json:"before,omitempty"`
	RunID   *string `json:"runId"`
	Skipped *string `json:"skipped"`
	// Status is the status of the run, as in the list of runs. It is null if there is no run or its
	// record was removed, and for older runs if all schedules are listed.
	Status *string `json:"status"`
}

// ScheduleRequest identifies a schedule.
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

// SetScheduleRequest is the body of POST /api/set_schedule.
type SetScheduleRequest struct {
	Module string `json:"module" check:"module"` // for example shop.flows
	Target string `json:"target" check:"target"` // the name of the workflow
	Paused bool   `json:"paused,omitempty"`      // applies only if the schedule is new
	UpdateScheduleRequest
}

// SetScheduleResponse is the response of POST /api/set_schedule.
type SetScheduleResponse struct {
	Change string `json:"change"` // created, updated or unchanged
	// Warning is set if the timing probably does not do what its author expects.
	Warning string `json:"warning,omitempty"`
}

// UpdateScheduleRequest is the body of POST /api/update_schedule.
type UpdateScheduleRequest struct {
	Arguments      []Argument          `json:"arguments,omitzero"`      // by position
	NamedArguments map[string]Argument `json:"namedArguments,omitzero"` // by name; also requires arguments, which may be empty
	ScheduleOptions
	ScheduleRequest
}

// ScheduleOptions defines when a schedule is due, and how it starts its runs.
type ScheduleOptions struct {
	Requires map[string]TagValues `json:"requires,omitempty"`                 // tags that the node must provide
	Cron     string               `json:"cron,omitempty"`                     // five fields, @daily and the like, or a phrase such as "last working day at 18:00"
	Every    int64                `json:"every,omitempty" check:"millis"`     // ms, counted from 1970-01-01 00:00 UTC
	Timezone string               `json:"timezone,omitempty"`                 // for example Europe/Berlin; UTC if never set
	Calendar string               `json:"calendar,omitempty"`                 // calendar whose working days the schedule runs on; an empty string for none
	FreeDay  string               `json:"freeDay,omitempty"`                  // how to handle a due time on a day off: skip, before or after
	Overlap  string               `json:"overlap,omitempty"`                  // what to do if the previous run has not finished: skip, queue, cancel or allow
	CatchUp  json.RawMessage      `json:"catchUp,omitempty" check:"deferred"` // "all", or the maximum age, in ms, at which the latest missed due time is still run
	Jitter   int64                `json:"jitter,omitempty" check:"millis"`    // ms
	Priority *int                 `json:"priority,omitempty"`                 // priority of its runs, 0 to 9; the workflow's priority if never set
	Labels   map[string]string    `json:"labels,omitempty"`                   // labels of its runs
}

// BackfillOptions defines what a backfill starts: one run for each value.
type BackfillOptions struct {
	Argument string            `json:"argument"`          // name of the argument that receives the values
	Values   []json.RawMessage `json:"values"`            // strings, numbers and booleans
	AtMost   int               `json:"atMost"`            // maximum number of concurrent runs, up to 100
	Refresh  *Refresh          `json:"refresh,omitempty"` // ignore the results that were cached before the backfill, and replace them
}

// BackfillScheduleRequest is the body of POST /api/backfill_schedule.
type BackfillScheduleRequest struct {
	// From and To bound the due times, inclusively. Each is a date (2026-03-01) or a local time
	// (2026-03-01 18:30) in the schedule's time zone, or a time in RFC 3339 format. A range that
	// ends with today's date ends now.
	From          string            `json:"from" check:"text"`
	To            string            `json:"to" check:"text"`
	SkipSucceeded bool              `json:"skipSucceeded,omitempty"` // leave out the times whose latest run has succeeded
	Backfill      string            `json:"backfill,omitempty"`      // name of the backfill; by default, derived from the request
	AtMost        *int              `json:"atMost,omitempty"`        // maximum number of concurrent runs, up to 100; by default 1, or 4 if the schedule allows overlap
	Priority      *int              `json:"priority,omitempty"`      // priority of the runs, 0 to 9; by default, the schedule's
	Labels        map[string]string `json:"labels,omitempty"`        // labels of the runs, in addition to the schedule's
	Refresh       *Refresh          `json:"refresh,omitempty"`       // ignore the results that were cached before the backfill, and replace them
	DryRun        bool              `json:"dryRun,omitempty"`        // only report what would be started
	ScheduleRequest
}

// ScheduleBackfill is the response of POST /api/backfill_schedule.
type ScheduleBackfill struct {
	Backfill string `json:"backfill"` // name of the backfill, which is listed with the schedules
	// Exists means that the same request has created the backfill before. Nothing was started, and
	// the counts are 0.
	Exists     bool `json:"exists"`
	Runs       int  `json:"runs"`       // number of runs to start; if it is 0, no backfill is created
	Succeeded  int  `json:"succeeded"`  // number of times in the range for which a run has succeeded
	InProgress int  `json:"inProgress"` // number of times that are left out because their run is queued or in progress
	Unknown    int  `json:"unknown"`    // number of times that may have succeeded, but that the history does not cover
	// Summary describes the runs and the times that are left out. Warning is set if the backfill
	// may repeat work that has succeeded.
	Summary string `json:"summary"`
	Warning string `json:"warning,omitempty"`
}

// ScheduleRunsQuery is the query of GET /api/schedule_runs.
type ScheduleRunsQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"`
	Before      int64  `json:"before,omitempty" range:"1,9000000000000"`    // only earlier times, ms: the cursor of the previous page
	Limit       int64  `json:"limit,omitempty" range:"1,1000" default:"50"` // number of entries, 1 to 1000; default 50. The runs for one time stay on one page
	ReadQuery
}

// ScheduleRuns is the response of GET /api/schedule_runs.
type ScheduleRuns struct {
	// Entries has a schedule's runs and the due times without a run, latest time first. For a
	// backfill, it has all values in order, each with its latest run.
	Entries []ScheduleEntry `json:"entries"`
	Cursor  *int64          `json:"cursor"` // the parameter before for the next page; null on the last page
	// RunCount is the number of runs on all pages. It is omitted if there is only one page, or the
	// node cannot count them yet.
	RunCount int `json:"runCount,omitempty"`
}

// ScheduleEntry is a run of a schedule or backfill, or a due time or value that has none.
type ScheduleEntry struct {
	At    int64           `json:"at,omitempty"`    // the scheduled time, ms
	Time  string          `json:"time,omitempty"`  // the same in RFC 3339 format, in the schedule's time zone
	Value json.RawMessage `json:"value,omitempty"` // the value, in a backfill of an argument
	// Count is set if the entry stands for several consecutive due times without a run, from Time to
	// LastTime.
	Count    int    `json:"count,omitempty"`
	LastTime string `json:"lastTime,omitempty"`
	RunID    string `json:"runId,omitempty"`
	// Status is the status of the run, as in the list of runs. Otherwise it is pending if a run will
	// start, missing if there is none, unknown if the history does not cover the time, or skipped if
	// a period of a backfill has needed no run.
	Status   string `json:"status"`
	Detail   string `json:"detail,omitempty"`   // the run's error, its warnings if it has succeeded in a backfill, or why there is no run
	Manual   bool   `json:"manual,omitempty"`   // a user started the run through the schedule
	Backfill string `json:"backfill,omitempty"` // the backfill that has started the run, or will
}

// RunScheduleResponse is the response of POST /api/run_schedule.
type RunScheduleResponse struct {
	RunID string `json:"runId"` // empty for a backfill, which reruns its failed values
}

// SchedulesQuery is the query of GET /topics/workspaces/{workspace}/schedules.
type SchedulesQuery struct {
	Name string `json:"name,omitempty"` // only this schedule, with the status of all its runs
	ReadQuery
}

// DueTimesQuery is the query of GET /api/due_times.
type DueTimesQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Hours       int64  `json:"hours,omitempty" range:"1,744" default:"24"` // 1 to 744; default 24
}

// Upcoming lists the scheduled and delayed runs that are due before a given time. Times are in
// milliseconds.
type Upcoming struct {
	From      int64               `json:"from"`
	Until     int64               `json:"until"`
	Schedules map[string]DueTimes `json:"schedules"` // by name; omits those paused or not due in this period
	Runs      map[string]DueTimes `json:"runs"`      // runs submitted for a later time, by module/name
}

// DueTimes lists the times at which a schedule or workflow is due.
type DueTimes struct {
	Times []int64 `json:"times"`
	More  bool    `json:"more,omitempty"`  // more times are due before the end of the period
	Total int     `json:"total,omitempty"` // with more: the number of all delayed runs. The times of a schedule are not counted
}

// ScheduleTimesQuery is the query of GET /api/schedule_times.
type ScheduleTimesQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"`
	Count       int64  `json:"count,omitempty" range:"1,1000" default:"10"` // 1 to 1000; default 10
	ReadQuery
}

// ScheduleTimes is the response of GET /api/schedule_times.
type ScheduleTimes struct {
	Times []string `json:"times"` // RFC 3339, in the time zone of the schedule
}
