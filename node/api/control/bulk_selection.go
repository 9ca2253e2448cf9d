package control

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
)

// bulkActions has the kinds of runs to which each action applies.
var bulkActions = map[string]func(*runindex.Kind) bool{
	"retry":   func(k *runindex.Kind) bool { return k.Phase == runindex.Ended },
	"dismiss": (*runindex.Kind).Failed,
	"cancel":  func(k *runindex.Kind) bool { return k.Phase != runindex.Ended },
	"move":    func(k *runindex.Kind) bool { return k.Phase != runindex.Ended },
}

// bulkSelection selects the runs of a bulk change.
type bulkSelection struct {
	filter    runs.RunFilter
	appliesTo func(*runindex.Kind) bool
	ids       map[string]bool // nil for any
	// outdated selects only runs with older code or variables. Named runs get a refusal instead.
	outdated bool
	// retriesNow selects the runs whose retries start early.
	retriesNow bool
	// decision is set if it also selects the completed runs whose calls a rollback has stopped. callers is
	// their filter.
	decision *repair.RetryRun
	callers  runs.RunFilter
	// The other fields are the cursor. Runs that were created, or have ended, after the log time asOf
	// are left out. So is a run that has failed again, which makes it safe to repeat a batch.
	asOf, afterTime int64
	afterID         string
}

func parseBulkSelection(b *fields.Object, req *apitype.ChangeRunsRequest) (*bulkSelection, error) {
	if err := b.Err(); err != nil {
		return nil, err
	}
	s, f := &bulkSelection{appliesTo: bulkActions[req.Action], outdated: req.Action == "move" && req.RunIDs == nil, afterID: "R"}, &req.Filter
	if s.appliesTo == nil {
		return nil, base.Invalid("action", "invalid", "unknown action "+fields.Quote(req.Action)+": use retry, dismiss, cancel or move")
	}
	if b.Has("filter") {
		if err := json.Unmarshal(b.Raw("filter"), f); err != nil {
			return nil, base.Invalid("filter", "invalid", "the filter is not valid: it takes the strings status, workflow, search and failure, and the numbers since and until")
		}
	}
	if req.RunIDs != nil {
		s.ids = map[string]bool{}
		for _, id := range req.RunIDs {
			s.ids[id] = true
		}
	}
	if err := selectDifference(req); err != nil {
		return nil, err
	}
	if req.Action == "dismiss" || req.Action == "retry" && f.Status == "" {
		f.Failure = cmp.Or(f.Failure, apitype.OpenFailures)
	}
	if f.Failure == apitype.UnhandledFailures {
		if req.Action != "dismiss" {
			return nil, base.Invalid("filter", "invalid", "runs with failed tasks can only be dismissed in bulk: rerun a task with 'coflux runs rerun RUN:STEP'")
		}
		s.appliesTo = func(k *runindex.Kind) bool { return k.Phase == runindex.Ended && !k.Failed() }
	}
	if req.Cursor != "" {
		if _, err := fmt.Sscanln(strings.ReplaceAll(req.Cursor, ".", " "), &s.asOf, &s.afterTime, &s.afterID); err != nil {
			return nil, base.Invalid("cursor", "invalid", "the cursor did not come from this API: omit it to start again")
		}
	}
	var err error
	if s.filter, err = runs.NewRunFilter(req.WorkspaceID, apitype.RunFilter{Status: f.Status, Workflow: f.Workflow, Search: f.Search, Since: f.Since, Until: f.Until}); err != nil {
		return nil, err
	}
	if s.retriesNow = req.Action == "retry" && s.filter.IncludesRetrying(); s.retriesNow {
		if len(s.filter.Statuses) > 1 || req.RepeatSteps || req.Accept+req.Reuse != "" || len(req.Moved) > 0 {
			return nil, base.Invalid("filter", "invalid", "retrying runs only get their next attempts early: retry them without other statuses or options")
		}
		s.appliesTo = func(*runindex.Kind) bool { return true }
	}
	if difference := cmp.Or(req.Accept, req.Reuse); difference != "" && difference == f.Failure {
		s.decision = &repair.RetryRun{Accept: req.Accept, Reuse: req.Reuse}
		s.callers = s.filter
		if err := s.callers.SetFailure(apitype.UnhandledFailures); err != nil {
			return nil, err
		}
	}
	return s, s.filter.SetFailure(f.Failure)
}

