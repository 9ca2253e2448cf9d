package triggers

import (
	"cmp"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// expectPlan converts a source's expect= expression to a schedule plan.
func expectPlan(s *state.Source) state.Plan {
	return state.Plan{Cron: s.Expect, Zone: s.Zone, Calendar: s.Calendar, FreeDay: s.FreeDay}
}

// CheckExpect returns an error if the expect= expression cannot be parsed.
func CheckExpect(s *state.Source) error {
	if s.Expect == "" {
		return nil
	}
	_, err := schedules.ParseTiming(expectPlan(s))
	return err
}

// resetDeadline sets the first deadline to the next occurrence of expect=, unless the latest run
// meets it.
func resetDeadline(d *core.Decision, t *state.Trigger) {
	if t.ExpectingSince, t.LastEventAt, t.Late = 0, 0, false; t.Source.Expect == "" {
		return
	}
	if t.ExpectingSince = d.Now; len(t.History) > 0 {
		t.LastEventAt = t.History[len(t.History)-1].At
	}
}

// nextDeadline returns the first deadline that no trigger event has met, or 0 if there is none.
func nextDeadline(timetable *schedules.Timetable, t *state.Trigger) int64 {
	metUntil := t.LastEventAt
	if metUntil > 0 && !t.Late {
		metUntil = max(metUntil, timetable.Next(metUntil))
	}
	return timetable.Next(max(metUntil, t.ExpectingSince))
}

// recordEventTime records a trigger event, which meets the next deadline. If today's deadline was
// missed and the next one is on another day, the event only counts as late.
func recordEventTime(d *core.Decision, t *state.Trigger) {
	if t.Source.Expect == "" {
		return
	}
	late := false
	if timetable, err := schedules.NewTimetable(&d.View, expectPlan(&t.Source)); err == nil { // ExpectedBy reports the error
		isToday := func(at int64) bool {
			return timetable.Format(at)[:len(time.DateOnly)] == timetable.Format(d.Now)[:len(time.DateOnly)]
		}
		due := nextDeadline(timetable, t)
		missed := due != 0 && due <= d.Now && isToday(timetable.Latest(due, d.Now))
		late = (missed || t.Late && isToday(t.LastEventAt)) && !isToday(timetable.Next(d.Now))
	}
	t.LastEventAt, t.Late = d.Now, late
}

// ExpectedBy returns the deadline for a trigger's next event, or 0 if there is none. If the
// deadline has passed, it returns the latest missed one, and problem describes the miss. problem is
// also set if the calendar yields no deadline.
func ExpectedBy(v *state.View, t *state.Trigger, now int64) (deadline int64, problem string) {
	if t.Source.Expect == "" {
		return 0, ""
	}
	plan := expectPlan(&t.Source)
	timetable, err := schedules.NewTimetable(v, plan)
	if err != nil {
		return 0, "expect= cannot be checked: " + core.AsError(err).Message
	}
	switch deadline = nextDeadline(timetable, t); {
	case deadline == 0:
		return 0, "expect= cannot be checked: " + schedules.NeverDueReason(plan)
	case !timetable.Covers(deadline):
		return 0, "expect= cannot be checked: " + timetable.Days.EndMessage
	case deadline > now:
		return deadline, ""
	}
	deadline = timetable.Latest(deadline, now)
	local := func(at int64) string {
		return strings.Replace(timetable.Format(at)[:len("2006-01-02T15:04")], "T", " ", 1)
	}
	problem = "no event was received by " + local(deadline) + " " + cmp.Or(plan.Zone, "UTC")
	if t.LastEventAt > 0 {
		problem += "; the latest event was at " + local(t.LastEventAt)
	}
	return deadline, problem
}
