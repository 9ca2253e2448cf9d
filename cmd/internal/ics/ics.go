// Package ics finds the whole days in an iCalendar file (RFC 5545).
package ics

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	ical "github.com/arran4/golang-ical"
	"github.com/teambition/rrule-go"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Day is one that an event covers. Date is written as 2027-12-24.
type Day struct{ Date, Name string }

// Found is what a file has.
type Found struct {
	// Days are sorted. If several events cover a day, the first one names it.
	Days []Day
	// Timed are the names of the events that were left out because they do not last whole days.
	Timed []string
	// Cut says that events go on after the last day that was asked for.
	Cut bool
}

// Read gives the days from one midnight in UTC to another one, both included.
func Read(text []byte, from, until time.Time) (Found, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err == nil && !utf8.Valid(text) {
		text, err = charmap.Windows1252.NewDecoder().Bytes(text)
	}
	if text = bytes.TrimSpace(text); err != nil || !bytes.HasPrefix(bytes.ToUpper(text), []byte("BEGIN:VCALENDAR")) {
		return Found{}, errors.New("it is no iCalendar file, which begins with BEGIN:VCALENDAR. Export the calendar as .ics, and unpack it if it is a .zip")
	}
	if !bytes.HasSuffix(bytes.ToUpper(text), []byte("END:VCALENDAR")) {
		return Found{}, errors.New("it does not end with END:VCALENDAR, so a part may be missing. Export it again")
	}
	calendar, err := ical.ParseCalendarWithOptions(bytes.NewReader(text), ical.WithUnknownPropertyHandler(ical.AcceptUnknownPropertyHandler))
	if err != nil {
		return Found{}, fmt.Errorf("it cannot be read: %w", err)
	}
	r := reader{from: from, until: until, days: map[string]string{}, replaced: map[string]bool{}}
	for _, e := range calendar.Events() {
		if id := value(e, "RECURRENCE-ID"); id != "" {
			r.replaced[e.Id()+" "+dateOf(id)] = true
		}
	}
	for _, e := range calendar.Events() {
		if err := r.add(e); err != nil {
			return Found{}, fmt.Errorf("the event %q %w", value(e, "SUMMARY"), err)
		}
	}
	for _, date := range slices.Sorted(maps.Keys(r.days)) {
		r.Days = append(r.Days, Day{date, r.days[date]})
	}
	return r.Found, nil
}

type reader struct {
	Found
	from, until time.Time
	days        map[string]string
	// replaced has the ids and dates of the repeats for which another event stands in.
	replaced map[string]bool
}

const compact = "20060102"

func value(e *ical.VEvent, name ical.ComponentProperty) string {
	if p := e.GetProperty(name); p != nil {
		return strings.TrimSpace(p.Value)
	}
	return ""
}

// dateOf is the date with which a time begins.
func dateOf(text string) string { return text[:min(len(text), len(compact))] }

// dates are those of all properties with a name.
func dates(e *ical.VEvent, name ical.ComponentProperty) (all []string) {
	for _, p := range e.GetProperties(name) {
		for text := range strings.SplitSeq(p.Value, ",") {
			all = append(all, dateOf(strings.TrimSpace(text)))
		}
	}
	return all
}

func (r *reader) add(e *ical.VEvent) error {
	if strings.EqualFold(value(e, "STATUS"), "CANCELLED") {
		return nil
	}
	name := strings.Join(strings.Fields(value(e, "SUMMARY")), " ")
	first, length, err := span(e)
	if err != nil {
		return err
	}
	if length == 0 {
		r.Timed = append(r.Timed, name)
		return nil
	}
	starts, err := r.starts(e, first)
	if err != nil {
		return err
	}
	except, original := dates(e, "EXDATE"), value(e, "RECURRENCE-ID") == ""
	for _, start := range starts {
		if date := start.Format(compact); slices.Contains(except, date) || original && r.replaced[e.Id()+" "+date] {
			continue
		}
		for day := start; day.Before(start.AddDate(0, 0, length)); day = day.AddDate(0, 0, 1) {
			if day.After(r.until) {
				r.Cut = true
				break
			}
			if date := day.Format(time.DateOnly); !day.Before(r.from) {
				r.days[date] = cmp.Or(r.days[date], name)
			}
		}
	}
	return nil
}

