package schedules

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/holidays"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	MaxCalendars = 100
	// MaxCalendarDays is the maximum number of days in a calendar, manual and imported together.
	// maxDayName is the maximum length of a day's name in characters.
	MaxCalendarDays = 3000
	maxDayName      = 100
	MaxImports      = 50

	invalidCalendarName = "a calendar's name must consist of at most 100 letters, digits, _, - and dots"
	// skippedHoliday is the reason for skipping a due time on a holiday that a new version
	// introduced.
	skippedHoliday = "a free day"
	// SkippedMoved is the reason for skipping a due time that a calendar change has moved from an
	// earlier day.
	SkippedMoved = "it already ran before the calendar was changed"
)

// SetCalendar creates a calendar, or updates the fields that the request sets. The next due times
// of its schedules move accordingly.
type SetCalendar struct {
	RequestID, Name string // RequestID as in PutSchedule
	// Country is a code or a name; "" removes the country. Weekend lists days of the week; 0 =
	// Sunday. A nil field is left unchanged.
	Country *string
	Weekend []int
	// NoWeekend makes all days of the week working days.
	NoWeekend bool
	// Forget lists the manually entered dates and imported file names to delete. Days are added
	// afterwards.
	Forget []string
	Days   []state.CalendarDay
	// Import replaces the days of the file with that name.
	Import *state.CalendarImport
}

func (r *SetCalendar) Decide(d *core.Decision) (core.NoResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.NoResponse{}, err
	}
	old, c := d.Calendar(r.Name), &state.Calendar{Name: r.Name}
	switch {
	case old != nil:
		*c = *old
	case !scheduleNamePattern.MatchString(r.Name):
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest, invalidCalendarName)
	case len(slices.Collect(d.Calendars())) >= MaxCalendars:
		return core.NoResponse{}, core.Refuse(core.CodeTooLarge,
			"a mesh can have at most %d calendars: delete one first", MaxCalendars)
	}
	if err := r.setWeek(c); err != nil {
		return core.NoResponse{}, err
	}
	if err := r.setDays(c); err != nil {
		return core.NoResponse{}, err
	}
	c.At, c.By = d.Now, d.Author()
	d.Put(c)
	for _, s := range schedulesUsingCalendar(&d.View, c.Name) {
		reschedule(d, s, old, c)
	}
	d.StoreResponse(r.RequestID, noRun)
	return core.NoResponse{}, nil
}

func (r *SetCalendar) TooLarge(sizes string) *core.Error {
	return &core.Error{Code: core.CodeTooLarge, Message: "calendar " + r.Name + " was not changed, because it is too large together with the schedules whose next run would move: " + sizes,
		Hint: "create another calendar with the change, and move the schedules to it with 'coflux schedules update NAME --calendar NEW' or set_schedule()"}
}

func (r *SetCalendar) setWeek(c *state.Calendar) error {
	if r.Country != nil {
		if c.Country = ""; *r.Country != "" {
			place, err := holidays.Find(*r.Country)
			if err != nil {
				return core.Refuse(core.CodeBadRequest, "%s", err)
			}
			c.Country = place.Code
		}
	}
	if len(r.Weekend) > 0 || r.NoWeekend {
		c.Weekend, c.CustomWeekend = slices.Compact(slices.Sorted(slices.Values(r.Weekend))), true
	}
	if n := len(c.Weekend); n > 0 && (c.Weekend[0] < 0 || c.Weekend[n-1] > 6) {
		return core.Refuse(core.CodeBadRequest, "a weekend must consist of valid days of the week")
	}
	return nil
}

func (r *SetCalendar) setDays(c *state.Calendar) (err error) {
	c.Days, c.Imports = slices.Clone(c.Days), slices.Clone(c.Imports)
	size := func() int { return len(c.Days) + len(c.Imports) }
	oldSize := size()
	for _, name := range r.Forget {
		c.Days = slices.DeleteFunc(c.Days, func(day state.CalendarDay) bool { return day.Date == name })
		c.Imports = slices.DeleteFunc(c.Imports, func(i state.CalendarImport) bool { return i.File == name })
	}
	if len(r.Forget) > 0 && size() == oldSize {
		return &core.Error{Code: core.CodeNotFound, Message: "calendar " + c.Name + " has no custom day or imported file " + query.TruncateLine(r.Forget[0]),
			Hint: "to work on a public holiday or on an imported day, set it as a working day"}
	}
	if c.Days, err = normalizeDays(append(c.Days, r.Days...)); err != nil {
		return err
	}
	if r.Import != nil {
		i := *r.Import
		if _, err := time.Parse(time.DateOnly, i.Until); i.File == "" || utf8.RuneCountInString(i.File) > 255 || i.Until != "" && err != nil {
			return core.Refuse(core.CodeBadRequest, "an import requires a file name, and its end date must be a valid date such as 2040-12-31")
		}
		if i.Days, err = normalizeDays(i.Days); err != nil {
			return err
		}
		c.Imports = append(slices.DeleteFunc(c.Imports, func(old state.CalendarImport) bool { return old.File == i.File }), i)
		slices.SortFunc(c.Imports, func(a, b state.CalendarImport) int { return strings.Compare(a.File, b.File) })
	}
	if total := CustomDays(c); total > MaxCalendarDays || len(c.Imports) > MaxImports {
		return core.Refuse(core.CodeTooLarge, "a calendar can have at most %d custom days and %d files, but this one would have %d and %d: first remove old ones with 'coflux calendars set --forget'",
			MaxCalendarDays, MaxImports, total, len(c.Imports))
	}
	return nil
}

