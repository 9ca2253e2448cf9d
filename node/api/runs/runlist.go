package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// DefaultRunsLimit is the default page size of a run list.
	DefaultRunsLimit = 50
	Hour             = 60 * 60 * 1000
)

// Run statuses. In a filter, failed also matches abandoned runs.
const (
	StatusQueued, StatusRunning, StatusWaiting                      = "queued", "running", "waiting"
	StatusCompleted, StatusFailed, StatusCancelled, StatusAbandoned = "completed", "failed", "cancelled", "abandoned"
	// StatusBacklog is only a filter. It leaves out the queued runs that are delayed or suspended.
	StatusBacklog = "backlog"
	// statusRetrying is only a filter too, because such runs may have any status.
	statusRetrying = "retrying"
)

var StatusNames = []string{StatusQueued, StatusRunning, StatusWaiting, StatusCompleted, StatusFailed, StatusCancelled, StatusAbandoned}

// RunFilter selects runs of a workspace.
type RunFilter struct {
	Workspace string
	// Module and Target identify the workflow. An empty module matches any module.
	Module, Target string
	Statuses       []string // empty means all
	Since          int64    // created at or after this time
	Before         int64    // created before, or at the same time with a smaller id
	BeforeID       string
	Search         []string // see archive.ParseSearch
	// Only the index applies these. Otherwise, before includes until.
	until   int64
	failure string
}

func (f *RunFilter) matchesStatus(status string) bool {
	return len(f.Statuses) == 0 || slices.Contains(f.Statuses, status)
}

// Query returns the archive query for the filter. ok is false if the filter can match no archived
// run.
func (f *RunFilter) Query(limit int) (q archive.Query, ok bool) {
	q = archive.Query{Workspace: f.Workspace, Module: f.Module, Target: f.Target, Since: f.Since, Before: f.Before, BeforeID: f.BeforeID, Search: f.Search, Limit: limit}
	for outcome := state.ResultValue; outcome <= state.ResultSuspended && len(f.Statuses) > 0; outcome++ {
		if f.matchesStatus(OutcomeStatus(outcome.String())) {
			q.Outcomes = append(q.Outcomes, outcome.String())
		}
	}
	return q, len(f.Statuses) == 0 || len(q.Outcomes) > 0
}

// Live iterates over the unarchived runs that match the filter, ignoring status, newest first.
func (f *RunFilter) Live(v *state.View) func(yield func(*state.Run) bool) {
	return func(yield func(*state.Run) bool) {
		runs := v.RunsByWorkspace(f.Workspace, f.Before, f.BeforeID)
		if f.Module != "" {
			runs = v.RunsByTarget(f.Workspace, f.Module, f.Target, f.Before, f.BeforeID)
		}
		for run := range runs {
			if run.CreatedAt < f.Since || (f.Target == "" || run.Target == f.Target) && !yield(run) {
				return
			}
		}
	}
}

// ParseRunQuery parses the query of a route that selects runs. It returns the filter, and decodes
// the route's own parameters into params. Errors in the filter are reported first.
func ParseRunQuery(r *http.Request, params any) (RunFilter, error) {
	query := r.URL.Query()
	filter, err := ParseRunFilter(query)
	if err != nil {
		return filter, err
	}
	return filter, fields.DecodeQuery(query, params)
}

// ParseRunFilter parses the workspace and the [apitype.RunFilter] of a query.
func ParseRunFilter(query url.Values) (f RunFilter, err error) {
	if f.Workspace, err = fields.RequiredParam(query, "workspaceId"); err != nil {
		return f, err
	}
	var params apitype.RunFilter
	rangeErr := fields.DecodeQuery(query, &params)
	if rangeErr != nil {
		params.Before = "" // its error is reported last
	}
	f, err = NewRunFilter(f.Workspace, params)
	return f, cmp.Or(err, rangeErr)
}

func NewRunFilter(workspace string, params apitype.RunFilter) (f RunFilter, err error) {
	f.Workspace = workspace
	if text := params.Status; text != "" {
		for status := range strings.SplitSeq(text, ",") {
			if !slices.Contains(StatusNames, status) && status != StatusBacklog && status != statusRetrying {
				return f, base.Invalid("status", "invalid", "unknown status "+fields.Quote(status)+": use one or more of "+strings.Join(StatusNames, ","))
			}
			f.Statuses = append(f.Statuses, status)
			if status == StatusFailed {
				f.Statuses = append(f.Statuses, StatusAbandoned)
			}
		}
	}
	if text := params.Workflow; text != "" {
		module, target, found := strings.Cut(text, "/")
		if !found {
			module, target = "", text
		}
		if found && !fields.ModuleName.MatchString(module) || !fields.TargetName.MatchString(target) {
			return f, base.Invalid("workflow", "invalid", fields.Quote(text)+" is not a valid workflow: use its name, or module/name")
		}
		f.Module, f.Target = module, target
	}
	if f.Search, err = archive.ParseSearch(params.Search); err != nil {
		return f, base.Invalid("search", "invalid", err.Error())
	}
	f.Since, f.until = params.Since, params.Until
	f.Before, f.BeforeID, err = parseRunsCursor(params.Before)
	if params.Until > 0 && (f.Before == 0 || params.Until < f.Before) {
		f.Before, f.BeforeID = params.Until, ""
	}
	return f, err
}