var wholeDays = regexp.MustCompile(`^\+?P(?:(\d{1,3})W|(\d{1,3})D|T(\d{1,4})H)(?:T?0+H)?(?:0+M)?(?:0+S)?$`)

// span gives the first day of an event and the number of its days, which is 0 unless they are whole ones. Some programs write whole days as times
// from midnight to midnight, or to 23:59.
func span(e *ical.VEvent) (first time.Time, length int, err error) {
	start, end, duration := value(e, "DTSTART"), value(e, "DTEND"), value(e, "DURATION")
	if first, err = time.Parse(compact, dateOf(start)); err != nil {
		return first, 0, fmt.Errorf("has no valid start: %q", start)
	}
	at := func(text, clock string) bool { return strings.HasPrefix(text[len(compact):], clock) }
	switch timed := len(start) > len(compact); {
	case timed && !at(start, "T0000"):
		return first, 0, nil
	case end != "":
		last, err := time.Parse(compact, dateOf(end))
		if err != nil || last.Before(first) || last.After(first.AddDate(2, 0, 0)) {
			return first, 0, fmt.Errorf("has no valid end within two years: %q", end)
		}
		switch length = int(last.Sub(first) / (24 * time.Hour)); {
		case !timed:
			return first, max(length, 1), nil
		case at(end, "T2359"):
			return first, length + 1, nil
		case at(end, "T0000"):
			return first, length, nil
		}
	case duration != "":
		if n := wholeDays.FindStringSubmatch(duration); n != nil {
			weeks, _ := strconv.Atoi(n[1])
			days, _ := strconv.Atoi(n[2])
			hours, _ := strconv.Atoi(n[3])
			return first, 7*weeks + days + hours/24, nil
		}
	case !timed:
		return first, 1, nil
	}
	return first, 0, nil
}

// starts are the first days of an event and its repeats. At most one repeat lies after the end.
func (r *reader) starts(e *ical.VEvent, first time.Time) ([]time.Time, error) {
	starts := []time.Time{first}
	for _, text := range dates(e, "RDATE") {
		day, err := time.Parse(compact, text)
		if err != nil {
			return nil, fmt.Errorf("has a further date that is not valid: %q", text)
		}
		starts = append(starts, day)
	}
	for _, p := range e.GetProperties("RRULE") {
		option, err := rrule.StrToROption(strings.Trim(p.Value, "; "))
		if err != nil || option.Freq > rrule.DAILY {
			return nil, fmt.Errorf("repeats in a way that is not understood: %q", p.Value)
		}
		option.Dtstart, option.Byhour, option.Byminute, option.Bysecond = first, nil, nil, nil
		if clock := option.Until.Sub(option.Until.Truncate(24 * time.Hour)); clock > 11*time.Hour && option.Until.Minute() != 59 {
			option.Until = option.Until.Add(24*time.Hour - clock) // Outlook writes the last midnight in UTC, which east of it is on the day before
		}
		if option.Until.IsZero() && option.Count == 0 {
			option.Until = r.until.AddDate(50, 0, 0) // otherwise, the library ends 290 years after the start
		}
		rule, err := rrule.NewRRule(*option)
		if err != nil {
			return nil, fmt.Errorf("repeats in a way that is not understood: %q: %w", p.Value, err)
		}
		next := rule.Iterator()
		for day, ok := next(); ok; day, ok = next() {
			if starts = append(starts, day); day.After(r.until) {
				break
			}
		}
	}
	return starts, nil
}