// normalizeDays validates and sorts days. If two entries have the same date, the later one wins.
func normalizeDays(days []state.CalendarDay) ([]state.CalendarDay, error) {
	byDate := map[string]state.CalendarDay{}
	for _, day := range days {
		_, dateErr := time.Parse(time.DateOnly, day.Date)
		if _, yearlyErr := time.Parse(time.DateOnly, "2028-"+day.Date); dateErr != nil && yearlyErr != nil {
			return nil, core.Refuse(core.CodeBadRequest, "%q is not a valid day: use 2027-12-24, or 12-24 for every year", query.TruncateLine(day.Date))
		}
		if utf8.RuneCountInString(day.Name) > maxDayName {
			return nil, core.Refuse(core.CodeBadRequest, "the name of %s is longer than %d characters", day.Date, maxDayName)
		}
		byDate[day.Date] = day
	}
	return slices.SortedFunc(maps.Values(byDate), func(a, b state.CalendarDay) int { return strings.Compare(a.Date, b.Date) }), nil
}

// schedulesUsingCalendar returns the schedules, in all workspaces, that use a calendar.
func schedulesUsingCalendar(v *state.View, calendar string) (found []*state.Schedule) {
	for s := range v.AllSchedules() {
		if w := v.Workspace(s.Workspace); s.Plan.Calendar == calendar && !s.Removed && w != nil && w.Live() {
			found = append(found, s)
		}
	}
	return found
}

// reschedule moves the next due time of a schedule whose calendar has changed. No past time becomes
// due. If the next due time moves into the past, as when tomorrow was the last working day, it
// counts as missed, so that alerts report it.
func reschedule(d *core.Decision, s *state.Schedule, old, c *state.Calendar) {
	table, err := BuildTimetable(s.Plan, c)
	if err != nil {
		return // BlockedReason reports the error
	}
	f, after := newFiring(d, s), d.Now-s.Delay()
	if s.Due > 0 {
		after = min(after, s.Due-1)
	}
	if f.advanceDue(table, after, ""); f.Due < s.Due && f.alreadyRan(table, s.Due) {
		if !slices.ContainsFunc(f.History, func(o state.Outcome) bool { return o.At == f.Due }) {
			f.skip(f.Due, 0, SkippedMoved)
		}
		f.advanceDue(table, f.Due, "")
		d.Put(&f.Schedule)
		return
	}
	if f.Due == s.Due {
		return
	}
	if oldTable, err := BuildTimetable(s.Plan, old); err == nil && s.Active() && s.Due > 0 && f.Due > s.Due && table.MovesDueTimes() {
		const month = 31 * 24 * 60 * 60_000
		if first := table.Next(max(after-month, s.CreatedAt)); first > 0 && first <= after {
			if last := table.Latest(first, after); oldTable.Next(last-1) != last {
				f.skip(last, 0, SkippedMissed)
			}
		}
	}
	d.Put(&f.Schedule)
}

// alreadyRan reports whether the next due time is the latest run's due time, moved to a later day
// by a calendar change. That is the case if the run's time is no longer a due time, and the next
// due time is closer to the run's time than to following (the previously scheduled next time), and
// no earlier due time is as close.
func (f *firing) alreadyRan(table *Timetable, following int64) bool {
	for _, o := range slices.Backward(f.History) {
		if o.Run == "" {
			continue
		}
		shift := f.Due - o.At
		return table.MovesDueTimes() && shift > 0 && shift < following-f.Due && table.Next(o.At-shift) == f.Due
	}
	return false
}

// DeleteCalendar removes a calendar that no schedule uses.
type DeleteCalendar struct {
	RequestID, Name string // RequestID as in PutSchedule
}

func (r *DeleteCalendar) Decide(d *core.Decision) (core.NoResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.NoResponse{}, err
	}
	c := d.Calendar(r.Name)
	if c == nil {
		return core.NoResponse{}, &core.Error{Code: core.CodeNotFound,
			Message: "calendar " + r.Name + " does not exist", Hint: "'coflux calendars' lists the existing calendars"}
	}
	if schedules := schedulesUsingCalendar(&d.View, r.Name); len(schedules) > 0 {
		err := core.Refuse(core.CodeBadRequest, "calendar %s is in use: schedule %s in workspace %s uses it", r.Name, schedules[0].Name, d.Workspace(schedules[0].Workspace).Name)
		err.Hint = "first change or delete the schedules that use it"
		return core.NoResponse{}, err
	}
	for t := range d.AllTriggers() {
		if t.Source.Calendar == r.Name && !t.Removed && !d.Archived(t.Workspace) {
			return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
				"calendar %s is in use: trigger %s in workspace %s uses it in its expect= option", r.Name, t.Name(),
				d.Workspace(t.Workspace).Name)
		}
	}
	d.Delete(c)
	d.StoreResponse(r.RequestID, noRun)
	return core.NoResponse{}, nil
}

func CalendarNotFound(name string) *core.Error {
	return core.Refuse(core.CodeNotFound, "calendar %s does not exist: create it with 'coflux calendars set %[1]s --country CODE'", name)
}

// CustomDays counts the manual and imported days of a calendar.
func CustomDays(c *state.Calendar) int {
	total := len(c.Days)
	for _, i := range c.Imports {
		total += len(i.Days)
	}
	return total
}
