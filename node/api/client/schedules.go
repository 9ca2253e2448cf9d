package client

import (
	"cmp"
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The types of the methods that backfill a schedule and list its runs.
type (
	BackfillScheduleRequest = apitype.BackfillScheduleRequest
	ScheduleBackfill        = apitype.ScheduleBackfill
	BackfillPeriodsRequest  = apitype.BackfillPeriodsRequest
	BackfillPlan            = apitype.BackfillPlan
	PlannedPeriod           = apitype.PlannedPeriod
	LeftOutPeriods          = apitype.LeftOutPeriods
	ScheduleEntry           = apitype.ScheduleEntry
	ScheduleRuns            = apitype.ScheduleRuns
	ScheduleRunsQuery       = apitype.ScheduleRunsQuery
)

// Schedules lists the schedules of a workspace by name.
func (c *Client) Schedules(ctx context.Context, workspace string) (Document[map[string]Schedule], error) {
	return read[map[string]Schedule](ctx, c, topic("workspaces", workspace, "schedules"), nil)
}

// Schedule returns one schedule, with the status of all its runs. The document is empty if no
// schedule has this name.
func (c *Client) Schedule(ctx context.Context, workspace, name string) (Document[map[string]Schedule], error) {
	return read[map[string]Schedule](ctx, c, topic("workspaces", workspace, "schedules"), apitype.SchedulesQuery{Name: name})
}

// ScheduleRequest creates or updates a schedule. Options is passed through unchanged, keyed by API
// field name: cron, every, timezone and so on.
type ScheduleRequest struct {
	WorkspaceID, Name string
	Module, Target    string            // not for UpdateSchedule
	Arguments         []string          // JSON-encoded; nil = unchanged
	Named             map[string]string // JSON-encoded, by parameter name
	Options           map[string]any
}

func (r ScheduleRequest) body() mergedRequest {
	var req apitype.UpdateScheduleRequest
	req.WorkspaceID, req.Name = r.WorkspaceID, r.Name
	if r.Arguments != nil || len(r.Named) > 0 {
		req.Arguments, req.NamedArguments = newArguments("json", r.Arguments, r.Named)
	}
	if r.Module == "" {
		return mergedRequest{r.Options, req}
	}
	return mergedRequest{r.Options, apitype.CreateScheduleRequest{Module: r.Module, Target: r.Target, UpdateScheduleRequest: req}}
}

// CreateSchedule creates a schedule. It and the other methods that change schedules retry like
// Submit.
func (c *Client) CreateSchedule(ctx context.Context, r ScheduleRequest) error {
	return c.change(ctx, "/api/create_schedule", r.body(), nil)
}

// UpdateSchedule changes the fields that the request sets.
func (c *Client) UpdateSchedule(ctx context.Context, r ScheduleRequest) error {
	return c.change(ctx, "/api/update_schedule", r.body(), nil)
}

// SetSchedule creates a schedule, or replaces all its settings. It returns "created", "updated" or
// "unchanged".
func (c *Client) SetSchedule(ctx context.Context, r ScheduleRequest) (change string, err error) {
	var out apitype.SetScheduleResponse
	err = c.change(ctx, "/api/set_schedule", r.body(), &out)
	return out.Change, err
}

// PauseSchedule pauses a schedule, so that it starts no runs.
func (c *Client) PauseSchedule(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/pause_schedule", apitype.ScheduleRequest{WorkspaceID: workspace, Name: name}, nil)
}

// ResumeSchedule resumes a paused schedule.
func (c *Client) ResumeSchedule(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/resume_schedule", apitype.ScheduleRequest{WorkspaceID: workspace, Name: name}, nil)
}

// DeleteSchedule removes a schedule.
func (c *Client) DeleteSchedule(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/delete_schedule", apitype.ScheduleRequest{WorkspaceID: workspace, Name: name}, nil)
}

// RunSchedule starts a run of a schedule immediately and returns its id.
func (c *Client) RunSchedule(ctx context.Context, workspace, name string) (run string, err error) {
	var out apitype.RunScheduleResponse
	err = c.change(ctx, "/api/run_schedule", apitype.ScheduleRequest{WorkspaceID: workspace, Name: name}, &out)
	return out.RunID, err
}

// ScheduleTimes returns the next due times of a schedule, in RFC 3339 format.
func (c *Client) ScheduleTimes(ctx context.Context, workspace, name string, count int) (Document[struct{ Times []string }], error) {
	return read[struct{ Times []string }](ctx, c, "/api/schedule_times", apitype.ScheduleTimesQuery{WorkspaceID: workspace, Name: name, Count: int64(count)})
}

// BackfillSchedule runs a schedule for its due times in a past range. With DryRun, it only reports
// what it would start.
func (c *Client) BackfillSchedule(ctx context.Context, r BackfillScheduleRequest) (out ScheduleBackfill, err error) {
	err = c.change(ctx, "/api/backfill_schedule", r, &out)
	return out, err
}

// BackfillPeriods runs named periods of a workflow, or those that are outdated, failed or missing. With
// DryRun, it only returns the plan.
func (c *Client) BackfillPeriods(ctx context.Context, r BackfillPeriodsRequest) (out BackfillPlan, err error) {
	err = c.change(ctx, "/api/backfill_periods", r, &out)
	return out, err
}

// ScheduleRuns returns a page of the runs and missing times of a schedule, or all values of a
// backfill.
func (c *Client) ScheduleRuns(ctx context.Context, q ScheduleRunsQuery) (Document[ScheduleRuns], error) {
	q.Limit = cmp.Or(q.Limit, 50)
	return read[ScheduleRuns](ctx, c, "/api/schedule_runs", q)
}
