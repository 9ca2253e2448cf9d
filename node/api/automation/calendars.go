package automation

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// weekdays holds the names of the days of the week, indexed by time.Weekday.
var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

// Calendars lists the calendars of the mesh by name.
func Calendars(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.CalendarsQuery) (map[string]apitype.Calendar, error) {
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	from := time.UnixMilli(snap.View.Time()).UTC()
	if params.Year != 0 {
		from = time.Date(int(params.Year), time.January, 1, 0, 0, 0, 0, time.UTC)
	}
	doc := map[string]apitype.Calendar{}
	for c := range snap.View.Calendars() {
		doc[c.Name] = newCalendarDoc(c, from)
	}
	return doc, nil
}

// newCalendarDoc describes a calendar, including its holidays and other exceptions in the year that
// starts at from.
func newCalendarDoc(c *state.Calendar, from time.Time) apitype.Calendar {
	doc := apitype.Calendar{Country: c.Country, Weekend: []string{}, Files: []string{}, Days: []apitype.CalendarDay{}, ChangedAt: c.At, ChangedBy: c.By}
	for _, i := range c.Imports {
		doc.Files = append(doc.Files, i.File)
	}
	days, err := schedules.NewWorkdays(c)
	if err != nil {
		doc.Problem = base.AsError(err).Message
		return doc
	}
	if doc.Until = days.Until; days.Place != nil {
		doc.CountryName = days.Place.Name
	}
	for n := 1; n <= 7; n++ {
		if slices.Contains(days.Weekend, time.Weekday(n%7)) {
			doc.Weekend = append(doc.Weekend, weekdays[n%7])
		}
	}
	for day := from; day.Before(from.AddDate(1, 0, 0)); day = day.AddDate(0, 0, 1) {
		if entry, special := days.Day(day); special {
			doc.Days = append(doc.Days, apitype.CalendarDay{Date: day.Format(time.DateOnly), Name: entry.Name, Working: entry.Working, From: entry.From})
		}
	}
	return doc
}

func SetCalendar(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetCalendarRequest) error {
	q := &schedules.SetCalendar{RequestID: req.RequestID, Name: req.Name, Country: req.Country, Forget: req.Forget}
	for _, name := range req.Weekend {
		day := slices.IndexFunc(weekdays, func(short string) bool { return strings.HasPrefix(strings.ToLower(name), short) })
		if day < 0 {
			b.Invalid("weekend", "days of the week, from mon to sun")
		}
		q.Weekend = append(q.Weekend, day)
	}
	q.NoWeekend, q.Days = b.Has("weekend") && len(req.Weekend) == 0, calendarDays(req.Days)
	if file := req.Import; file != nil {
		q.Import = &state.CalendarImport{File: file.File, Days: calendarDays(file.Days), Until: file.Until}
	}
	if err := b.Err(); err != nil {
		return err
	}
	_, err := s.DecideOnce(w, r, q, &q.RequestID)
	return err
}

func calendarDays(requested []apitype.CalendarDay) (days []state.CalendarDay) {
	for _, day := range requested {
		days = append(days, state.CalendarDay{Date: day.Date, Name: day.Name, Working: day.Working})
	}
	return days
}

func DeleteCalendar(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CalendarRequest) error {
	q := &schedules.DeleteCalendar{RequestID: req.RequestID, Name: req.Name}
	_, err := s.DecideOnce(w, r, q, &q.RequestID)
	return err
}