func ListRuns(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.RunPage, error) {
	var params apitype.RunsQuery
	filter, err := ParseRunQuery(r, &params)
	if err != nil {
		return nil, err
	}
	if err := filter.SetFailure(params.Failure); err != nil {
		return nil, err
	}
	snap, err := s.ReadWorkspace(w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	page, err := RunsPage(r.Context(), s, snap.View, filter, int(cmp.Or(params.Limit, DefaultRunsLimit)), params.Count == 1)
	if err != nil {
		return nil, err
	}
	page.Searched = r.URL.Query().Has("search")
	periods, step := params.Hours, int64(Hour)
	if params.Minutes > 0 {
		periods, step = params.Minutes, time.Minute.Milliseconds()
	}
	if periods > 0 {
		if page.Hours, err = countHours(r.Context(), s, snap.View, filter, periods, step); err != nil {
			return nil, err
		}
	}
	return &page, nil
}

// RunsPage returns a page of a run list. Without a total, it reads only the files of that page, so
// it also works while others are unavailable.
func RunsPage(ctx context.Context, s *base.Service, v *state.View, filter RunFilter, limit int, count bool) (page apitype.RunPage, err error) {
	if count || filter.failure != "" {
		runs := IndexRuns(ctx, s, v, AllRuns(filter.Workspace))
		if !runs.Incomplete {
			page = runs.page(&filter, limit, true)
		} else if filter.failure != "" {
			return page, errIndexing
		}
		if page.Total != nil || filter.failure != "" {
			return page, nil
		}
	}
	var archived []archive.Run
	if q, ok := filter.Query(limit + 1); ok {
		if archived, err = s.Archive.List(ctx, v, q); err != nil {
			return page, err
		}
	}
	page = apitype.RunPage{Runs: liveSummaries(ctx, s, v, filter, limit+1)}
	for _, run := range archived {
		page.Runs = append(page.Runs, NewRunSummary(run))
	}
	slices.SortFunc(page.Runs, func(a, b apitype.RunSummary) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), cmp.Compare(b.RunID, a.RunID))
	})
	return truncatePage(page, limit), nil
}

// liveSummaries returns the newest unarchived runs that match a filter.
func liveSummaries(ctx context.Context, s *base.Service, v *state.View, filter RunFilter, limit int) []apitype.RunSummary {
	if len(filter.Statuses)+len(filter.Search) > 0 {
		return IndexRuns(ctx, s, v, runindex.Query{Workspace: filter.Workspace, Unarchived: true}).page(&filter, limit, false).Runs
	}
	list, waiting, streaming := []apitype.RunSummary{}, NewWaitingRuns(v, filter.Workspace), query.StreamingRuns(v)
	for run := range filter.Live(v) {
		summary := waiting.Summary(v, run)
		summary.Writes = streaming[run.ID]
		if list = append(list, summary); len(list) == limit {
			break
		}
	}
	return list
}

// truncatePage replaces the runs beyond limit with a cursor.
func truncatePage(page apitype.RunPage, limit int) apitype.RunPage {
	if len(page.Runs) > limit {
		page.Runs = page.Runs[:limit]
		page.Cursor = new(CursorAfter(page.Runs[limit-1]))
	}
	return page
}

// CursorAfter returns the cursor that continues a run list after a run.
func CursorAfter(run apitype.RunSummary) string {
	return strconv.FormatInt(run.CreatedAt, 10) + "." + run.RunID
}

// StartsAt returns the scheduled start of an execution, or 0 if it is not waiting for its start
// time.
func StartsAt(e *state.Execution) int64 {
	if e.Due || e.Result != nil {
		return 0
	}
	return e.ExecuteAfter
}

