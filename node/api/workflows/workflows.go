package workflows

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/value/preview"
)

// Workflows summarizes the registered workflows of a workspace.
func Workflows(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]*apitype.WorkflowSummary, error) {
	workspace := r.PathValue("workspace")
	read, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	doc := newWorkflowSummaries(read.View, workspace)
	runs := runs.IndexRuns(r.Context(), s, read.View, runs.AllRuns(workspace))
	addArchived(runs, doc)
	addStatistics(runs, doc)
	return doc, r.Context().Err()
}

// newWorkflowSummaries returns summaries of the unarchived runs, keyed by module/target.
func newWorkflowSummaries(v *state.View, workspace string) map[string]*apitype.WorkflowSummary {
	doc, waiting := map[string]*apitype.WorkflowSummary{}, runs.NewWaitingRuns(v, workspace)
	for f := range v.Workflows(workspace) {
		summary := &apitype.WorkflowSummary{Module: f.Module, Target: f.Name, Runs: []apitype.LatestRun{}}
		var parsed struct{ Instruction string }
		_ = json.Unmarshal(f.Definition, &parsed) // validated at registration
		summary.Description = preview.FirstLine(parsed.Instruction)
		for run := range v.RunsByTarget(workspace, f.Module, f.Name, 0, "") {
			status, root, last := waiting.Status(v, run)
			latest := apitype.LatestRun{RunID: run.ID, CreatedAt: run.CreatedAt, RerunAt: archive.RerunAt(v, root), Status: status, Schedule: run.Schedule}
			if last != nil {
				latest.CompletedAt = base.TimeOrNil(last.CompletedAt)
			}
			latest.WaitedMs = archive.IdleTime(v, run, max(run.CreatedAt, latest.RerunAt), last)
			latest.UnhandledFailures, _ = archive.UnhandledFailures(v, run)
			if summary.Runs = append(summary.Runs, latest); len(summary.Runs) == runs.MaxLatestRuns {
				break
			}
		}
		doc[f.Module+"/"+f.Name] = summary
	}
	return doc
}

// addArchived adds archived runs to the summaries until they are full. With few exceptions, these
// are older than the unarchived runs.
func addArchived(indexed *runs.IndexedRuns, doc map[string]*apitype.WorkflowSummary) {
	needsMore := func(summary *apitype.WorkflowSummary) bool {
		return summary != nil && len(summary.Runs) < runs.MaxLatestRuns
	}
	for run := range indexed.NewestRuns(func(k *runindex.Kind) bool { return needsMore(doc[k.Module+"/"+k.Target]) }) {
		summary := doc[run.Module+"/"+run.Target]
		if run.Pack() == nil || !needsMore(summary) {
			continue
		}
		latest := apitype.LatestRun{RunID: run.ID(), CreatedAt: run.CreatedAt, CompletedAt: base.TimeOrNil(run.EndedAt), Status: runs.OutcomeStatus(run.Outcome), Schedule: run.Schedule}
		var known bool
		if latest.WaitedMs, known = run.IdleTime(); !known || run.Unhandled {
			full := indexed.Summary(run)
			latest.RerunAt, latest.WaitedMs, latest.UnhandledFailures = full.RerunAt, full.WaitedMs, full.UnhandledFailures
		}
		summary.Runs = append(summary.Runs, latest)
	}
	for _, summary := range doc {
		summary.Truncated = (indexed.Incomplete || indexed.Err != nil) && needsMore(summary)
		slices.SortFunc(summary.Runs, func(a, b apitype.LatestRun) int {
			return cmp.Or(cmp.Compare(b.CreatedAt, a.CreatedAt), strings.Compare(b.RunID, a.RunID))
		})
	}
}

// addStatistics computes the success rate and median duration of each workflow's latest runs that
// completed or failed. Behind a backlog, these are older than the runs that the summary lists.
func addStatistics(indexed *runs.IndexedRuns, doc map[string]*apitype.WorkflowSummary) {
	isNeeded := func(k *runindex.Kind) bool {
		if k.Phase != runindex.Ended || runs.KindStatus(k) == runs.StatusCancelled {
			return false
		}
		summary := doc[k.Module+"/"+k.Target]
		return summary != nil && summary.Finished < runs.MaxLatestRuns
	}
	durations := map[*apitype.WorkflowSummary][]int64{}
	for run := range indexed.NewestRuns(isNeeded) {
		if !isNeeded(run.Kind) {
			continue
		}
		summary := doc[run.Module+"/"+run.Target]
		summary.Finished++
		if runs.KindStatus(run.Kind) == runs.StatusCompleted {
			idle, _ := run.IdleTime() // for a rerun, this includes the time before it
			durations[summary] = append(durations[summary], run.EndedAt-run.CreatedAt-idle)
		}
	}
	for _, summary := range doc {
		completed := durations[summary]
		if summary.Finished > 0 {
			success := float64(len(completed)) / float64(summary.Finished)
			summary.Success = &success
		}
		if len(completed) > 0 {
			slices.Sort(completed)
			summary.MedianMs = &completed[len(completed)/2]
		}
	}
}
