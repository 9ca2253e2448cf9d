package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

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
	"golang.org/x/sync/errgroup"
)

const (
	// A request changes up to BulkBatchSize runs, but starts no more after BulkBatchTime.
	BulkBatchSize = 1000
	BulkBatchTime = 2 * time.Second
	// bulkConcurrency is the number of decisions in flight, which can share a log entry.
	bulkConcurrency = 64
)

// ChangeRuns applies an action to the next batch of the selected runs, oldest first. The node keeps
// nothing between batches, so a client can continue on any other.
func ChangeRuns(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.ChangeRunsRequest) (*apitype.ChangedRuns, error) {
	selection, err := parseBulkSelection(b, req)
	if err != nil {
		return nil, err
	}
	runs, err := runs.ReadAllRuns(s, w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	doc := &apitype.ChangedRuns{Skipped: []apitype.SkippedRuns{}}
	audit := base.RequestAuditRecord(r)
	audit.AddSubject("action", req.Action)
	audit.AddSubject("failure", req.Filter.Failure)
	audit.AddSubject("workflow", req.Filter.Workflow)
	audit.AddSubject("accept", req.Accept)
	audit.AddSubject("reuse", req.Reuse)
	audit.AddSubject("moved", strings.Join(req.Moved, ","))
	defer func() { audit.AddSubject("changed", fmt.Sprint(doc.Changed)) }()
	if req.Cursor == "" || req.DryRun {
		selection.asOf = cmp.Or(selection.asOf, runs.View.Time())
		doc.Total, doc.Cursor, doc.ArchiveError = new(selection.count(runs)), new(selection.cursor()), runs.ArchiveError()
		if req.Action == "retry" && !selection.retriesNow && req.Accept+req.Reuse == "" {
			doc.OldResults = describeOldResults(r.Context(), s, runs, selection.sample(runs))
		}
		return doc, nil
	}
	batch := selection.next(runs, BulkBatchSize)
	if len(batch) == 1 {
		audit.AddSubject("runId", batch[0].ID())
	}
	if req.Action == "retry" {
		if err := reloadWorkflows(s, r, req.WorkspaceID, batch); err != nil {
			return nil, err
		}
	}
	request := func(run runindex.Run) (core.Request, *core.Error) {
		if selection.retriesNow {
			return &repair.RetryNow{Workspace: req.WorkspaceID, Run: run.ID(), Group: selection.filter.Group(), FailedBy: selection.asOf}, nil
		}
		if req.Action == "retry" {
			if success := runs.EqualSuccess(run); success != "" {
				return nil, repair.SkipEqualSuccess(success)
			}
		}
		return bulkRequest(runs, req, selection.asOf, run.ID()), nil
	}
	results := decideBatch(s, w, r, batch, request)
	recheckCalledRuns(s, w, r, batch, request, results)
	decided := 0 // the runs before the first one that the next batch must try again
	for i, err := range results {
		refusal := RefusalOfOneRun(err)
		switch {
		case err == nil:
			doc.Changed++
		case refusal == nil && i == 0:
			return nil, err
		case refusal == nil || i > decided:
			continue
		default:
			doc.Skipped = addSkipped(doc.Skipped, batch[i].ID(), refusal)
		}
		if i == decided {
			decided, selection.afterTime, selection.afterID = i+1, batch[i].CreatedAt, batch[i].ID()
		}
	}
	if len(batch) == BulkBatchSize || decided < len(batch) {
		doc.Cursor = new(selection.cursor())
	}
	doc.ArchiveError = runs.ArchiveError()
	return doc, nil
}

// describeOldResults describes the results of earlier versions that retries of some runs would reuse.
func describeOldResults(ctx context.Context, s *base.Service, runs *runs.IndexedRuns, ids []string) string {
	ctx, cancel := context.WithTimeout(ctx, BulkBatchTime)
	defer cancel()
	old := query.OldResults{}
	for _, id := range ids {
		v, err := s.Archive.WithRelated(ctx, runs.View, id)
		if err != nil || v.Run(id) == nil {
			continue // the retry reports a run that cannot be read
		}
		if root, _ := repair.LatestRoot(v, v.Run(id)); root != nil {
			old.Add(v, root)
		}
	}
	return old.String()
}

func bulkRequest(runs *runs.IndexedRuns, req *apitype.ChangeRunsRequest, asOf int64, run string) core.Request {
	switch req.Action {
	case "retry":
		return &repair.RetryRun{Workspace: req.WorkspaceID, Run: run, EndedBy: asOf, RepeatSteps: req.RepeatSteps, Accept: req.Accept, Reuse: req.Reuse, Moved: req.Moved}
	case "dismiss":
		return &repair.DismissRun{Workspace: req.WorkspaceID, Run: run, EndedBy: asOf}
	case "move":
		return &backlog.MoveQueuedRun{Workspace: req.WorkspaceID, Run: run}
	}
	root, _ := repair.LatestRoot(runs.View, runs.View.Run(run))
	return &schedruns.Cancel{Workspace: req.WorkspaceID, Execution: root.ID().String(), OnlyQueued: req.Filter.Status == "queued" || req.Filter.Status == "backlog"}
}

// reloadWorkflows waits until the node has imported the saved code of the runs. It refuses to retry
// them all with the code that a user has just tried to fix.
func reloadWorkflows(s *base.Service, r *http.Request, workspace string, batch []runindex.Run) error {
	reloaded := map[string]bool{}
	for _, run := range batch {
		if reloaded[run.Module] {
			continue
		}
		reloaded[run.Module] = true
		if stale, err := reloadStep(s, r, workspace, run.ID()+":1"); err != nil {
			return err
		} else if stale != "" {
			return &apitype.Error{Code: core.CodeBadRequest, Message: stale, Hint: "fix the module before you retry its runs"}
		}
	}
	return nil
}

// runRequest returns the request for a run, or why the run is skipped.
type runRequest func(runindex.Run) (core.Request, *core.Error)

// decideBatch submits a request for each run, until the time is up or an error concerns all runs. It
// returns the results of those that it has sent.
func decideBatch(s *base.Service, w http.ResponseWriter, r *http.Request, batch []runindex.Run, request runRequest) []error {
	ctx, cancel := context.WithTimeout(r.Context(), base.DecideTimeout)
	defer cancel()
	group, stopped := errgroup.WithContext(ctx)
	group.SetLimit(bulkConcurrency)
	results, sent := make([]error, len(batch)), 0
	var mayBeApplied atomic.Bool
	var downgradeEnd atomic.Pointer[core.DowngradeEnd]
	for end := time.Now().Add(BulkBatchTime); sent < len(batch) && stopped.Err() == nil && time.Now().Before(end); sent++ {
		q, skipped := request(batch[sent])
		if skipped != nil {
			results[sent] = skipped
			continue
		}
		result := &results[sent]
		group.Go(func() (err error) {
			var reply core.Reply
			for more := true; more; more = mustRepeat(q, reply) {
				reply, err = s.State.Decide(ctx, base.Authenticated(r, q))
				downgradeEnd.CompareAndSwap(nil, reply.DowngradeEnd)
			}
			if reply.Err != nil {
				err = reply.Err
			} else {
				mayBeApplied.Store(true)
			}
			if errors.Is(err, context.DeadlineExceeded) {
				err = apitype.NoQuorum()
			}
			if *result = err; RefusalOfOneRun(err) != nil {
				return nil
			}
			return err
		})
	}
	_ = group.Wait() // the errors are in results
	base.ReportDowngradeEnd(w, downgradeEnd.Load())
	if mayBeApplied.Load() {
		base.RequestWriteRecord(r).MayBeApplied = true
	}
	return results[:sent]
}

// recheckCalledRuns updates the results of runs that may have been decided before their callers.
func recheckCalledRuns(s *base.Service, w http.ResponseWriter, r *http.Request, batch []runindex.Run, request runRequest, results []error) {
	var called []runindex.Run
	var positions []int
	for i, err := range results {
		if refusal := RefusalOfOneRun(err); refusal != nil && refusal.Details["skipped"] == repair.SkippedCalled {
			called, positions = append(called, batch[i]), append(positions, i)
		}
	}
	for i, err := range decideBatch(s, w, r, called, request) {
		results[positions[i]] = err
	}
}

// RefusalOfOneRun returns err if it is a refusal that other runs need not share, and otherwise nil.
func RefusalOfOneRun(err error) *core.Error {
	refusal, ok := errors.AsType[*core.Error](err)
	if !ok || base.Statuses[refusal.Code] >= http.StatusTooManyRequests || base.DenialCodes[refusal.Code] {
		return nil
	}
	if refusal.Code == core.CodeUpgradeNeeded || refusal.Code == core.CodeWouldEndDowngrade {
		return nil
	}
	return refusal
}

var stepIDPattern = regexp.MustCompile(`\bR[A-Za-z0-9]+(:\d+)+`)

// addSkipped counts a refusal together with those that differ only in their IDs.
func addSkipped(skipped []apitype.SkippedRuns, run string, refusal *core.Error) []apitype.SkippedRuns {
	reason := refusal.Message
	if refusal.Hint != "" {
		reason += ": " + refusal.Hint
	}
	reason = stepIDPattern.ReplaceAllString(strings.ReplaceAll(reason, run, "RUN"), "STEP")
	if i := slices.IndexFunc(skipped, func(s apitype.SkippedRuns) bool { return s.Reason == reason }); i >= 0 {
		skipped[i].Count++
		return skipped
	}
	return append(skipped, apitype.SkippedRuns{Code: cmp.Or(refusal.Details["skipped"], refusal.Code), Reason: reason, Count: 1, RunID: run, EqualRunID: refusal.Details["run"]})
}

// mustRepeat reports whether a request has done only a part of its work.
func mustRepeat(q core.Request, reply core.Reply) bool {
	retry, ok := q.(core.RequestFor[repair.RetryResponse])
	return ok && reply.To(retry).Response.More
}
