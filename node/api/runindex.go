package api

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// indexTimeout is how long a request adds archive files to the index, as after a restart.
const indexTimeout = 4 * time.Second

var errIndexing = &apitype.Error{Code: core.CodeUnavailable, Message: "this node is still counting its archived runs", Hint: "try again in a few seconds"}

// indexedRuns applies filters to the index of a workspace, for one request.
type indexedRuns struct {
	*runindex.Snapshot
	ctx        context.Context
	archive    Archive
	waiting    waitingRuns
	now        int64
	allRetries []why.Retry // nil until it is needed
	// found has the runs of the pack that was searched last.
	searched *state.Pack
	found    map[string]bool
}

func (s *Server) indexRuns(ctx context.Context, v *state.View, q runindex.Query) *indexedRuns {
	q.Waiting = newWaitingRuns(v, q.Workspace)
	return &indexedRuns{Snapshot: s.RunIndex.Snapshot(ctx, v, q), ctx: ctx, archive: s.Archive, waiting: q.Waiting, now: currentTime(v)}
}

// allRuns is the query of a request that must not wait long for the index.
func allRuns(workspace string) runindex.Query {
	return runindex.Query{Workspace: workspace, Deadline: time.Now().Add(indexTimeout)}
}

// readAllRuns returns the index of a workspace, or an error if it is not complete yet.
func (s *Server) readAllRuns(w http.ResponseWriter, r *http.Request, workspace string) (*indexedRuns, error) {
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	runs := s.indexRuns(r.Context(), snap.View, allRuns(workspace))
	if runs.Incomplete {
		return nil, errIndexing
	}
	return runs, nil
}

// archiveError says why some runs are missing, or returns "".
func (x *indexedRuns) archiveError() string {
	if x.Err == nil {
		return ""
	}
	return asError(x.Err).Message
}

func kindStatus(k *runindex.Kind) string {
	switch k.Phase {
	case runindex.Ended:
		return outcomeStatus(k.Outcome)
	case runindex.Running:
		return statusRunning
	case runindex.Question:
		return statusWaiting
	}
	return statusQueued
}

var failureGroupID = regexp.MustCompile(`^F[0-9a-f]{10}$`)

// setFailure restricts the filter to open failures, or to one group of them.
func (f *runFilter) setFailure(failure string) error {
	if f.failure = failure; failure != "" && failure != apitype.OpenFailures && failure != apitype.UnhandledFailures && !failureGroupID.MatchString(failure) && !core.IsSharedDifferenceID(failure) {
		return invalid("failure", "invalid", fields.Quote(failure)+" is not the ID of a group of failures: 'coflux failures' lists them")
	}
	return nil
}

func (f *runFilter) matchesWorkflow(k *runindex.Kind) bool {
	return f.target == "" || k.Target == f.target && (f.module == "" || k.Module == f.module)
}

func (f *runFilter) includesRetrying() bool { return slices.Contains(f.statuses, statusRetrying) }

// group returns the group that the filter selects, or "" for any.
func (f *runFilter) group() string {
	if f.failure == apitype.OpenFailures {
		return ""
	}
	return f.failure
}

// matchesKind reports whether runs of a kind may match. One of any kind may have a task that is retried.
func (f *runFilter) matchesKind(k *runindex.Kind) bool {
	return f.matchesWorkflow(k) && (f.includesRetrying() || f.matchesOutcome(k))
}

func (f *runFilter) matchesOutcome(k *runindex.Kind) bool {
	return (f.matchesStatus(kindStatus(k)) || k.Backlog && f.matchesStatus(statusBacklog)) &&
		(f.failure == "" || f.failure == apitype.UnhandledFailures && k.Unhandled || k.Failed() && (f.failure == apitype.OpenFailures || f.failure == k.Failure.Difference || f.failure == k.GroupID()))
}

// matchesState applies the status and the failure of a filter to a run whose kind matches.
func (x *indexedRuns) matchesState(f *runFilter, run runindex.Run) bool {
	switch {
	case f.includesRetrying() && x.isRetrying(run, f.group()):
		return true
	case f.includesRetrying() && !f.matchesOutcome(run.Kind):
		return false
	case f.failure == apitype.UnhandledFailures:
		return x.IsUnhandled(run)
	}
	return f.failure == "" || x.IsOpen(run)
}

