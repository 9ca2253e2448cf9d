package automation

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// addStatuses fills in the statuses of a schedule's runs. Most are archived, and each may require
// reading a separate file, so the caller chooses whether to look up all archived runs or only the
// newest.
func addStatuses(ctx context.Context, s *base.Service, v *state.View, row *state.Schedule, history []apitype.ScheduleOutcome, waiting runs.WaitingRuns, archived archivedStatuses, all bool) {
	for i, o := range row.History {
		if o.Run == "" {
			continue
		}
		if run := v.Run(o.Run); run != nil {
			status, _, _ := waiting.Status(v, run)
			history[i].Status = &status
		} else if all || i == len(row.History)-1 {
			period := archivePeriod{row.Plan.Module, row.Plan.Target, o.DecidedAt - o.DecidedAt%archivePeriodMs}
			if archived[period] == nil {
				archived[period] = readStatuses(ctx, s, v, row.Workspace, period)
			}
			history[i].Status = apitype.OrNil(archived[period][o.Run])
		}
	}
}

// archivedStatuses caches the statuses of archived runs, by run ID, for one request. Schedules that
// are due together would otherwise each scan the runs of all the others.
type archivedStatuses map[archivePeriod]map[string]string

// archivePeriod selects the runs of a workflow that were created within archivePeriodMs of start.
type archivePeriod struct {
	module, target string
	start          int64
}

const archivePeriodMs = 10_000

// readStatuses returns the statuses of a period's runs. Like archivedRun, it omits unreadable runs.
func readStatuses(ctx context.Context, s *base.Service, v *state.View, workspace string, p archivePeriod) map[string]string {
	statuses := map[string]string{}
	for run, err := range s.Archive.Each(ctx, v, archive.Query{Workspace: workspace, Module: p.module, Target: p.target, Since: p.start, Before: p.start + archivePeriodMs}) {
		if err == nil {
			statuses[run.Run] = runs.OutcomeStatus(run.Outcome)
		}
	}
	return statuses
}

// archivedRun finds an archived run by its id and the time of its creation. It returns nil if the
// run cannot be read or was removed, because the lists that show its status are useful without it.
func archivedRun(ctx context.Context, s *base.Service, v *state.View, q archive.Query, id string, createdAt int64) *archive.Run {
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
