// Package cron says when a schedule is due: cron expressions, intervals and time zones.
package cron

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// Limits of intervals, milliseconds.
const (
	MinEvery = 1000
	MaxEvery = 366 * 24 * 60 * 60 * 1000
)

// Timetable gives the due times of one schedule. It is not safe for concurrent use.
type Timetable struct {
	loc   *time.Location
	every int64 // milliseconds; 0 = the expression decides
	*expression
	// fixed says that neither the minute nor the hour begins with `*`: such times are local times, and each comes once, even if the
	// clock shows it twice or never.
	fixed bool
	// calendar is nil if the schedule has none. freeDay says what becomes of due times on its free days.
	calendar Calendar
	freeDay  string
}

// Parse reads either a cron expression, a phrase such as "last working day at 18:00", or an interval in milliseconds, which counts from 1970-01-01 00:00 UTC. The zone is a name of the
// time zone database, "" = UTC. The error is a sentence that names what is wrong.
func Parse(expression string, every int64, zone string) (*Timetable, error) {
	if strings.EqualFold(zone, "local") {
		return nil, errors.New("the time zone has to be the same on all machines, so name it, as in Europe/Berlin")
	}
	loc, err := timezones.Load(zone)
	if err != nil {
		return nil, fmt.Errorf("there is no time zone %q: name it as in Europe/Berlin", zone)
	}
	t := &Timetable{loc: loc, every: every}
	switch {
	case (expression == "") == (every == 0):
		return nil, errors.New("a schedule needs either a cron expression or an interval")
	case every != 0 && (every < MinEvery || every > MaxEvery):
		return nil, errors.New("the interval of a schedule is between a second and 366 days")
	case every != 0:
		return t, nil
	}
	if words := strings.ToLower(expression); workingDay.MatchString(words) {
		if t.expression, err = parsePhrase(words); err != nil {
			return nil, fmt.Errorf("the schedule %q %w", expression, err)
		}
		t.fixed = true
		return t, nil
	}
	if err := t.parse(expression); err != nil {
		if better := advice(expression); better != "" {
			return nil, fmt.Errorf("the cron expression %q %w; %s", expression, err, better)
		}
		return nil, fmt.Errorf("the cron expression %q %w", expression, err)
	}
	return t, nil
}

func (t *Timetable) parse(text string) error {
	parts, err := split(Settle(text, text))
	if err != nil {
		return err
	}
	if t.expression, err = parseFields(parts); err != nil {
		return err
	}
	t.fixed = parts[0][0] != '*' && parts[1][0] != '*'
	if t.Next(1_700_000_000_000) == 0 {
		return errors.New("never comes true")
	}
	return nil
}

// Next is the first due time after another one, both in milliseconds; 0 when there is none.
func (t *Timetable) Next(after int64) int64 {
	if t.every > 0 {
		return t.nextInterval(after)
	}
	next := t.next(time.UnixMilli(after))
	if next.IsZero() {
		return 0
	}
	return next.UnixMilli()
}

// next looks at each part between two changes of the clock by itself.
func (t *Timetable) next(after time.Time) time.Time {
	horizon := after.AddDate(calendarYears, 0, 0)
	if t.calendar != nil || t.phrase != nil {
		horizon = after.AddDate(workingYears, 0, 0)
	}
	for part := after.In(t.loc); part.Before(horizon); {
		start, end := part.ZoneBounds()
		_, offset := part.Zone()
		if t.fixed && !start.IsZero() { // not in the second copy of a repeated hour
			_, was := start.Add(-time.Second).Zone()
			if over := start.Add(time.Duration(was-offset) * time.Second); was > offset && after.Before(over) {
				after = over.Add(-time.Second)
			}
		}
		if end.IsZero() {
			end = horizon
		} else if !end.After(part) { // on the last day of leap years (golang/go issue 81583)
			end = part.Truncate(24 * time.Hour).Add(24 * time.Hour)
		}
		part = end.In(t.loc)
		_, now := part.Zone()
		skipped := time.Duration(max(now-offset, 0)) * time.Second
		at, found := t.expression.next(after.In(time.FixedZone("", offset)), end.Add(skipped), t.days)
		switch {
		case found && at.Before(end):
			return at
		case found && t.fixed:
			return part // the clock skips this time: the end of the gap stands in for it
		}
		after = end.Add(-time.Second)
	}
	return time.Time{}
}

// Local is the local time of a due time, by which it is known even if the rules of the time zone change; "" where the instant itself
// says it. Later ones compare greater.
func (t *Timetable) Local(at int64) string {
	if !t.fixed {
		return ""
	}
	return time.UnixMilli(at).In(t.loc).Format("2006-01-02T15:04")
}

// Text is a time as the clocks of the time zone show it.
func (t *Timetable) Text(at int64) string { return time.UnixMilli(at).In(t.loc).Format(time.RFC3339) }

// Following is the first due time after another one that is not the one known as local, nor an earlier one.
func (t *Timetable) Following(after int64, local string) int64 {
	for {
		at := t.Next(after)
		if at == 0 || !t.fixed || t.Local(at) > local {
			return at
		}
		after = at
	}
}

// Latest is the last due time until a moment; from is one, at or before that moment.
func (t *Timetable) Latest(from, until int64) int64 {
	for window := int64(60_000); ; window *= 4 {
		at := from
		if until-window > from {
			if at = t.Next(until - window); at == 0 || at > until {
				continue
			}
		}
		for next := t.Next(at); next != 0 && next <= until; next = t.Next(at) {
			at = next
		}
		return at
	}
}
