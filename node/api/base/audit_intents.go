package base

import (
	"context"
	"maps"
	"math"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// intentWindow is how long after its intent a run is expected, allowing for clock skew.
	intentWindow = 2 * time.Minute
	// restoreAttempts is how often RestoreAudit tries to read archived runs, whose nodes may still
	// be starting.
	restoreAttempts = 60
)

// beginAudit stores the audit.Intent of a submission while it is decided. The returned function
// takes the reply.
func (s *Service) beginAudit(r *http.Request, req core.Request) (decided func(core.Reply)) {
	rec, ignore := RequestAuditRecord(r), func(core.Reply) {}
	submit, ok := req.(*core.SubmitRun)
	if !ok || rec == nil || rec.intent != nil {
		return ignore
	}
	before, err := s.State.Read(r.Context(), true)
	if err != nil {
		return ignore
	}
	rec.AddSubject("requestId", submit.RequestID)
	rec.AddSubject("workspaceId", submit.Workspace)
	rec.Time = time.Now().UnixMilli()
	rec.intent = s.Audit.Begin(audit.Intent{Entry: rec.Entry, Creator: PrincipalFromContext(r.Context()).Creator(), LogTime: before.View.Time()})
	return func(reply core.Reply) {
		after, err := s.State.Read(r.Context(), true)
		id := reply.To(submit).Response.RunID
		if err != nil || rec.intent == nil || before.View.RunWorkspace(id) != "" { // a duplicate
			return
		}
		run := after.View.Run(id)
		rec.identifiesRun = run != nil && isRunOf(rec.intent, run) || run == nil && submit.IdempotencyKey == "" && after.View.Index() < reply.Index
	}
}

func isRunOf(in *audit.Intent, run *state.Run) bool {
	return run.RequestID == in.About["requestId"] && run.Workspace == in.About["workspaceId"] && run.CreatedBy == in.Creator
}

// RestoreAudit completes the audit entries that a crash has interrupted, once the mesh has a quorum.
// It records a submission as allowed only if it finds the run.
func RestoreAudit(ctx context.Context, log *audit.Log, replica State, archived Archive) error {
	intents, runs := log.Interrupted(), map[string]*state.Run{}
	if len(intents) == 0 {
		return nil
	}
	for attempt := 1; ; {
		if snap, err := replica.Read(ctx, false); err == nil {
			if findIntendedRuns(ctx, snap.View, archived, intents, runs) == nil || attempt == restoreAttempts {
				break
			}
			attempt++
		}
		if !clock.Sleep(ctx, time.Second) {
			return nil // the next start continues
		}
	}
	var entries []audit.Entry
	for _, in := range intents {
		rec := auditRecord{Entry: in.Entry}
		if run := runs[in.About["requestId"]]; run != nil && isRunOf(&in, run) {
			rec.Outcome, rec.About = audit.Allowed, maps.Clone(in.About)
			rec.addResponseSubjects(core.NewResponse(core.RootResponse(run.ID, run.Module, run.Target)).IDs())
		}
		entries = append(entries, rec.Entry)
	}
	return log.Restore(entries)
}

// findIntendedRuns adds the runs of intents to found, by request ID.
func findIntendedRuns(ctx context.Context, v *state.View, archived Archive, intents []audit.Intent, found map[string]*state.Run) error {
	q := archive.Query{Since: math.MaxInt64}
	requests, workspaces := map[string]bool{}, map[string]bool{}
	for _, in := range intents {
		requests[in.About["requestId"]], workspaces[in.About["workspaceId"]] = true, true
		q.Since, q.Before = min(q.Since, in.LogTime), max(q.Before, max(in.Time, in.LogTime)+intentWindow.Milliseconds())
	}
	add := func(run *state.Run) {
		if run != nil && requests[run.RequestID] {
			found[run.RequestID] = run
		}
	}
	for workspace := range workspaces {
		for run := range v.RunsByWorkspace(workspace, 0, "") {
			add(run)
		}
	}
	for q.Workspace = range workspaces {
		for summary, err := range archived.Each(ctx, v, q) {
			if len(found) == len(requests) {
				return nil
			}
			if err != nil {
				return err
			}
			rows, err := archived.WithRun(ctx, v, summary.Run)
			if err != nil {
				return err
			}
			add(rows.Run(summary.Run))
		}
	}
	return nil
}
