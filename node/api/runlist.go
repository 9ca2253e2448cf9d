package api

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
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// defaultRunsLimit is the default page size of a run list.
	defaultRunsLimit = 50
	hour             = 60 * 60 * 1000
)

// Run statuses. In a filter, failed also matches abandoned runs.
const (
	statusQueued, statusRunning, statusWaiting                      = "queued", "running", "waiting"
	statusCompleted, statusFailed, statusCancelled, statusAbandoned = "completed", "failed", "cancelled", "abandoned"
	// statusBacklog is only a filter. It leaves out the queued runs that are delayed or suspended.
	statusBacklog = "backlog"
	// statusRetrying is only a filter too, because such runs may have any status.
	statusRetrying = "retrying"
)

var statusNames = []string{statusQueued, statusRunning, statusWaiting, statusCompleted, statusFailed, statusCancelled, statusAbandoned}

// runFilter selects runs of a workspace.
type runFilter struct {
	workspace string
	// module and target identify the workflow. An empty module matches any module.
	module, target string
	statuses       []string // empty means all
	since          int64    // created at or after this time
	before         int64    // created before, or at the same time with a smaller id
	beforeID       string
	search         []string // see archive.ParseSearch
	// Only the index applies these. Otherwise, before includes until.
	until   int64
	failure string
}

func (f *runFilter) matchesStatus(status string) bool {
	return len(f.statuses) == 0 || slices.Contains(f.statuses, status)
}

// query returns the archive query for the filter. ok is false if the filter can match no archived
// run.
func (f *runFilter) query(limit int) (q archive.Query, ok bool) {
	q = archive.Query{Workspace: f.workspace, Module: f.module, Target: f.target, Since: f.since, Before: f.before, BeforeID: f.beforeID, Search: f.search, Limit: limit}
	for outcome := state.ResultValue; outcome <= state.ResultSuspended && len(f.statuses) > 0; outcome++ {
		if f.matchesStatus(outcomeStatus(outcome.String())) {
			q.Outcomes = append(q.Outcomes, outcome.String())
		}
	}
	return q, len(f.statuses) == 0 || len(q.Outcomes) > 0
}

// live iterates over the unarchived runs that match the filter, ignoring status, newest first.
func (f *runFilter) live(v *state.View) func(yield func(*state.Run) bool) {
	return func(yield func(*state.Run) bool) {
		runs := v.RunsByWorkspace(f.workspace, f.before, f.beforeID)
		if f.module != "" {
			runs = v.RunsByTarget(f.workspace, f.module, f.target, f.before, f.beforeID)
		}
		for run := range runs {
			if run.CreatedAt < f.since || (f.target == "" || run.Target == f.target) && !yield(run) {
				return
			}
		}
	}
}

// parseRunQuery parses the query of a route that selects runs. It returns the filter, and decodes
// the route's own parameters into params. Errors in the filter are reported first.
func parseRunQuery(r *http.Request, params any) (runFilter, error) {
	query := r.URL.Query()
	filter, err := parseRunFilter(query)
	if err != nil {
		return filter, err
	}
	return filter, fields.DecodeQuery(query, params)
}

// parseRunFilter parses the workspace and the [apitype.RunFilter] of a query.
func parseRunFilter(query url.Values) (f runFilter, err error) {
	if f.workspace, err = fields.RequiredParam(query, "workspaceId"); err != nil {
		return f, err
	}
	var params apitype.RunFilter
	rangeErr := fields.DecodeQuery(query, &params)
	if rangeErr != nil {
		params.Before = "" // its error is reported last
	}
	f, err = newRunFilter(f.workspace, params)
	return f, cmp.Or(err, rangeErr)
}

func newRunFilter(workspace string, params apitype.RunFilter) (f runFilter, err error) {
	f.workspace = workspace
	if text := params.Status; text != "" {
		for status := range strings.SplitSeq(text, ",") {
			if !slices.Contains(statusNames, status) && status != statusBacklog && status != statusRetrying {
				return f, invalid("status", "invalid", "unknown status "+fields.Quote(status)+": use one or more of "+strings.Join(statusNames, ","))
			}
			f.statuses = append(f.statuses, status)
			if status == statusFailed {
				f.statuses = append(f.statuses, statusAbandoned)
			}
		}
	}
	if text := params.Workflow; text != "" {
		module, target, found := strings.Cut(text, "/")
		if !found {
			module, target = "", text
		}
		if found && !fields.ModuleName.MatchString(module) || !fields.TargetName.MatchString(target) {
			return f, invalid("workflow", "invalid", fields.Quote(text)+" is not a valid workflow: use its name, or module/name")
		}
		f.module, f.target = module, target
	}
	if f.search, err = archive.ParseSearch(params.Search); err != nil {
		return f, invalid("search", "invalid", err.Error())
	}
	f.since, f.until = params.Since, params.Until
	f.before, f.beforeID, err = parseRunsCursor(params.Before)
	if params.Until > 0 && (f.before == 0 || params.Until < f.before) {
		f.before, f.beforeID = params.Until, ""
	}
	return f, err
}