// selectDifference validates the decisions of a retry, and restricts its filter to their difference.
func selectDifference(req *apitype.ChangeRunsRequest) error {
	difference, failure := cmp.Or(req.Accept, req.Reuse), req.Filter.Failure
	switch _, err := schedruns.ParseMoves(req.Moved); {
	case err != nil:
		return err
	case req.Action != "retry" && (difference != "" || len(req.Moved) > 0):
		return base.Invalid("action", "invalid", "only a retry takes accept, reuse or moved")
	case difference == "":
		return nil
	case req.Accept != "" && req.Reuse != "":
		return base.Invalid("reuse", "invalid", "a retry takes one decision: accept a difference, or reuse the earlier result")
	case !query.IsSharedDifferenceID(difference):
		return &apitype.Error{Code: core.CodeBadRequest, Message: fields.Quote(difference) + " is not the ID of a difference in several runs",
			Hint: "copy the 'coflux failures retry' command from the error with which a run has stopped"}
	case failure == "" || failure == apitype.OpenFailures:
		req.Filter.Failure = difference
	}
	return nil
}

func (s *bulkSelection) cursor() string {
	return fmt.Sprintf("%d.%d.%s", s.asOf, s.afterTime, s.afterID)
}

func (s *bulkSelection) matchesKind(k *runindex.Kind) bool {
	return s.appliesTo(k) && (s.filter.MatchesKind(k) || (s.decision != nil && !k.Failed() && s.callers.MatchesKind(k)))
}

// matchesFilter applies the filter to a run whose kind matches.
func (s *bulkSelection) matchesFilter(runs *runs.IndexedRuns, run runindex.Run) bool {
	if s.decision == nil || run.Failed() {
		return runs.Matches(&s.filter, run)
	}
	if !runs.Matches(&s.callers, run) {
		return false
	}
	if run.Pack() != nil { // the index has only its latest failure, and no error for a child workflow
		reason := runs.Summary(run).UnhandledError
		return strings.Contains(reason, query.BadArgumentsText) || strings.HasPrefix(reason, "run ")
	}
	decision := *s.decision
	decision.Run = run.ID()
	return decision.HasStoppedCalls(runs.View)
}

func (s *bulkSelection) matches(runs *runs.IndexedRuns, run runindex.Run) bool {
	at := run.CreatedAt
	if run.Phase == runindex.Ended {
		at = run.EndedAt
	}
	return (at <= s.asOf || !repair.HappenedSince(at, s.asOf, runs.View.Time())) && run.Compare(s.afterTime, s.afterID) > 0 &&
		(s.ids == nil || s.ids[run.ID()]) && s.matchesFilter(runs, run) && (!s.outdated || isOutdated(runs, run))
}

func isOutdated(runs *runs.IndexedRuns, run runindex.Run) bool {
	root, _ := repair.LatestRoot(runs.View, runs.View.Run(run.ID()))
	return root != nil && backlog.NewMover(runs.View).IsOutdated(root)
}

func (s *bulkSelection) count(runs *runs.IndexedRuns) (count int) {
	for run := range runs.Runs(s.matchesKind) {
		if s.matches(runs, run) {
			count++
		}
	}
	return count
}

// maxSampledKinds limits the runs that a preview reads.
const maxSampledKinds = 50

// sample returns the oldest selected run of each kind. Runs of a kind share their workflow, error and version.
func (s *bulkSelection) sample(runs *runs.IndexedRuns) (ids []string) {
	seen := map[runindex.Kind]bool{}
	for run := range runs.Runs(s.matchesKind) {
		if seen[*run.Kind] || !s.matches(runs, run) {
			continue
		}
		seen[*run.Kind] = true
		if ids = append(ids, run.ID()); len(ids) == maxSampledKinds {
			break
		}
	}
	return ids
}

// next returns up to n runs that follow the cursor.
func (s *bulkSelection) next(runs *runs.IndexedRuns, n int) []runindex.Run {
	batch := runindex.Page{Size: n}
	for run := range runs.Runs(s.matchesKind) {
		if batch.Fits(run) && s.matches(runs, run) {
			batch.Add(run)
		}
	}
	return batch.Runs()
}
