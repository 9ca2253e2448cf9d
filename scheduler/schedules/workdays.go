package schedules

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/holidays"
)

// Workdays is a calendar together with the public holidays of its country.
type Workdays struct {
	// Place is nil if the calendar has no country.
	Place   *holidays.Place
	Weekend []time.Weekday
	// Until is the last date that the calendar covers, or "" if it has no end. EndMessage reports
	// that date and how to extend the calendar.
	Until, EndMessage string

	// layers map dates to days. The first layer that has a date takes precedence.
	layers []map[string]Workday
}

// Workday is a calendar's entry for a day. From is its source: "hand" (entered manually), a file
// name or a country code.
type Workday struct {
	Name, From string
	Working    bool
}

// NewWorkdays returns the working days of a calendar. It fails if a newer version has set a country
// that this version does not support.
func NewWorkdays(c *state.Calendar) (*Workdays, error) {
	w := &Workdays{Weekend: []time.Weekday{time.Sunday, time.Saturday}}
	add := func(from string, days []state.CalendarDay) {
		layer := make(map[string]Workday, len(days))
		for _, day := range days {
			layer[day.Date] = Workday{day.Name, from, day.Working}
		}
		w.layers = append(w.layers, layer)
	}
	setEnd := func(until, detail string) {
		if until != "" && (w.Until == "" || until < w.Until) {
			w.Until, w.EndMessage = until, fmt.Sprintf("calendar %s ends on %s, %s", c.Name, until, detail)
		}
	}
	add("hand", c.Days)
	for _, i := range c.Imports {
		add(i.File, i.Days)
		setEnd(i.Until, "with the days of "+i.File+": import the file again, or a newer file with the same name")
	}
	if c.Country != "" {
		var err error
		if w.Place, err = holidays.Find(c.Country); err != nil {
			return nil, core.Refuse(core.CodeBadRequest, "calendar %s: %s", c.Name, err)
		}
		layer := map[string]Workday{}
		for date, day := range w.Place.Days() {
			layer[date] = Workday{day.Name, c.Country, day.Working}
		}
		w.layers, w.Weekend = append(w.layers, layer), w.Place.Weekend
		setEnd(w.Place.Until, "with the public holidays of "+c.Country+" included in this version: upgrade the nodes")
	}
	if c.CustomWeekend {
		w.Weekend = nil
		for _, day := range c.Weekend {
			w.Weekend = append(w.Weekend, time.Weekday(day))
		}
	}
	return w, nil
}

// Day returns the entry for a day. special is false if only the day of the week determines it.
func (w *Workdays) Day(day time.Time) (_ Workday, special bool) {
	date := day.Format(time.DateOnly)
	for _, layer := range w.layers {
		for _, key := range [...]string{date, date[5:]} {
			if found, ok := layer[key]; ok {
				return found, true
			}
		}
	}
	return Workday{Working: !slices.Contains(w.Weekend, day.Weekday())}, false
}

func (w *Workdays) working(day time.Time) bool {
	found, _ := w.Day(day)
	return found.Working
}

// Timetable computes the due times of a schedule, using its calendar.
type Timetable struct {
	*cron.Timetable
	Days *Workdays // nil without a calendar
}

// NewTimetable returns the timetable of a plan. It fails with CodeNotFound if the only problem is
// that the plan's calendar is missing.
func NewTimetable(v *state.View, p state.Plan) (*Timetable, error) {
	return BuildTimetable(p, v.Calendar(p.Calendar))
}

func BuildTimetable(p state.Plan, c *state.Calendar) (*Timetable, error) {
	times, err := ParseTiming(p)
	if err != nil {
		return nil, core.Refuse(core.CodeBadRequest, "%s", err)
	}
	t := &Timetable{Timetable: times}
	if p.Calendar == "" {
		return t, nil
	}
	if c == nil {
		return nil, CalendarNotFound(p.Calendar)
	}
	if t.Days, err = NewWorkdays(c); err != nil {
		return nil, err
	}
	return t, t.SetCalendar(t.Days.working, p.FreeDay)
}

// ParseTiming validates the timing of a plan without looking up its calendar. The calendar is not
// yet applied to the result.
func ParseTiming(p state.Plan) (*cron.Timetable, error) {
	t, err := cron.Parse(p.Cron, p.Every, p.Zone)
	switch {
	case err != nil:
		return nil, err
	case p.Calendar == "" && p.FreeDay != "":
		return nil, fmt.Errorf("%q applies to the non-working days of a calendar, so a calendar is also required", p.FreeDay)
	case p.Calendar != "" && !scheduleNamePattern.MatchString(p.Calendar):
		return nil, fmt.Errorf("%q is not a valid calendar name: %s", p.Calendar, invalidCalendarName)
	}
	return t, t.SetCalendar(nil, p.FreeDay)
}

// Covers reports whether a time is before the end of the calendar. Later due times are estimates
// and start no runs.
func (t *Timetable) Covers(at int64) bool {
	return t.Days == nil || t.Days.Until == "" || t.Format(at)[:len(time.DateOnly)] <= t.Days.Until
}

// BlockedReason returns the reason why a schedule's calendar prevents further runs, or "" if it
// does not.
func BlockedReason(v *state.View, s *state.Schedule) string {
	if s.Plan.Calendar == "" {
		return ""
	}
	switch timetable, err := NewTimetable(v, s.Plan); {
	case err != nil:
		return core.AsError(err).Message
	case s.Due == 0:
		return NeverDueReason(s.Plan)
	case !timetable.Covers(s.Due):
		return timetable.Days.EndMessage
	}
	return ""
}

func NeverDueReason(p state.Plan) string {
	return "no working day of calendar " + p.Calendar + " matches it"
}
