package schedules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/holidays"
)

// Between returns the due times in [from, to], or an error if they are more than a backfill can
// have, or if the calendar does not cover them.
func (t *Timetable) Between(from, to int64) (times []int64, err error) {
	if t.Days != nil && t.Days.Place != nil && t.Format(from) < fmt.Sprint(holidays.FirstYear) {
		return nil, core.Refuse(core.CodeBadRequest, "the public holidays of the schedule's calendar are known only from %d-01-01: start the range there or later", holidays.FirstYear)
	}
	for at := t.Next(from - 1); at > 0 && at <= to; at = t.Next(at) {
		switch {
		case !t.Covers(at):
			return nil, core.Refuse(core.CodeBadRequest, "%s", t.Days.EndMessage)
		case len(times) == MaxBackfillValues:
			return nil, &core.Error{Code: core.CodeBadRequest, Message: fmt.Sprintf("the range has more than %d scheduled times, the maximum for a backfill", MaxBackfillValues),
				Hint: fmt.Sprintf("split it: the first %d end at %s", MaxBackfillValues, t.Format(times[len(times)-1]))}
		}
		times = append(times, at)
	}
	return times, nil
}

// LatestBetween returns the latest n due times in [from, to], newest first.
func (t *Timetable) LatestBetween(from, to int64, n int) (times []int64) {
	for window := int64(60_000); to >= from && len(times) < n; window *= 2 {
		start, newer := max(from, to-window), len(times)
		for at := t.Next(start - 1); at > 0 && at <= to; at = t.Next(at) {
			times = append(times, at)
		}
		slices.Reverse(times[newer:])
		to = start - 1
	}
	return times[:min(n, len(times))]
}

// TimingNote returns advice for a timing that probably does not do what its author expects, or "".
func TimingNote(p state.Plan) string { return cmp.Or(cron.Warning(p.Cron), intervalNote(p)) }

// intervalNote returns advice for a schedule whose interval is whole days and that has a time zone,
// or "" for any other. Its author probably expects a fixed local time.
func intervalNote(p state.Plan) string {
	day := (24 * time.Hour).Milliseconds()
	if p.Every == 0 || p.Every%day != 0 || p.Zone == "" || p.Zone == "UTC" || p.Zone == "Etc/UTC" {
		return ""
	}
	example := `"0 0 * * *" for every midnight`
	if p.Every == 7*day {
		example = `"0 0 * * mon" for the start of every Monday`
	} else if p.Every > day {
		example = `"0 0 * * mon,thu" for the start of every Monday and Thursday`
	}
	return fmt.Sprintf("an interval of %dd counts from midnight UTC, and ignores the time zone %s and its clock changes. For a fixed local time, use a cron expression, such as %s", p.Every/day, p.Zone, example)
}

// DeclaredNotes returns the advice about the schedules and deadlines that modules declare.
func DeclaredNotes(modules []core.ModuleManifest) (notes []string) {
	for _, m := range modules {
		for _, s := range DeclaredSchedules(m) {
			if note := TimingNote(s.Plan); note != "" {
				notes = append(notes, "schedule "+s.Name+": "+note)
			}
		}
		for _, w := range m.Workflows {
			hasTimes := w.Schedule != nil || w.Schedules != nil || w.Trigger != nil
			if w.Watch != nil && w.Watch.DeadlineAt != "" && !hasTimes {
				notes = append(notes, "deadline= of "+m.Module+"/"+w.Name+
					": a time of day applies only to the schedules of a workflow, and its code declares none")
			}
			if w.Trigger == nil {
				continue
			}
			if warning := cron.Warning(w.Trigger.Expect); warning != "" {
				notes = append(notes, "expect= of "+m.Module+"/"+w.Name+": "+warning)
			}
		}
	}
	return notes
}
