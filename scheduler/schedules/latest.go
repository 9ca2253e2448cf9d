package schedules

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxLatestRuns is the number of latest scheduled runs that are kept of a workflow.
const maxLatestRuns = 20

// RecordScheduledRun notes a finished run that has the time of a schedule, for deadlines and the desk.
// p is the record that it has just written. Runs that another has called do not count.
func RecordScheduledRun(d *core.Decision, run *state.Run, p *state.Period) {
	s := ScheduleOf(&d.View, run)
	if s == nil || run.Parent != "" {
		return
	}
	latest := state.LatestRun{Run: run.ID, ScheduledAt: run.ScheduledAt, Zone: run.Zone}
	if p.Unit != "" {
		latest.Start = p.Time
	}
	if p.Succeeded() {
		latest.Success = run.ID
		latest.SuccessAt = run.ScheduledAt
		latest.CoversUntil = run.ScheduledAt
		for _, upstream := range p.Upstream {
			latest.CoversUntil = max(latest.CoversUntil, upstream.ScheduledAt)
		}
	}
	isOwn := IsRunOf(s, run)
	if isOwn {
		latest.Schedule = s.Name
	} else {
		latest.Arguments = state.PeriodKey{Arguments: p.Arguments}.ID()
	}
	if isOwn && latest.SuccessAt > s.SucceededFor {
		updated := *s
		updated.SucceededFor = latest.SuccessAt
		d.Put(&updated)
	}
	series := *d.Series(p.Workspace, p.Ref().Target)
	var siblings, others []state.LatestRun
	for _, old := range series.Latest {
		if old.ScheduledAt > d.Now { // log time has moved backward
			continue
		}
		if old.Schedule == latest.Schedule || (isOwn && s.HadName(old.Schedule, old.ScheduledAt)) {
			siblings = append(siblings, old)
		} else {
			others = append(others, old)
		}
	}
	isBackfillOfChild := !isOwn && run.Schedule != "" && siblings == nil
	if isBackfillOfChild || (siblings != nil && orderOf(latest, siblings[0]) < 0) {
		return
	}
	all := append(others, replaceLatest(siblings, latest)...)
	series.Latest = all[max(0, len(all)-maxLatestRuns):]
	d.Put(&series)
}

// orderOf returns a positive number if a is for a later time than b, and 0 if for the same. The sources
// of a day may have different scheduled times.
func orderOf(a, b state.LatestRun) int64 {
	if a.Start != 0 && b.Start != 0 {
		return a.Start - b.Start
	}
	return a.ScheduledAt - b.ScheduledAt
}

// replaceLatest returns the latest runs of a schedule after one that is at least as recent. Runs for the
// same time with other arguments remain.
func replaceLatest(siblings []state.LatestRun, latest state.LatestRun) []state.LatestRun {
	hasSameArguments := func(old state.LatestRun) bool { return old.Arguments == latest.Arguments }
	isNewTime := siblings != nil && orderOf(latest, siblings[0]) > 0
	previous := slices.IndexFunc(siblings, hasSameArguments)
	if isNewTime && len(siblings) == 1 {
		previous = 0
	}
	if latest.Success == "" && previous >= 0 && siblings[previous].Success != latest.Run {
		latest.Success = siblings[previous].Success
		latest.SuccessAt = siblings[previous].SuccessAt
		latest.CoversUntil = siblings[previous].CoversUntil
	}
	if isNewTime {
		return []state.LatestRun{latest}
	}
	return append(slices.DeleteFunc(siblings, hasSameArguments), latest)
}

// LatestRuns returns the latest scheduled runs of a workflow, except those of deleted schedules.
func LatestRuns(v *state.View, workspace, module, target string) []state.LatestRun {
	series := v.Series(workspace, state.TargetHash(module, target))
	if series == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(series.Latest), func(r state.LatestRun) bool {
		s := Find(v, workspace, r.Schedule, r.ScheduledAt)
		return r.Schedule != "" && (s == nil || s.Removed)
	})
}
