package apitype

// BackfillPeriodsRequest is the body of POST /api/backfill_periods.
type BackfillPeriodsRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Module      string `json:"module" check:"module"` // for example shop.flows
	Target      string `json:"target" check:"target"` // the name of the workflow
	// Periods has the IDs of periods of the workflow that run whatever their status is.
	Periods []string `json:"periods,omitempty"`
	// Outdated runs the outdated, failed and missing periods of the workflow, and of its upstream and
	// downstream workflows.
	Outdated bool `json:"outdated,omitempty"`
	// From and To are dates (2026-03-01) or local times (2026-03-01 18:30) that bound those periods,
	// inclusively. Either may be empty. A period without a date counts by the day of its latest run, in UTC.
	From     string            `json:"from,omitempty"`
	To       string            `json:"to,omitempty"`
	Name     string            `json:"name,omitempty"`     // name of the backfill; by default, derived from the request
	AtMost   *int              `json:"atMost,omitempty"`   // maximum number of concurrent runs, up to 100; by default 4, or 1 if a schedule of the periods forbids overlap
	Priority *int              `json:"priority,omitempty"` // priority of the runs, 0 to 9
	Labels   map[string]string `json:"labels,omitempty"`   // labels of the runs
	DryRun   bool              `json:"dryRun,omitempty"`   // only return the plan
	Idempotent
}

// BackfillPlan is the response of POST /api/backfill_periods.
type BackfillPlan struct {
	Name string `json:"name"` // name of the backfill, which is listed with the schedules
	// Exists means that the same request has created a backfill that has not finished. Nothing was started,
	// and the plan is empty.
	Exists bool `json:"exists"`
	// Total is the number of periods that run. If it is 0, no backfill is created.
	Total     int                `json:"total"`
	AtMost    int                `json:"atMost"`    // maximum number of concurrent runs
	Workflows []BackfillWorkflow `json:"workflows"` // in the order in which they run
	LeftOut   []LeftOutPeriods   `json:"leftOut"`
}

// BackfillWorkflow is the part of a backfill that belongs to one workflow.
type BackfillWorkflow struct {
	Module  string          `json:"module"`
	Target  string          `json:"target"`
	Periods []PlannedPeriod `json:"periods"`
	// Conditional is the number of other periods, which run only if the backfill changes what they have used.
	Conditional int `json:"conditional"`
	// Uncached names the tasks and workflows without a cache that its runs would call again, as module/name.
	Uncached []string `json:"uncached"`
}

// PlannedPeriod is a period that a backfill runs.
type PlannedPeriod struct {
	ID     string `json:"id"`
	Label  string `json:"label"`
	Status string `json:"status"` // done, running, failed, missing, outdated or dismissed
}

// LeftOutPeriods counts the periods that are not done, and that a backfill leaves out for the same reason.
type LeftOutPeriods struct {
	Code   string `json:"code"`   // dismissed, too_old, needs_range, running, paused, waiting, unregistered or too_many
	Reason string `json:"reason"` // the same for people, with the remedy
	Count  int    `json:"count"`
}
