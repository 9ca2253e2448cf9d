package cron

import (
	"errors"
	"fmt"
	"time"
)

// Calendar reports whether the day that contains the given time is a working day.
type Calendar func(day time.Time) bool

// mondayToFriday is the default calendar.
func mondayToFriday(day time.Time) bool {
	return day.Weekday() != time.Saturday && day.Weekday() != time.Sunday
}

// Policies for a scheduled time on a non-working day. The strings are stored, so they must never
// change.
const (
	Skip   = "skip"
	Before = "before"
	After  = "after"
)

const (
	// workingDayHorizonYears is the search horizon for a due time that depends on working days.
	workingDayHorizonYears = 40
	// maxNonWorkingDays is the maximum number of consecutive non-working days across which a due
	// time is moved.
	maxNonWorkingDays = 366
)

// SetCalendar restricts the due times to the working days of a calendar. policy is Skip, Before or
// After; "" means Skip. Due times that are moved to the same day are merged.
func (t *Timetable) SetCalendar(calendar Calendar, policy string) error {
	switch {
	case policy != "" && policy != Skip && policy != Before && policy != After:
		return fmt.Errorf("the policy for non-working days must be skip, before or after, not %q", policy)
	case t.every > 0 && (policy == Before || policy == After):
		return errors.New("an interval can only skip non-working days: use a cron expression to run before or after them")
	}
	t.calendar, t.nonWorkingPolicy = calendar, policy
	return nil
}

// MovesDueTimes reports whether a non-working day moves due times instead of dropping them.
func (t *Timetable) MovesDueTimes() bool {
	return t.expression != nil && (t.nonWorkingPolicy == Before || t.nonWorkingPolicy == After || t.phrase != nil && t.phrase.nth > 0 || t.monthDays.countsWorkingDays())
}

// IsNonWorking reports whether a time is on a non-working day of the schedule's calendar.
func (t *Timetable) IsNonWorking(at int64) bool {
	return t.calendar != nil && !t.calendar(time.UnixMilli(at).In(t.loc))
}

// nextInterval is Next for an interval.
func (t *Timetable) nextInterval(after int64) int64 {
	const hour = 60 * 60 * 1000
	for end := after + workingDayHorizonYears*MaxInterval; after < end; {
		at := (after/t.every + 1) * t.every
		if !t.IsNonWorking(at) {
			return at
		}
		// Days have at least 23 hours, so this never passes the next midnight, regardless of clock
		// changes.
		h, m, s := time.UnixMilli(at).In(t.loc).Clock()
		after = at + max(0, 22*hour-int64(h*3600+m*60+s)*1000)
		if h >= 22 {
			after = max(at, (at/(hour/4)+1)*(hour/4)-1) // in all zones, days begin on a quarter hour
		}
	}
	return 0
}

// days returns the days of a month on which the schedule is due.
func (t *Timetable) days(first time.Time) (set uint64) {
	if t.phrase != nil {
		if t.calendar == nil {
			return t.phrase.days(first, mondayToFriday)
		}
		return t.phrase.days(first, t.calendar)
	}
	if t.calendar == nil {
		return t.allowed(first, mondayToFriday)
	}
	months := map[time.Time]uint64{}
	allows := func(day time.Time) bool {
		monthStart := day.AddDate(0, 0, 1-day.Day())
		if _, ok := months[monthStart]; !ok {
			months[monthStart] = t.allowed(monthStart, t.calendar)
		}
		return months[monthStart]>>day.Day()&1 == 1
	}
	direction := map[string]int{Before: 1, After: -1}[t.nonWorkingPolicy] // direction of the non-working days that a working day replaces
	for day := first; day.Month() == first.Month(); day = day.AddDate(0, 0, 1) {
		due := allows(day)
		if !due && direction == 0 || !t.calendar(day) {
			continue
		}
		for n := 1; !due && n <= maxNonWorkingDays && !t.calendar(day.AddDate(0, 0, n*direction)); n++ {
			due = allows(day.AddDate(0, 0, n*direction))
		}
		if due {
			set |= 1 << day.Day()
		}
	}
	return set
}
