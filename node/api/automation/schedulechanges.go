package automation

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// scheduleIdentity tells a schedule from a deleted one that had its name.
type scheduleIdentity struct {
	createdAt     int64
	argumentsHash uint64
}

func newScheduleIdentity(v *state.View, row *state.Schedule) scheduleIdentity {
	if row.Declared { // its name is that of its workflow
		return scheduleIdentity{}
	}
	arguments, _ := schedules.NewScheduleExplainer(v).ScheduleArguments(row) // otherwise they keep their positions
	return scheduleIdentity{createdAt: row.CreatedAt, argumentsHash: archive.HashArguments(arguments)}
}

// isOfNamesake reports whether a run is the work of a deleted schedule with other arguments. With
// the same arguments it is the same work, which a backfill must not repeat. A hash of 0 is unknown.
func (id scheduleIdentity) isOfNamesake(createdAt int64, argumentsHash uint64) bool {
	return createdAt < id.createdAt && argumentsHash != 0 && argumentsHash != id.argumentsHash
}

// formerSuccesses describes the work of a schedule at times that it no longer has.
type formerSuccesses struct {
	// covered holds the times that are the only ones of a day on which all such work has succeeded or is
	// in progress. Each has the status of that work.
	covered map[int64]string
	// hasUnmatched means that there is other such work, which may stand for any time nearby.
	hasUnmatched bool
}

// loadFormerSuccesses finds the successes around the given due times, which must be in order.
func loadFormerSuccesses(
	ctx context.Context, s *base.Service, v *state.View, row *state.Schedule, times []int64,
) (formerSuccesses, error) {
	former := formerSuccesses{covered: map[int64]string{}}
	timetable, err := schedules.NewTimetable(v, row.Plan)
	if err != nil {
		return former, err
	}
	last := times[len(times)-1]
	margin := max(25*runs.Hour, timetable.Next(last)-last) // the longest day
	around, err := loadScheduleHistory(ctx, s, v, row, times[0]-margin, last+margin)
	if err != nil {
		return former, err
	}
	day := func(at int64) string { return formatInZone(at, row.Plan.Zone)[:len(time.DateOnly)] }
	statuses := around.statusesOfWork(times[0]-margin, last+margin)
	maps.DeleteFunc(statuses, func(at int64, _ string) bool { return timetable.Next(at-1) == at })
	hasFailure := map[string]bool{} // by day
	for at, status := range statuses {
		if status == runs.StatusFailed {
			hasFailure[day(at)] = true
		}
	}
	for at, status := range statuses {
		if status == runs.StatusFailed {
			continue
		}
		neighbors := append(timetable.LatestBetween(at-margin, at, 2), timetable.Next(at))
		neighbors = append(neighbors, timetable.Next(timetable.Next(at)))
		neighbors = slices.DeleteFunc(neighbors, func(other int64) bool { return day(other) != day(at) })
		if len(neighbors) != 1 || hasFailure[day(at)] {
			former.hasUnmatched = true
		} else if former.covered[neighbors[0]] != runs.StatusRunning {
			former.covered[neighbors[0]] = status
		}
	}
	return former, nil
}

// statusesOfWork returns completed, running or failed for each time with a scheduled run, or with one that a
// backfill has yet to start.
func (h *scheduleHistory) statusesOfWork(from, to int64) map[int64]string {
	statuses := map[int64]string{}
	for at, entries := range h.runs {
		has := func(wanted ...string) bool {
			return slices.ContainsFunc(entries, func(e apitype.ScheduleEntry) bool {
				return !e.Manual && slices.Contains(wanted, e.Status)
			})
		}
		switch {
		case has(runs.StatusQueued, runs.StatusRunning, runs.StatusWaiting):
			statuses[at] = runs.StatusRunning
		case has(runs.StatusCompleted):
			statuses[at] = runs.StatusCompleted
		case has(runs.StatusNames...):
			statuses[at] = runs.StatusFailed
		}
	}
	for at := range h.pending {
		if from <= at && at <= to {
			statuses[at] = runs.StatusRunning
		}
	}
	return statuses
}
