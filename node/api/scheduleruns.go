package api

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// addStatuses fills in the statuses of a schedule's runs. Most are archived, and each may require
// reading a separate file, so the caller chooses whether to look up all archived runs or only the
// newest.
func (s *Server) addStatuses(ctx context.Context, v *state.View, row *state.Schedule, history []apitype.ScheduleOutcome, waiting waitingRuns, all bool) {
	for i, o := range row.History {
		if o.Run == "" {
			continue
		}
		if run := v.Run(o.Run); run != nil {
			status, _, _ := waiting.status(v, run)
			history[i].Status = &status
		} else if all || i == len(row.History)-1 {
			q := archive.Query{Workspace: row.Workspace, Module: row.Plan.Module, Target: row.Plan.Target}
			if run := s.archivedRun(ctx, v, q, o.Run, o.DecidedAt); run != nil {
				history[i].Status = apitype.OrNil(outcomeStatus(run.Outcome))
			}
		}
	}
}

// archivedRun finds an archived run by its id and the time of its creation. It returns nil if the
// run cannot be read or was removed, because the lists that show its status are useful without it.
func (s *Server) archivedRun(ctx context.Context, v *state.View, q archive.Query, id string, createdAt int64) *archive.Run {
	q.Since, q.Before = createdAt, createdAt+1
	for run, err := range s.Archive.Each(ctx, v, q) {
		if err != nil {
			return nil
		}
		if run.Run == id {
			return run
		}
	}
	return nil
}
