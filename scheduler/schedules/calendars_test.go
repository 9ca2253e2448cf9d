package schedules_test

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// newCalendarRig returns a rig with the calendar "bank" and a schedule "s" that follows it. It
// starts on Thursday, 2026-01-01, at 12:00 UTC, and the 6th is a holiday.
func newCalendarRig(t *testing.T, plan state.Plan) (*rig.Rig, string) {
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
	r.OK(&schedules.SetCalendar{Name: "bank", Country: new("de-by")})
	plan.Calendar, plan.Overlap = "bank", state.OverlapAllow
	r.OK(&schedules.PutSchedule{Workspace: w, Name: "s", Plan: plan, Given: []string{"Cron", "Calendar", "FreeDay", "CatchUp", "Overlap"}})
	return r, w
}

func dayOff(date string) *schedules.SetCalendar {
	return &schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: date}}}
}

func TestCalendarChangeMovesNextDueTime(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *"})
	r.AdvanceTo("2 06:00:00")
	r.WantDays(w, "s", "2, next 5")
	r.OK(dayOff("01-05"))
	r.WantDays(w, "s", "2, next 7")
	r.OK(&schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-06", Working: true}}})
	r.WantDays(w, "s", "2, next 6")
	r.OK(&schedules.SetCalendar{Name: "bank", Forget: []string{"01-05"}})
	r.WantDays(w, "s", "2, next 5")
	r.AdvanceTo("3 12:00:00")
	r.OK(&schedules.SetCalendar{Name: "bank", NoWeekend: true}) // no past time becomes due
	r.WantDays(w, "s", "2, next 4")
}

func TestNonWorkingDaysAreNotMissed(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *", CatchUp: state.CatchUpAll})
	r.AdvanceTo("7 12:00:00")
	r.WantDays(w, "s", "2, 5 waiting, 7 waiting, next 8")

	r, w = newCalendarRig(t, state.Plan{Cron: "0 6 * * *", CatchUp: schedules.DefaultCatchUp})
	r.AdvanceTo("2 06:00:00")
	r.AdvanceTo("4 12:00:00")
	r.WantDays(w, "s", "2, next 5")
}

func TestDueTimeMovedIntoPastIsMissed(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "last working day at 6:00"})
	r.AdvanceTo("29 12:00:00")
	r.WantDays(w, "s", "next 30")
	r.OK(dayOff("2026-01-30"))
	r.WantDays(w, "s", "29 missed, next 27")
}

func TestNothingStartsAfterCalendarEnds(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *"})
	r.OK(&schedules.SetCalendar{Name: "bank", Import: &state.CalendarImport{File: "a.ics", Until: "2026-01-02"}})
	r.AdvanceTo("2 06:00:00")
	if reason := schedules.BlockedReason(r.Store.View(), r.Store.View().Schedule(w, "s")); !strings.Contains(reason, "ends on 2026-01-02") {
		t.Error(reason)
	}
	r.AdvanceTo("5 06:00:00")
	if s := r.Store.View().Schedule(w, "s"); !s.Paused || !strings.Contains(s.Reason, "import the file again") || len(s.History) != 1 {
		t.Errorf("%+v", s)
	}
}

func TestCalendarRefusals(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "@daily"})
	for _, q := range []core.Request{
		&schedules.SetCalendar{Name: "a b"}, &schedules.SetCalendar{Name: "bank", Country: new("Atlantis")}, &schedules.SetCalendar{Name: "bank", Weekend: []int{7}}, dayOff("2026-02-30"), dayOff("24.12."),
		&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "@weekly"}, Given: []string{"Cron"}}, // only on Sundays
		&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "25th working day"}, Given: []string{"Cron"}},
		&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{FreeDay: "after"}, Given: []string{"Calendar", "FreeDay"}},
	} {
		r.Refused(core.CodeBadRequest, q)
	}
	r.Refused(core.CodeNotFound, &schedules.SetCalendar{Name: "bank", Forget: []string{"2026-01-06"}})
	r.Refused(core.CodeNotFound, &schedules.DeleteCalendar{Name: "shop"})
}

func TestCalendarExamplesInDocs(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../node/docs/reference-schedules.md")
	rows := regexp.MustCompile("(?m)^\\| `(.*working day.*)` \\| (\\w+ \\d+) \\|$").FindAllStringSubmatch(string(text), -1)
	if len(rows) == 0 {
		t.Fatal("the documentation has no examples", err)
	}
	for _, row := range rows {
		table, err := schedules.BuildTimetable(state.Plan{Cron: row[1], Calendar: "c"}, &state.Calendar{Country: "GB-ENG"})
		if err != nil {
			t.Fatal(err)
		}
		if got := time.UnixMilli(table.Next(time.Date(2027, 5, 1, 0, 0, 0, 0, time.UTC).UnixMilli())).UTC().Format("Monday 2"); got != row[2] {
			t.Errorf("%s: %s", row[0], got)
		}
	}
}

func TestMovedDueTimeDoesNotRunTwice(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 25 * *", FreeDay: "before"})
	r.AdvanceTo("23 06:00:00") // the 25th is a Sunday
	r.AdvanceTo("23 12:00:00")
	r.OK(&schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-24", Working: true}}})
	r.OK(dayOff("2026-03-03"))
	r.WantDays(w, "s", "23, 24 "+schedules.SkippedMoved+", next 25")
	if due := time.UnixMilli(r.Store.View().Schedule(w, "s").Due).UTC(); due.Month() != time.February {
		t.Errorf("the schedule is due on %s", due)
	}

	r, w = newCalendarRig(t, state.Plan{Cron: "last working day at 6:00"}) // this due time moves into the past, and the next one is distinct
	r.AdvanceTo("30 06:00:00")
	r.OK(&schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-30"}, {Date: "2026-02-27"}}})
	r.WantDays(w, "s", "30, next 26")
}

func TestCalendarChangeThatMovesTooManySchedules(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 9 * * *"})
	plan := r.Store.View().Schedule(w, "s").Plan
	plan.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry/20)}}
	for n := range 20 {
		r.OK(&schedules.SetSchedule{Workspace: w, Name: strconv.Itoa(n), Plan: plan})
	}
	r.Step(&schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-02"}}})
	if err := r.Last.Replies[0].Err; err == nil || err.Code != core.CodeTooLarge || !strings.Contains(err.Hint, "another calendar") {
		t.Errorf("got %+v", err)
	}
	r.OK(&schedules.SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-05"}}}) // it moves no next run
	r.WantDays(w, "s", "next 2")
}
