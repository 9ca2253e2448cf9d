package runs

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// indexTimeout is how long a request adds archive files to the index, as after a restart.
const indexTimeout = 4 * time.Second

var errIndexing = &apitype.Error{Code: core.CodeUnavailable, Message: "this node is still counting its archived runs", Hint: "try again in a few seconds"}

// IndexedRuns applies filters to the index of a workspace, for one request.
type IndexedRuns struct {
	*runindex.Snapshot
	ctx        context.Context
	archive    base.Archive
	Waiting    WaitingRuns
	Now        int64
	allRetries []why.Retry // nil until it is needed
	// found has the runs of the pack that was searched last.
	searched *state.Pack
	found    map[string]bool
}

func IndexRuns(ctx context.Context, s *base.Service, v *state.View, q runindex.Query) *IndexedRuns {
	q.Waiting = NewWaitingRuns(v, q.Workspace)
	return &IndexedRuns{Snapshot: s.RunIndex.Snapshot(ctx, v, q), ctx: ctx, archive: s.Archive, Waiting: q.Waiting, Now: base.CurrentTime(v)}
}

// AllRuns is the query of a request that must not wait long for the index.
func AllRuns(workspace string) runindex.Query {
	return runindex.Query{Workspace: workspace, Deadline: time.Now().Add(indexTimeout)}
}

// ReadAllRuns returns the index of a workspace, or an error if it is not complete yet.
func ReadAllRuns(s *base.Service, w http.ResponseWriter, r *http.Request, workspace string) (*IndexedRuns, error) {
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	runs := IndexRuns(r.Context(), s, snap.View, AllRuns(workspace))
	if runs.Incomplete {
		return nil, errIndexing
	}
	return runs, nil
}

// ArchiveError says why some runs are missing, or returns "".
func (x *IndexedRuns) ArchiveError() string {
	if x.Err == nil {
		return ""
	}
	return base.AsError(x.Err).Message
}

func KindStatus(k *runindex.Kind) string {
	switch k.Phase {
	case runindex.Ended:
		return OutcomeStatus(k.Outcome)
	case runindex.Running:
		return StatusRunning
	case runindex.Question:
		return StatusWaiting
	}
	return StatusQueued
}

var failureGroupID = regexp.MustCompile(`^F[0-9a-f]{10}$`)

// SetFailure restricts the filter to open failures, or to one group of them.
func (f *RunFilter) SetFailure(failure string) error {
	if f.failure = failure; failure != "" && failure != apitype.OpenFailures && failure != apitype.UnhandledFailures && !failureGroupID.MatchString(failure) && !query.IsSharedDifferenceID(failure) {
		return base.Invalid("failure", "invalid", fields.Quote(failure)+" is not the ID of a group of failures: 'coflux failures' lists them")
	}
	return nil
}

func (f *RunFilter) MatchesWorkflow(k *runindex.Kind) bool {
	return f.Target == "" || k.Target == f.Target && (f.Module == "" || k.Module == f.Module)
}

func (f *RunFilter) IncludesRetrying() bool { return slices.Contains(f.Statuses, statusRetrying) }

// Group returns the group that the filter selects, or "" for any.
func (f *RunFilter) Group() string {
	if f.failure == apitype.OpenFailures {
		return ""
	}
	return f.failure
}

// MatchesKind reports whether runs of a kind may match. One of any kind may have a task that is retried.
func (f *RunFilter) MatchesKind(k *runindex.Kind) bool {
	return f.MatchesWorkflow(k) && (f.IncludesRetrying() || f.matchesOutcome(k))
}

func (f *RunFilter) matchesOutcome(k *runindex.Kind) bool {
	return (f.matchesStatus(KindStatus(k)) || k.Backlog && f.matchesStatus(StatusBacklog)) &&
		(f.failure == "" || f.failure == apitype.UnhandledFailures && k.Unhandled || k.Failed() && (f.failure == apitype.OpenFailures || f.failure == k.Failure.Difference || f.failure == k.GroupID()))
}

// matchesState applies the status and the failure of a filter to a run whose kind matches.
func (x *IndexedRuns) matchesState(f *RunFilter, run runindex.Run) bool {
	switch {
	case f.IncludesRetrying() && x.isRetrying(run, f.Group()):
		return true
	case f.IncludesRetrying() && !f.matchesOutcome(run.Kind):
		return false
	case f.failure == apitype.UnhandledFailures:
		return x.IsUnhandled(run)
	}
	return f.failure == "" || x.IsOpen(run)
}

// Matches applies the rest of a filter, except its cursor, to a run whose kind matches.
func (x *IndexedRuns) Matches(f *RunFilter, run runindex.Run) bool {
	switch {
	case run.CreatedAt < f.Since || f.until > 0 && run.CreatedAt >= f.until || !x.matchesState(f, run):
		return false
	case len(f.Search) == 0:
		return true
	case run.Pack() == nil:
		return archive.MatchesSearch(archive.SearchText(x.View, x.View, run.ID()), f.Search)
	case run.Pack() != x.searched:
		found, err := x.archive.Search(x.ctx, x.View, run.Pack(), f.Search)
		x.searched, x.found, x.Err = run.Pack(), found, cmp.Or(x.Err, err)
	}
	return x.found[run.ID()]
}

// Summary returns the list entry of a run. If its file cannot be read, it lacks the details.
func (x *IndexedRuns) Summary(run runindex.Run) apitype.RunSummary {
	if run.Pack() == nil {
		return x.Waiting.Summary(x.View, x.View.Run(run.ID()))
	}
	entry, err := x.archive.Find(x.ctx, run.Pack(), run.ID())
	if x.Err = cmp.Or(x.Err, err); err != nil {
		entry = archive.Run{Run: run.ID(), Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, CompletedAt: run.EndedAt, Outcome: run.Outcome}
	}
	return NewRunSummary(entry)
}

// EqualSuccess returns the later run that has succeeded with the arguments of a failed one, but with
// another key, or "".
func (x *IndexedRuns) EqualSuccess(run runindex.Run) string {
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
func (x *IndexedRuns) page(f *RunFilter, limit int, count bool) apitype.RunPage {
	newest, total := runindex.Page{Size: limit + 1, Newest: true}, 0
	for run := range x.NewestRuns(f.MatchesKind) {
		fits := (f.Before == 0 || run.Compare(f.Before, f.BeforeID) < 0) && newest.Fits(run)
		if !fits && !count || !x.Matches(f, run) {
			continue
		}
		if total++; fits {
			newest.Add(run)
		}
	}
	page, streaming := apitype.RunPage{Runs: []apitype.RunSummary{}}, query.StreamingRuns(x.View)
	if count && x.Err == nil {
		page.Total = &total
	}
	for _, run := range newest.Runs() {
		summary := x.Summary(run)
		summary.Writes = streaming[summary.RunID]
		page.Runs = append(page.Runs, summary)
	}
	return truncatePage(page, limit)
}

// CountByPeriod counts the runs of the kinds that match, by the period in which they were created.
// starts has the start of each period.
func (x *IndexedRuns) CountByPeriod(matches func(*runindex.Kind) bool, starts []int64, add func(k *runindex.Kind, period, count int)) {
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
