package cron

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// phrase is a day that is counted in working days, such as "first working day after the 15th".
type phrase struct {
	// nth is the ordinal of the working day, or 0 for every working day. step is 1 when counting
	// forward and -1 when counting backward.
	nth, step int
	// months is the length of the period in which days are counted, or 0 for a week.
	months int
	// from is the day of the month after or before which counting starts, or 0 for the period
	// boundary. If inclusive is set, that day counts too.
	from      int
	inclusive bool
}

var (
	workingDayPattern = regexp.MustCompile(`(working|business|work)[ -]?days?`)
	timeOfDayPattern  = regexp.MustCompile(`,? (?:at )?(\d{1,2})(?:[:.](\d\d))? ?(am|pm)?$`)
	phrasePattern     = regexp.MustCompile(`^(?:on )?(?:the |every |each )?(?:(\w+)[ -](?:to[ -])?)??(last )?working day` +
		`(?: (on or )?(after|before) (?:the )?(\d{1,2})(?:st|nd|rd|th|\.)?)?(?: (?:of|in) (?:the |each |every |a )?(week|month|quarter|year))?$`)
	numericOrdinalPattern = regexp.MustCompile(`^(\d{1,2})(?:st|nd|rd|th)$`)
	ordinals              = []string{"first", "second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth"}

	errPhrase = errors.New(`is not recognized: use a phrase such as "last working day at 18:00", "3rd working day of the quarter at 6:00" or "first working day after the 15th at 9:30"`)
)

// parsePhrase parses a lower-case phrase about working days. The time of day defaults to midnight.
func parsePhrase(text string) (*expression, error) {
	text = workingDayPattern.ReplaceAllString(strings.Join(strings.Fields(text), " "), "working day")
	e, match := &expression{minutes: 1, hours: 1}, phrasePattern.FindStringSubmatch(text)
	if timeMatch := timeOfDayPattern.FindStringSubmatch(text); match == nil && timeMatch != nil {
		hour, _ := strconv.Atoi(timeMatch[1])
		minute, _ := strconv.Atoi(timeMatch[2])
		if hour > 23 || minute > 59 || timeMatch[3] != "" && (hour < 1 || hour > 12) {
			return nil, fmt.Errorf("has an invalid time of day: %q", strings.TrimLeft(timeMatch[0], ", "))
		}
		if timeMatch[3] != "" {
			hour = hour%12 + map[string]int{"pm": 12}[timeMatch[3]]
		}
		e.minutes, e.hours, match = 1<<minute, 1<<hour, phrasePattern.FindStringSubmatch(strings.TrimSuffix(text, timeMatch[0]))
	}
	if match == nil {
		return nil, errPhrase
	}
	count, last, direction, period := match[1], match[2] != "", match[4], cmp.Or(match[6], "month")
	p := &phrase{nth: slices.Index(ordinals, count) + 1, step: 1, months: map[string]int{"month": 1, "quarter": 3, "year": 12}[period], inclusive: match[3] != ""}
	if n := numericOrdinalPattern.FindStringSubmatch(count); n != nil {
		p.nth, _ = strconv.Atoi(n[1])
	}
	if count == "" && last {
		p.nth = 1
	}
	if last || direction == Before {
		p.step = -1
	}
	p.from, _ = strconv.Atoi(match[5])
	if count != "" && p.nth == 0 || direction != "" && (p.nth == 0 || p.from < 1 || p.from > 31 || p.months != 1 || last && direction == After) {
		return nil, errPhrase
	}
	e.phrase = p
	return e, nil
}

// days returns the days of a month that match the phrase. They may be counted from a day in another
// month.
func (p *phrase) days(first time.Time, calendar Calendar) (set uint64) {
	next := first.AddDate(0, 1, 0)
	add := func(day time.Time, found bool) {
		if found && !day.Before(first) && day.Before(next) {
			set |= 1 << day.Day()
		}
	}
	switch {
	case p.nth == 0:
		for day := first; day.Before(next); day = day.AddDate(0, 0, 1) {
			add(day, calendar(day))
		}
	case p.from > 0:
		for monthOffset := range 12 {
			month := first.AddDate(0, -monthOffset*p.step, 0)
			day := month.AddDate(0, 0, min(p.from, month.AddDate(0, 1, -1).Day())-1)
			if !p.inclusive {
				day = day.AddDate(0, 0, p.step)
			}
			add(p.nthWorkingDay(day, maxNonWorkingDays, calendar))
		}
	case p.months == 0:
		for monday := first.AddDate(0, 0, -(int(first.Weekday())+6)%7); monday.Before(next); monday = monday.AddDate(0, 0, 7) {
			add(p.within(monday, monday.AddDate(0, 0, 7), calendar))
		}
	default:
		start := first.AddDate(0, -(int(first.Month())-1)%p.months, 0)
		add(p.within(start, start.AddDate(0, p.months, 0), calendar))
	}
	return set
}

// within finds the matching day in the period [start, end).
func (p *phrase) within(start, end time.Time, calendar Calendar) (day time.Time, found bool) {
	length := int(end.Sub(start) / (24 * time.Hour))
	if p.step < 0 {
		start = end.AddDate(0, 0, -1)
	}
	return p.nthWorkingDay(start, length, calendar)
}

// nthWorkingDay finds the matching day among the given number of days, starting at day.
func (p *phrase) nthWorkingDay(day time.Time, numDays int, calendar Calendar) (_ time.Time, found bool) {
	for remaining := p.nth; numDays > 0; day, numDays = day.AddDate(0, 0, p.step), numDays-1 {
		if calendar(day) {
			if remaining--; remaining == 0 {
				return day, true
			}
		}
	}
	return day, false
}
