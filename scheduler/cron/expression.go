package cron

import (
	"errors"
	"fmt"
	"math/bits"
	"strings"
	"time"
)

// expression is a parsed cron expression. In its bit sets, bit n represents the number n.
type expression struct {
	minutes, hours, months uint64
	monthDays              monthDays
	weekDays               weekDays
	matchBothDays          bool // a day must match both day fields, not just one
	// phrase replaces the months and days, if the schedule is written in natural language.
	phrase *phrase
}

// shortcuts maps the predefined names to their expressions.
var shortcuts = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0", "@daily": "0 0 * * *",
	"@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// split returns the fields of an expression in lower case, with synonyms of `*` normalized to `*`.
func split(text string) ([]string, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if strings.HasPrefix(text, "@") {
		if shortcuts[text] == "" {
			return nil, errors.New("is not one of @yearly, @monthly, @weekly, @daily or @hourly")
		}
		text = shortcuts[text]
	}
	parts := strings.Fields(text)
	if len(parts) != len(fields) {
		return nil, fmt.Errorf("has %d fields instead of 5: minute, hour, day of the month, month, day of the week", len(parts))
	}
	for i, part := range parts {
		if strings.HasPrefix(part, "?") {
			parts[i] = "*" + part[1:]
		}
	}
	return parts, nil
}

// parseFields parses the fields of an expression.
func parseFields(parts []string) (*expression, error) {
	// As in cron, a day must match either day field if both are restricted, and both fields if one
	// starts with `*`.
	e := &expression{matchBothDays: parts[2][0] == '*' || parts[4][0] == '*'}
	for i, parseEntry := range []func(f *field, entry string) error{
		func(f *field, entry string) error { return f.add(&e.minutes, entry) },
		func(f *field, entry string) error { return f.add(&e.hours, entry) },
		e.monthDays.add,
		func(f *field, entry string) error { return f.add(&e.months, entry) },
		e.weekDays.add,
	} {
		for entry := range strings.SplitSeq(parts[i], ",") {
			if entry == "" {
				return nil, fmt.Errorf("has an invalid %s: %q has an extra comma", fields[i].name, parts[i])
			}
			if err := parseEntry(&fields[i], entry); err != nil {
				return nil, fmt.Errorf("has an invalid %s: %w", fields[i].name, err)
			}
		}
	}
	return e, nil
}

// calendarYears is the period after which the calendar repeats, including its days of the week.
const calendarYears = 400

// next returns the first time between after and end, both exclusive, that the expression allows.
// Both times must be in a zone with a fixed offset.
func (e *expression) next(after, end time.Time, allowedDays func(first time.Time) uint64) (at time.Time, found bool) {
	day, minute := after.Day(), after.Hour()*60+after.Minute()+1
	first := time.Date(after.Year(), after.Month(), 1, 0, 0, 0, 0, after.Location())
	for ; first.Before(end); first = first.AddDate(0, 1, 0) {
		for days := allowedDays(first) >> day << day; days != 0; days &= days - 1 {
			if d := bits.TrailingZeros64(days); d != day {
				day, minute = d, 0
			}
			if m, ok := e.minuteOfDay(minute); ok {
				at = first.AddDate(0, 0, day-1).Add(time.Duration(m) * time.Minute)
				return at, at.Before(end)
			}
		}
		day, minute = 1, 0
	}
	return time.Time{}, false
}

// minuteOfDay returns the first minute of the day, at or after from, that the expression allows.
func (e *expression) minuteOfDay(from int) (minute int, ok bool) {
	hour := from / 60
	if minutes := e.minutes >> (from % 60) << (from % 60); e.hours>>hour&1 == 1 && minutes != 0 {
		return hour*60 + bits.TrailingZeros64(minutes), true
	}
	if later := e.hours >> (hour + 1) << (hour + 1); later != 0 {
		return bits.TrailingZeros64(later)*60 + bits.TrailingZeros64(e.minutes), true
	}
	return 0, false
}

// allowed returns the days of a month that the fields allow. The calendar defines the working days
// for `15w` and `lw`.
func (e *expression) allowed(first time.Time, calendar Calendar) uint64 {
	if e.months>>first.Month()&1 == 0 {
		return 0
	}
	m := month{last: first.AddDate(0, 1, -1).Day(), firstWeekday: int(first.Weekday())}
	for day := 1; day <= m.last && e.monthDays.countsWorkingDays(); day++ {
		if calendar(first.AddDate(0, 0, day-1)) {
			m.working |= 1 << day
		}
	}
	if e.matchBothDays {
		return e.monthDays.in(m) & e.weekDays.in(m)
	}
	return e.monthDays.in(m) | e.weekDays.in(m)
}
