package deploy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/control"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"golang.org/x/sync/errgroup"
)

// This file moves started runs to other code.

const (
	// replayConcurrency is the number of workflows that are replayed at a time.
	replayConcurrency = 8
	// firstReplayCursor precedes all run IDs.
	firstReplayCursor = "R"
	// sweepPoll is how often a request checks whether a sweep has ended.
	sweepPoll = 20 * time.Millisecond
)

// MoveStarted takes the started runs off the versions that a rollback has passed. Only the first
// request imports code, and only the others need the leader, so each can be forwarded.
func MoveStarted(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.MoveStartedRequest) (*apitype.MovedStarted, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	d := snap.View.Deployment(req.WorkspaceID, req.Name)
	if d == nil {
		return nil, base.NotFound("deployment", req.Name)
	}
	restored := req.Version
	if restored != 0 && !isRestored(snap.View, d, restored) {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the current version of " + d.Name + " does not restore that code", Hint: "roll back first"}
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // some test writers do not support deadlines
	r = r.WithContext(ctx)
	doc, last := &apitype.MovedStarted{Skipped: []apitype.SkippedRuns{}}, firstReplayCursor
	if req.Cursor == "" {
		doc.Before = startedRuns(snap.View, d, restored)
		err = withdraw(s, w, r, snap.View, d, restored)
	} else {
		last, err = replayBatch(s, w, r, req.WorkspaceID, needReplay(snap.View, d, req.Cursor), doc)
	}
	if err != nil {
		return nil, err
	}
	after, err := awaitMoves(ctx, s, w)
	if err != nil {
		return nil, err
	}
	if doc.Remaining = len(needReplay(after, d, cmp.Or(last, req.Cursor))); doc.Remaining > 0 {
		doc.Cursor = new(cmp.Or(last, req.Cursor))
	} else {
		doc.Started = startedRuns(after, d, restored)
	}
	return doc, nil
}

// moveAfterRollback makes all the requests of MoveStarted, and adds their result to that of a rollback. The
// version is already current, so a failure is only a warning.
func moveAfterRollback(
	s *base.Service, w http.ResponseWriter, r *http.Request, q *deployments.Deploy, deployed *apitype.Deployed,
) {
	total := &apitype.MovedStarted{Skipped: []apitype.SkippedRuns{}}
	restored := min(q.From, cmp.Or(deployed.From, q.From))
	req := &apitype.MoveStartedRequest{WorkspaceID: q.Workspace, Name: q.Name, Version: restored}
	for {
		batch, err := MoveStarted(s, w, r, req)
		if base.IsBehind(err) { // only the leader can check a replay
			batch = &apitype.MovedStarted{}
			err = s.PostToLeader(r, "/api/move_started", req, batch, err)
		}
		if err != nil {
			addWarning(deployed, "the started runs have not all been moved: "+base.AsError(err).Message)
			return
		}
		total.Add(*batch)
		if batch.Cursor == nil {
			break
		}
		req.Cursor = *batch.Cursor
	}
	deployed.MovedStarted = total
	deployed.Started = total.Started
}

// isRestored reports whether a version has the current code of a deployment.
func isRestored(v *state.View, d *state.Deployment, number int) bool {
	version := runs.OlderVersion(v, d, number)
	return number == d.Current().From || number == d.Current().Number || version != nil && version.Code == d.Current().Code
}

// withdraw withdraws the code of the passed versions that are still in use.
func withdraw(s *base.Service, w http.ResponseWriter, r *http.Request, v *state.View, d *state.Deployment, restored int) error {
	passed, inUse := backlog.LeftVersions(v, d, restored), v.CodeInUse(d.Workspace)
	var requests []core.Request
	for _, code := range slices.Sorted(maps.Keys(passed)) {
		if inUse[code] == 0 {
			continue
		}
		comparison, err := compareCode(r.Context(), s, v, d, passed[code])
		if err != nil {
			return err
		}
		requests = append(requests, &backlog.WithdrawCode{Workspace: d.Workspace, Deployment: d.Name, Comparison: comparison})
	}
	for _, request := range requests {
		if _, err := s.ReplyAsCaller(w, r, request); err != nil {
			return err
		}
	}
	return nil
}

// compareCode imports a version and the current one, and compares their functions.
func compareCode(ctx context.Context, s *base.Service, v *state.View, d *state.Deployment, from *state.DeployedVersion) (c backlog.Comparison, err error) {
	for _, version := range []*state.DeployedVersion{from, d.Current()} {
		_, _, release, err := s.Modules.TryCode(ctx, v.Workspace(d.Workspace), codeOf(d, version))
		if err != nil {
			refusal := *base.AsError(err)
			refusal.Message = "version " + base.Decimal(version.Number) + " of " + d.Name + " cannot be compared: " + refusal.Message
			refusal.Hint = cmp.Or(refusal.Hint, "restore what its import needs, or rerun its runs")
			return c, &refusal
		}
		defer release()
	}
	return backlog.Comparison{
		From:    from.Code,
		To:      d.Current().Code,
		Changes: s.Modules.CompareCode(d.Workspace, from.Code, d.Current().Code),
	}, nil
}

// awaitMoves returns a view that has the request's decisions, and the sweeps that they have started.
func awaitMoves(ctx context.Context, s *base.Service, w http.ResponseWriter) (*state.View, error) {
	if err := s.WaitApplied(ctx, w); err != nil {
		return nil, err
	}
	for {
		snap, err := s.State.Read(ctx, true)
		if err != nil {
			return nil, err
		}
		if !backlog.IsMovingBacklog(snap.View) {
			return snap.View, nil
		}
		if !clock.Sleep(ctx, sweepPoll) {
			return nil, ctx.Err()
		}
	}
}

// needReplay returns the runs of a deployment that move only after a check, from a cursor on.
func needReplay(v *state.View, d *state.Deployment, after string) (runs []string) {
	m := backlog.NewMover(v)
	for e := range v.UnfinishedFrom(d.Workspace, state.ExecutionID{Run: after, Step: 2}) {
		if !m.NeedsReplay(e) {
			continue
		}
		if owner, _ := v.DeploymentByCode(d.Workspace, e.Code); owner != nil && owner.Name == d.Name {
			runs = append(runs, e.Run)
		}
	}
	return runs
}

// replayBatch checks and moves runs until the time is up. It returns the last one, or "" for none.
func replayBatch(s *base.Service, w http.ResponseWriter, r *http.Request, workspace string, runs []string, doc *apitype.MovedStarted) (last string, err error) {
	checks, ctx := errgroup.WithContext(r.Context())
	checks.SetLimit(replayConcurrency)
	refusals, started := make([]*core.Error, len(runs)), 0
	for end := time.Now().Add(control.BulkBatchTime); started < min(len(runs), control.BulkBatchSize) && time.Now().Before(end) && ctx.Err() == nil; started++ {
		run, refusal := runs[started], &refusals[started]
		checks.Go(func() (err error) {
			*refusal, err = replayAndMove(ctx, s, r, workspace, run)
			return err
		})
	}
	if err := cmp.Or(checks.Wait(), r.Context().Err()); err != nil {
		return "", err
	}
	base.RequestWriteRecord(r).MayBeApplied = true
	snap, err := s.ReadWorkspace(w, r, workspace) // it has the moves
	if err != nil {
		return "", err
	}
	for i, run := range runs[:started] {
		root := snap.View.LatestAttempt(state.StepID{Run: run, Number: 1})
		switch last = run; {
		case refusals[i] == nil:
			doc.Replayed++
		case root != nil && root.Result == nil: // otherwise it has finished in the meantime
			doc.Skipped = addSkippedByCode(doc.Skipped, run, refusals[i])
		}
	}
	return last, nil
}

// replayAndMove moves a durable run if its replay matches, and otherwise returns why not. err concerns
// all runs.
func replayAndMove(ctx context.Context, s *base.Service, r *http.Request, workspace, run string) (refusal *core.Error, err error) {
	// A run with bad results must move too, and stops at them afterward.
	q := scheduler.RunCheck{By: base.PrincipalFromContext(ctx), Workspace: workspace, Run: run, ReuseBadResults: true}
	check, err := s.CheckRun(ctx, q)
	if err == nil && check.Status != string(wire.CheckMatches) {
		return &core.Error{Code: check.Status, Message: "its replay with the restored code does not match: " + check.Message}, nil
	}
	if err == nil {
		var reply core.Reply
		if reply, err = s.State.Decide(ctx, base.Authenticated(r, &backlog.MoveRun{Workspace: workspace, Run: run})); reply.Err != nil {
			err = reply.Err
		}
	}
	if refusal = control.RefusalOfOneRun(err); refusal != nil {
		return refusal, nil
	}
	return nil, err
}

func addSkippedByCode(skipped []apitype.SkippedRuns, run string, refusal *core.Error) []apitype.SkippedRuns {
	i := slices.IndexFunc(skipped, func(s apitype.SkippedRuns) bool { return s.Code == refusal.Code })
	if i < 0 {
		i, skipped = len(skipped), append(skipped, apitype.SkippedRuns{Code: refusal.Code, Reason: refusal.Message, RunID: run})
	}
	skipped[i].Count++
	return skipped
}

// MoveRun continues an unfinished run on the current code.
func MoveRun(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.MoveRunRequest) (*apitype.Rerun, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	q := &backlog.MoveRun{Workspace: req.WorkspaceID, Run: req.RunID}
	if q.Comparisons, err = compareTaskCode(s, w, r, snap.View, req.WorkspaceID, req.RunID); err != nil {
		return nil, err
	}
	moved, err := control.DecideAttempt(s, w, r, req.WorkspaceID, req.RunID+":1", q, &req.RequestID)
	if err != nil {
		return nil, err
	}
	after, err := awaitMoves(r.Context(), s, w)
	if err != nil {
		return nil, err
	}
	if staying := backlog.StayingRetry(after, req.WorkspaceID, req.RunID); staying != nil {
		moved.Staying = staying.Message
	}
	return moved, nil
}

// compareTaskCode returns the comparisons that the unfinished tasks of a run need to follow its workflow.
func compareTaskCode(s *base.Service, w http.ResponseWriter, r *http.Request, v *state.View, workspace, run string) (all []backlog.Comparison, err error) {
	seen := map[string]bool{}
	for e := range v.RunExecutions(run, 2) {
		if e.Result != nil || e.Workspace != workspace || seen[e.Code] {
			continue
		}
		seen[e.Code] = true
		d, version := v.DeploymentByCode(workspace, e.Code)
		if d == nil || e.Code == d.Current().Code || v.CodeMove(workspace, e.Code, d.Current().Code) != nil {
			continue
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // some test writers do not support deadlines
		comparison, err := compareCode(r.Context(), s, v, d, version)
		if base.NeedsForwarding(err) || errors.Is(r.Context().Err(), context.Canceled) {
			return nil, err
		}
		if err == nil { // otherwise the response says that the task stays
			all = append(all, comparison)
		}
	}
	return all, nil
}
