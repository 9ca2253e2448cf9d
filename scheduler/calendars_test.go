package scheduler

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newCalendarRig returns a rig with the calendar "bank" and a schedule "s" that follows it. It
// starts on Thursday, 2026-01-01, at 12:00 UTC, and the 6th is a holiday.
func newCalendarRig(t *testing.T, plan state.Plan) (*rig, string) {
	r, w := newScheduleRig(t, state.Plan{Cron: "@yearly"})
	r.ok(&SetCalendar{Name: "bank", Country: new("de-by")})
	plan.Calendar, plan.Overlap = "bank", state.OverlapAllow
	r.ok(&PutSchedule{Workspace: w, Name: "s", Plan: plan, Given: []string{"Cron", "Calendar", "FreeDay", "CatchUp", "Overlap"}})
	return r, w
}

// wantDays checks a schedule's past outcomes, waiting due times and next due time, as days of the
// month.
func (r *rig) wantDays(workspace, name, want string) {
	r.Helper()
	day := func(at int64) string { return time.UnixMilli(at).UTC().Format("2") }
	s := r.store.View().Schedule(workspace, name)
	var got []string
	for _, o := range s.History {
		got = append(got, strings.TrimSpace(day(o.At)+" "+o.Skipped))
	}
	for _, at := range s.Waiting {
		got = append(got, day(at)+" waiting")
	}
	if s.Due > 0 {
		got = append(got, "next "+day(s.Due))
	}
	if strings.Join(got, ", ") != want {
		r.Errorf("%v, want %s", got, want)
	}
}

func dayOff(date string) *SetCalendar {
	return &SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: date}}}
}

func TestCalendarChangeMovesNextDueTime(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *"})
	r.advanceTo("2 06:00:00")
	r.wantDays(w, "s", "2, next 5")
	r.ok(dayOff("01-05"))
	r.wantDays(w, "s", "2, next 7")
	r.ok(&SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-06", Working: true}}})
	r.wantDays(w, "s", "2, next 6")
	r.ok(&SetCalendar{Name: "bank", Forget: []string{"01-05"}})
	r.wantDays(w, "s", "2, next 5")
	r.advanceTo("3 12:00:00")
	r.ok(&SetCalendar{Name: "bank", NoWeekend: true}) // no past time becomes due
	r.wantDays(w, "s", "2, next 4")
}

func TestNonWorkingDaysAreNotMissed(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *", CatchUp: state.CatchUpAll})
	r.advanceTo("7 12:00:00")
	r.wantDays(w, "s", "2, 5 waiting, 7 waiting, next 8")

	r, w = newCalendarRig(t, state.Plan{Cron: "0 6 * * *", CatchUp: DefaultCatchUp})
	r.advanceTo("2 06:00:00")
	r.advanceTo("4 12:00:00")
	r.wantDays(w, "s", "2, next 5")
}

func TestDueTimeMovedIntoPastIsMissed(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "last working day at 6:00"})
	r.advanceTo("29 12:00:00")
	r.wantDays(w, "s", "next 30")
	r.ok(dayOff("2026-01-30"))
	r.wantDays(w, "s", "29 missed, next 27")
}

func TestMissingCalendarIsReported(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "@yearly"})
	plan := state.Plan{Cron: "0 6 * * *", Calendar: "bank"}
	r.refused(CodeNotFound, &PutSchedule{Workspace: w, Name: "s", Plan: plan, Given: []string{"Calendar"}})
	register := &RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Schedule: &plan}}}}}
	if f := formatOf(wireFormats, register); f.Feature != "a calendar" {
		t.Errorf("an older leader would drop the calendar: %+v", f)
	}
	r.ok(register)
	blockedReason := func() string { return BlockedReason(r.store.View(), r.store.View().Schedule(w, "m/flow")) }
	r.advanceTo("2 12:00:00")
	if r.wantDays(w, "m/flow", ""); !strings.Contains(blockedReason(), "calendar bank") {
		t.Error(blockedReason())
	}
	r.ok(&SetCalendar{Name: "bank"})
	if r.wantDays(w, "m/flow", "next 5"); blockedReason() != "" {
		t.Error(blockedReason())
	}
	r.refused(CodeBadRequest, &DeleteCalendar{Name: "bank"})
	r.ok(&ArchiveModule{Workspace: w, Module: "m"})
	r.ok(&DeleteCalendar{Name: "bank"})
}

