// Package ics extracts the days covered by all-day events from an iCalendar file (RFC 5545).
package ics

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// maxDays is the maximum length of an event, two years. A longer event is most likely a mistake.
const maxDays = 731

// Day is a day covered by an event. Date has the form 2027-12-24.
type Day struct {
	Date, Name string
	Kind       Kind
}

// Result is the result of reading a file.
type Result struct {
	// Days is sorted. If several events cover a day, the first event with the lowest Kind describes
	// it.
	Days []Day
	// Timed lists the names of the events that were skipped because they are not all-day events.
	Timed []string
	// Truncated reports whether events continue past the last requested day.
	Truncated bool
	// Last is the last date of the events that do not repeat beyond the last requested day, or ""
	// if there are none. The file is probably incomplete after this date.
	Last string
}

// Read returns the days between from and until, inclusive. Both must be midnight in UTC.
func Read(data []byte, from, until time.Time) (Result, error) {
	calendars, err := parse(data)
	if err != nil {
		return Result{}, err
	}
	var events []*event
	for _, calendar := range calendars {
		zones := parseZones(calendar, until)
		for _, e := range calendar.Events() {
			events = append(events, newEvent(e, zones))
		}
	}
	r := reader{from: from, until: until, days: map[string]Day{}, timed: map[*event]bool{}}
	for _, s := range group(events) {
		occurrences, err := s.occurrences(until)
		for i := 0; err == nil && i < len(occurrences); i++ {
			err = r.add(occurrences[i])
		}
		if err != nil {
			return Result{}, err
		}
	}
	for _, date := range slices.Sorted(maps.Keys(r.days)) {
		r.Days = append(r.Days, r.days[date])
	}
	return r.Result, nil
}

type reader struct {
	Result
	from, until time.Time
	days        map[string]Day
	timed       map[*event]bool
}

func (r *reader) add(o occurrence) error {
	end := o.first.AddDate(0, 0, max(o.days, 1))
	switch {
	case o.days == 0:
		if !r.timed[o.event] {
			r.timed[o.event], r.Timed = true, append(r.Timed, o.name)
		}
		return nil
	case !end.After(r.from): // before the range, so not validated
		return nil
	case o.days < 0 || o.days > maxDays:
		return o.errorf("has no valid end within two years of its start, %s", o.first.Format(time.DateOnly))
	}
	kind := o.kind()
	for day := o.first; day.Before(end); day = day.AddDate(0, 0, 1) {
		date := day.Format(time.DateOnly)
		if day.After(r.until) {
			r.Truncated = true
			break
		}
		if day.Before(r.from) {
			continue
		}
		if !o.unbounded {
			r.Last = max(r.Last, date)
		}
		if existing, ok := r.days[date]; !ok || kind < existing.Kind {
			r.days[date] = Day{date, o.name, kind}
		} else if kind == existing.Kind {
			r.days[date] = Day{date, cmp.Or(existing.Name, o.name), kind}
		}
	}
	return nil
}
