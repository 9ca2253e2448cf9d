package schedules

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Replan corrects stored due times that were computed with time zone rules or public holidays that
// differ from this node's. Otherwise the next run would start an hour off, or not at all.
func Replan(b *core.Batch) {
	if !b.Replan {
		return
	}
	for _, s := range slices.Collect(b.Scratch.View().AllSchedules()) {
		if s.Plan.Zone+s.Plan.Calendar != "" && s.Due+s.Delay() > b.Now && !decideSchedule(b, s, (*firing).replan) {
			return
		}
	}
}

// replan recomputes the due time. It never moves it into the past, nor to a local time at which the
// schedule has already fired (../RULES.md 6).
func (f *firing) replan() error {
	timetable, err := NewTimetable(&f.View, f.Plan)
	if err != nil {
		return nil // BlockedReason reports the error
	}
	const maxShift = 26 * 60 * 60_000 // between any two offsets from UTC
	after, due := f.Now-f.Delay(), f.Due
	switch {
	case f.Local != "" && timetable.Local(due) != f.Local: // the offset has changed
		at := timetable.Next(due - maxShift)
		for at != 0 && timetable.Local(at) < f.Local {
			at = timetable.Next(at)
		}
		if at > after && timetable.Local(at) == f.Local {
			due = at
		}
	case timetable.Next(due-1) != due: // no longer a due time; once it is skipped, the schedule advances to a later one
		if at := timetable.Next(after); at != 0 && at < due && !slices.ContainsFunc(f.History, func(o state.Outcome) bool { return o.At >= at }) {
			due = at
		}
	}
	if due != f.Due {
		f.Due, f.Local, f.changed = due, timetable.Local(due), true
	}
	return nil
}
