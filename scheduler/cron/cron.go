// Package cron computes the due times of schedules from cron expressions, intervals and time zones.
package cron

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// Bounds of an interval, in milliseconds.
const (
	MinInterval = 1000
	MaxInterval = 366 * 24 * 60 * 60 * 1000
)

// Timetable computes the due times of one schedule. It is not safe for concurrent use.
type Timetable struct {
	loc   *time.Location
	every int64 // milliseconds; 0 if the expression applies
	*expression
	// fixed reports that neither the minute nor the hour starts with `*`. Such times are local
	// times, and each is due once, even if it occurs twice or is skipped by a clock change.
	fixed bool
	// calendar is nil if the schedule has none. nonWorkingPolicy is the policy for due times on its
	// non-working days.
	calendar         Calendar
	nonWorkingPolicy string
}

// Parse parses a cron expression, a phrase such as "last working day at 18:00", or an interval in
// milliseconds, which counts from 1970-01-01 00:00 UTC. zone is a name in the time zone database,
// or "" for UTC. The error message describes the problem.
func Parse(expression string, every int64, zone string) (*Timetable, error) {
	if strings.EqualFold(zone, "local") {
		return nil, errors.New("the time zone must be the same on all machines, so specify it by name, such as Europe/Berlin")
	}
	loc, err := timezones.Load(zone)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %q: use a name such as Europe/Berlin", zone)
	}
	t := &Timetable{loc: loc, every: every}
	switch {
	case (expression == "") == (every == 0):
		return nil, errors.New("a schedule requires either a cron expression or an interval")
	case every != 0 && (every < MinInterval || every > MaxInterval):
		return nil, errors.New("a schedule's interval must be between 1 second and 366 days")
	case every != 0:
		return t, nil
	}
	if lower := strings.ToLower(expression); workingDayPattern.MatchString(lower) {
		if t.expression, err = parsePhrase(lower); err != nil {
			return nil, fmt.Errorf("the schedule %q %w", expression, err)
		}
		t.fixed = true
		return t, nil
	}
	if err := t.parse(expression); err != nil {
		if hint := suggestSyntax(expression); hint != "" {
			return nil, fmt.Errorf("the cron expression %q %w; %s", expression, err, hint)
		}
		return nil, fmt.Errorf("the cron expression %q %w", expression, err)
	}
	return t, nil
}

func (t *Timetable) parse(text string) error {
	parts, err := split(ResolveRandom(text, text))
	if err != nil {
		return err
	}
	if t.expression, err = parseFields(parts); err != nil {
		return err
	}
	t.fixed = parts[0][0] != '*' && parts[1][0] != '*'
	if t.Next(1_700_000_000_000) == 0 {
		return errors.New("never fires")
	}
	return nil
}

// Next returns the first due time after the given time, or 0 if there is none. Both are in
// milliseconds.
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

// zoneBounds is t.ZoneBounds with a corrected start. After the last transition that a zone file
// lists, Go derives the start from the file's rule for later years, even if that start is before
// the last transition.
func zoneBounds(t time.Time) (start, end time.Time) {
	start, end = t.ZoneBounds()
	for !start.IsZero() {
		_, next := start.ZoneBounds()
		if !next.After(start) || next.After(t) {
			break
		}
		start = next
	}
	return start, end
}

// next searches each period between two zone transitions separately.
func (t *Timetable) next(after time.Time) time.Time {
	horizon := after.AddDate(calendarYears, 0, 0)
	if t.calendar != nil || t.phrase != nil {
		horizon = after.AddDate(workingDayHorizonYears, 0, 0)
	}
	for period := after.In(t.loc); period.Before(horizon); {
		start, end := zoneBounds(period)
		_, offset := period.Zone()
		if t.fixed && !start.IsZero() { // skip the second occurrence of a repeated hour
			_, prevOffset := start.Add(-time.Second).Zone()
			if repeatEnd := start.Add(time.Duration(prevOffset-offset) * time.Second); prevOffset > offset && after.Before(repeatEnd) {
				after = repeatEnd.Add(-time.Second)
			}
		}
		if end.IsZero() {
			end = horizon
		} else if !end.After(period) { // on the last day of leap years (golang/go issue 81583)
			end = period.Truncate(24 * time.Hour).Add(24 * time.Hour)
		}
		period = end.In(t.loc)
		_, nextOffset := period.Zone()
		skipped := time.Duration(max(nextOffset-offset, 0)) * time.Second
		at, found := t.expression.next(after.In(time.FixedZone("", offset)), end.Add(skipped), t.days)
		switch {
		case found && at.Before(end):
			return at
		case found && t.fixed:
			return period // the clock skips this time; use the end of the gap
		}
		after = end.Add(-time.Second)
	}
	return time.Time{}
}

// Local returns the local time of a due time, which identifies it even if the time zone rules
// change, or "" if the instant itself identifies it. Later times compare greater.
func (t *Timetable) Local(at int64) string {
	if !t.fixed {
		return ""
	}
	return time.UnixMilli(at).In(t.loc).Format("2006-01-02T15:04")
}

// Format formats a time in the timetable's time zone.
func (t *Timetable) Format(at int64) string { return time.UnixMilli(at).In(t.loc).Format(time.RFC3339) }

// Following returns the first due time after the given time whose local time is later than local.
// local is ignored unless the times are fixed.
func (t *Timetable) Following(after int64, local string) int64 {
	for {
		at := t.Next(after)
		if at == 0 || !t.fixed || t.Local(at) > local {
			return at
		}
		after = at
	}
}

// Latest returns the last due time at or before until. from must be a due time at or before until.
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