// matches applies the rest of a filter, except its cursor, to a run whose kind matches.
func (x *indexedRuns) matches(f *runFilter, run runindex.Run) bool {
	switch {
	case run.CreatedAt < f.since || f.until > 0 && run.CreatedAt >= f.until || !x.matchesState(f, run):
		return false
	case len(f.search) == 0:
		return true
	case run.Pack() == nil:
		return archive.MatchesSearch(archive.SearchText(x.View, x.View, run.ID()), f.search)
	case run.Pack() != x.searched:
		found, err := x.archive.Search(x.ctx, x.View, run.Pack(), f.search)
		x.searched, x.found, x.Err = run.Pack(), found, cmp.Or(x.Err, err)
	}
	return x.found[run.ID()]
}

// summary returns the list entry of a run. If its file cannot be read, it lacks the details.
func (x *indexedRuns) summary(run runindex.Run) apitype.RunSummary {
	if run.Pack() == nil {
		return x.waiting.summary(x.View, x.View.Run(run.ID()))
	}
	entry, err := x.archive.Find(x.ctx, run.Pack(), run.ID())
	if x.Err = cmp.Or(x.Err, err); err != nil {
		entry = archive.Run{Run: run.ID(), Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, CompletedAt: run.EndedAt, Outcome: run.Outcome}
	}
	return newRunSummary(entry)
}

// equalSuccess returns the later run that has succeeded with the arguments of a failed one, but with
// another key, or "".
func (x *indexedRuns) equalSuccess(run runindex.Run) string {
	if !x.IsOpen(run) {
		return ""
	}
	switch successor := x.Successor(run); {
	case successor != nil:
		return successor.Run
	case !run.HasEqualSuccess:
		return ""
	case run.Pack() == nil:
		return x.View.Run(run.ID()).Successor.Run
	}
	entry, err := x.archive.Find(x.ctx, run.Pack(), run.ID())
	x.Err = cmp.Or(x.Err, err)
	return cmp.Or(entry.Successor, "unknown")
}

// page returns a page of a run list, with its total if count is set.
func (x *indexedRuns) page(f *runFilter, limit int, count bool) apitype.RunPage {
	newest, total := runindex.Page{Size: limit + 1, Newest: true}, 0
	for run := range x.NewestRuns(f.matchesKind) {
		fits := (f.before == 0 || run.Compare(f.before, f.beforeID) < 0) && newest.Fits(run)
		if !fits && !count || !x.matches(f, run) {
			continue
		}
		if total++; fits {
			newest.Add(run)
		}
	}
	page, streaming := apitype.RunPage{Runs: []apitype.RunSummary{}}, core.StreamingRuns(x.View)
	if count && x.Err == nil {
		page.Total = &total
	}
	for _, run := range newest.Runs() {
		summary := x.summary(run)
		summary.Writes = streaming[summary.RunID]
		page.Runs = append(page.Runs, summary)
	}
	return truncatePage(page, limit)
}

// countByPeriod counts the runs of the kinds that match, by the period in which they were created.
// starts has the start of each period.
func (x *indexedRuns) countByPeriod(matches func(*runindex.Kind) bool, starts []int64, add func(k *runindex.Kind, period, count int)) {
	counts, period := map[*runindex.Kind]*int{}, 0
	flush := func() {
		for kind, count := range counts {
			add(kind, period, *count)
		}
		clear(counts)
	}
	for run := range x.Runs(matches) {
		if run.CreatedAt < starts[0] {
			continue
		}
		for ; run.CreatedAt < starts[period]; period-- {
			flush()
		}
		for ; period+1 < len(starts) && run.CreatedAt >= starts[period+1]; period++ {
			flush()
		}
		if count := counts[run.Kind]; count != nil {
			*count++
		} else {
			counts[run.Kind] = new(1)
		}
	}
	flush()
}