func TestNothingStartsAfterCalendarEnds(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 6 * * *"})
	r.ok(&SetCalendar{Name: "bank", Import: &state.CalendarImport{File: "a.ics", Until: "2026-01-02"}})
	r.advanceTo("2 06:00:00")
	if reason := BlockedReason(r.store.View(), r.store.View().Schedule(w, "s")); !strings.Contains(reason, "ends on 2026-01-02") {
		t.Error(reason)
	}
	r.advanceTo("5 06:00:00")
	if s := r.store.View().Schedule(w, "s"); !s.Paused || !strings.Contains(s.Reason, "import the file again") || len(s.History) != 1 {
		t.Errorf("%+v", s)
	}
}

func TestCalendarRefusals(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "@daily"})
	for _, q := range []Request{
		&SetCalendar{Name: "a b"}, &SetCalendar{Name: "bank", Country: new("Atlantis")}, &SetCalendar{Name: "bank", Weekend: []int{7}}, dayOff("2026-02-30"), dayOff("24.12."),
		&PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "@weekly"}, Given: []string{"Cron"}}, // only on Sundays
		&PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "25th working day"}, Given: []string{"Cron"}},
		&PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{FreeDay: "after"}, Given: []string{"Calendar", "FreeDay"}},
	} {
		r.refused(CodeBadRequest, q)
	}
	r.refused(CodeNotFound, &SetCalendar{Name: "bank", Forget: []string{"2026-01-06"}})
	r.refused(CodeNotFound, &DeleteCalendar{Name: "shop"})
}

func TestCalendarExamplesInDocs(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../node/docs/calendars.md")
	rows := regexp.MustCompile("(?m)^\\| `(.*working day.*)` \\| (\\w+ \\d+) \\|$").FindAllStringSubmatch(string(text), -1)
	if len(rows) == 0 {
		t.Fatal("the documentation has no examples", err)
	}
	for _, row := range rows {
		table, err := buildTimetable(state.Plan{Cron: row[1], Calendar: "c"}, &state.Calendar{Country: "GB-ENG"})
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
	r.advanceTo("23 06:00:00") // the 25th is a Sunday
	r.advanceTo("23 12:00:00")
	r.ok(&SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-24", Working: true}}})
	r.ok(dayOff("2026-03-03"))
	r.wantDays(w, "s", "23, 24 "+skippedMoved+", next 25")
	if due := time.UnixMilli(r.store.View().Schedule(w, "s").Due).UTC(); due.Month() != time.February {
		t.Errorf("the schedule is due on %s", due)
	}

	r, w = newCalendarRig(t, state.Plan{Cron: "last working day at 6:00"}) // this due time moves into the past, and the next one is distinct
	r.advanceTo("30 06:00:00")
	r.ok(&SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-30"}, {Date: "2026-02-27"}}})
	r.wantDays(w, "s", "30, next 26")
}

func TestCalendarChangeThatMovesTooManySchedules(t *testing.T) {
	t.Parallel()
	r, w := newCalendarRig(t, state.Plan{Cron: "0 9 * * *"})
	plan := r.store.View().Schedule(w, "s").Plan
	plan.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry/20)}}
	for n := range 20 {
		r.ok(&SetSchedule{Workspace: w, Name: strconv.Itoa(n), Plan: plan})
	}
	r.step(&SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-02"}}})
	if err := r.last.Replies[0].Err; err == nil || err.Code != CodeTooLarge || !strings.Contains(err.Hint, "another calendar") {
		t.Errorf("got %+v", err)
	}
	r.ok(&SetCalendar{Name: "bank", Days: []state.CalendarDay{{Date: "2026-01-05"}}}) // it moves no next run
	r.wantDays(w, "s", "next 2")
}