// countHours counts the runs of recent periods of step ms by status. It uses only the workspace and
// workflow of the filter.
func countHours(ctx context.Context, s *base.Service, v *state.View, filter RunFilter, periods, step int64) ([]apitype.Hour, error) {
	now := base.CurrentTime(v)
	first := now - now%step - (periods-1)*step
	out, starts := make([]apitype.Hour, periods), make([]int64, periods)
	for i := range out {
		starts[i] = first + int64(i)*step
		out[i] = apitype.Hour{At: starts[i], Counts: map[string]int{}}
	}
	runs := IndexRuns(ctx, s, v, runindex.Query{Workspace: filter.Workspace, Since: first})
	runs.CountByPeriod(filter.MatchesWorkflow, starts, func(k *runindex.Kind, i, count int) { out[i].Counts[KindStatus(k)] += count })
	return out, cmp.Or(runs.Err, ctx.Err())
}

// parseRunsCursor parses a pagination cursor, which is empty for the first page.
func parseRunsCursor(cursor string) (before int64, id string, err error) {
	if cursor == "" {
		return 0, "", nil
	}
	timestamp, id, found := strings.Cut(cursor, ".")
	before, parseErr := strconv.ParseInt(timestamp, 10, 64)
	if !found || parseErr != nil || before <= 0 || !fields.PlainText.MatchString(id) {
		return 0, "", base.Invalid("before", "invalid", "the cursor did not come from this API: omit it to start at the newest run")
	}
	return before, id, nil
}

// WaitingRuns maps each run that is waiting for user input, directly or through workflows that it
// called, to its oldest open question.
type WaitingRuns map[string]*state.Input

func NewWaitingRuns(v *state.View, workspace string) WaitingRuns {
	runs := WaitingRuns{}
	for in := range v.OpenInputs(workspace) {
		if !calls.IsAwaited(v, in.ID()) {
			continue
		}
		for id := in.Run; id != "" && runs[id] == nil; {
			runs[id] = in
			if run := v.Run(id); run != nil {
				id = state.ExtractRunID(run.Parent)
			} else {
				id = ""
			}
		}
	}
	return runs
}

// Status returns the status of an unarchived run. root is the latest attempt of its workflow step,
// and last is the execution that root ultimately led to. Both are nil if there is no attempt.
func (w WaitingRuns) Status(v *state.View, run *state.Run) (status string, root, last *state.Execution) {
	if root = (VisibleRun{run, run.Workspace}).Latest(v, 1); root != nil {
		last = query.Last(v, root.ID())
	}
	return w.statusOf(run.ID, last), root, last
}

func (w WaitingRuns) statusOf(run string, last *state.Execution) string {
	if w[run] != nil && (last == nil || last.Result == nil) {
		return StatusWaiting
	}
	return RunStatus(last)
}

// Summary returns the summary of an unarchived run, without the field Writes.
func (w WaitingRuns) Summary(v *state.View, run *state.Run) apitype.RunSummary {
	status, root, last := w.Status(v, run)
	row := archive.Run{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, Steps: run.Steps, RunPreview: archive.NewRunPreview(v, run.ID, root, last)}
	if last != nil {
		row.CompletedAt = last.CompletedAt
	}
	summary := NewRunSummary(row)
	summary.Status, summary.Priority, summary.CleanupDeadline = status, runPriority(run), cleanupDeadline(last)
	if summary.Retry = runRetry(v, run); root != nil {
		summary.ExecutionID, summary.StartsAt = root.ID().String(), StartsAt(root)
		summary.Dismissed = run.DismissedAttempt == root.Attempt
	}
	if status == StatusWaiting {
		summary.Question = QuestionLine(w[run.ID])
	}
	if in := v.FirstEventWait(run.ID, run.Workspace); in != nil && (last == nil || last.Result == nil) {
		summary.Event = in.Event.Key
	}
	return summary
}

// QuestionLine returns the title of a question and the first line of its text, with placeholders
// filled in and Markdown markup removed.
func QuestionLine(in *state.Input) string {
	pairs := []string{"**", "", "`", ""}
	for _, p := range in.Placeholders {
		value := preview.Arguments([]state.Value{p.Value})
		var plain string
		if json.Unmarshal(p.Value.Data, &plain) == nil {
			value = preview.FirstLine(plain)
		}
		pairs = append(pairs, "{{{"+p.Name+"}}}", value, "{{"+p.Name+"}}", value, "{"+p.Name+"}", value)
	}
	text := strings.NewReplacer(pairs...).Replace(preview.FirstLine(in.Template))
	if title := strings.TrimSpace(in.Title); title != "" && text != "" && title != text {
		text = title + ": " + text
	} else {
		text = cmp.Or(title, text)
	}
	return preview.FirstLine(text)
}

// MaxLatestRuns is the number of runs per workflow in the summary.
const MaxLatestRuns = 30