func (s *Server) listRuns(w http.ResponseWriter, r *http.Request) (*apitype.RunPage, error) {
	var params apitype.RunsQuery
	filter, err := parseRunQuery(r, &params)
	if err != nil {
		return nil, err
	}
	if err := filter.setFailure(params.Failure); err != nil {
		return nil, err
	}
	snap, err := s.readWorkspace(w, r, filter.workspace)
	if err != nil {
		return nil, err
	}
	page, err := s.runsPage(r.Context(), snap.View, filter, int(cmp.Or(params.Limit, defaultRunsLimit)), params.Count == 1)
	if err != nil {
		return nil, err
	}
	page.Searched = r.URL.Query().Has("search")
	periods, step := params.Hours, int64(hour)
	if params.Minutes > 0 {
		periods, step = params.Minutes, time.Minute.Milliseconds()
	}
	if periods > 0 {
		if page.Hours, err = s.countHours(r.Context(), snap.View, filter, periods, step); err != nil {
			return nil, err
		}
	}
	return &page, nil
}

// runsPage returns a page of a run list. Without a total, it reads only the files of that page, so
// it also works while others are unavailable.
func (s *Server) runsPage(ctx context.Context, v *state.View, filter runFilter, limit int, count bool) (page apitype.RunPage, err error) {
	if count || filter.failure != "" {
		runs := s.indexRuns(ctx, v, allRuns(filter.workspace))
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
	if q, ok := filter.query(limit + 1); ok {
		if archived, err = s.Archive.List(ctx, v, q); err != nil {
			return page, err
		}
	}
	page = apitype.RunPage{Runs: s.liveSummaries(ctx, v, filter, limit+1)}
	for _, run := range archived {
		page.Runs = append(page.Runs, newRunSummary(run))
	}
	slices.SortFunc(page.Runs, func(a, b apitype.RunSummary) int {
		return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), cmp.Compare(b.RunID, a.RunID))
	})
	return truncatePage(page, limit), nil
}

// liveSummaries returns the newest unarchived runs that match a filter.
func (s *Server) liveSummaries(ctx context.Context, v *state.View, filter runFilter, limit int) []apitype.RunSummary {
	if len(filter.statuses)+len(filter.search) > 0 {
		return s.indexRuns(ctx, v, runindex.Query{Workspace: filter.workspace, Unarchived: true}).page(&filter, limit, false).Runs
	}
	list, waiting, streaming := []apitype.RunSummary{}, newWaitingRuns(v, filter.workspace), core.StreamingRuns(v)
	for run := range filter.live(v) {
		summary := waiting.summary(v, run)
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
		last := page.Runs[limit-1]
		cursor := strconv.FormatInt(last.CreatedAt, 10) + "." + last.RunID
		page.Cursor = &cursor
	}
	return page
}

// startsAt returns the scheduled start of an execution, or 0 if it is not waiting for its start
// time.
func startsAt(e *state.Execution) int64 {
	if e.Due || e.Result != nil {
		return 0
	}
	return e.ExecuteAfter
}

// countHours counts the runs of recent periods of step ms by status. It uses only the workspace and
// workflow of the filter.
func (s *Server) countHours(ctx context.Context, v *state.View, filter runFilter, periods, step int64) ([]apitype.Hour, error) {
	now := currentTime(v)
	first := now - now%step - (periods-1)*step
	out, starts := make([]apitype.Hour, periods), make([]int64, periods)
	for i := range out {
		starts[i] = first + int64(i)*step
		out[i] = apitype.Hour{At: starts[i], Counts: map[string]int{}}
	}
	runs := s.indexRuns(ctx, v, runindex.Query{Workspace: filter.workspace, Since: first})
	runs.countByPeriod(filter.matchesWorkflow, starts, func(k *runindex.Kind, i, count int) { out[i].Counts[kindStatus(k)] += count })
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
		return 0, "", invalid("before", "invalid", "the cursor did not come from this API: omit it to start at the newest run")
	}
	return before, id, nil
}

// waitingRuns maps each run that is waiting for user input, directly or through workflows that it
// called, to its oldest open question.
type waitingRuns map[string]*state.Input

func newWaitingRuns(v *state.View, workspace string) waitingRuns {
	runs := waitingRuns{}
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

// status returns the status of an unarchived run. root is the latest attempt of its workflow step,
// and last is the execution that root ultimately led to. Both are nil if there is no attempt.
func (w waitingRuns) status(v *state.View, run *state.Run) (status string, root, last *state.Execution) {
	if root = (visibleRun{run, run.Workspace}).latest(v, 1); root != nil {
		last = core.Last(v, root.ID())
	}
	if status = runStatus(last); w[run.ID] != nil && (last == nil || last.Result == nil) {
		status = statusWaiting
	}
	return status, root, last
}

// summary returns the summary of an unarchived run, without the field Writes.
func (w waitingRuns) summary(v *state.View, run *state.Run) apitype.RunSummary {
	status, root, last := w.status(v, run)
	row := archive.Run{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, Steps: run.Steps, RunPreview: archive.NewRunPreview(v, run.ID, root, last)}
	if last != nil {
		row.CompletedAt = last.CompletedAt
	}
	summary := newRunSummary(row)
	summary.Status, summary.Priority, summary.CleanupDeadline = status, runPriority(run), cleanupDeadline(last)
	if summary.Retry = runRetry(v, run); root != nil {
		summary.ExecutionID, summary.StartsAt = root.ID().String(), startsAt(root)
		summary.Dismissed = run.DismissedAttempt == root.Attempt
	}
	if status == statusWaiting {
		summary.Question = questionLine(w[run.ID])
	}
	if in := v.FirstEventWait(run.ID, run.Workspace); in != nil && (last == nil || last.Result == nil) {
		summary.Event = in.Event.Key
	}
	return summary
}

// questionLine returns the title of a question and the first line of its text, with placeholders
// filled in and Markdown markup removed.
func questionLine(in *state.Input) string {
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
