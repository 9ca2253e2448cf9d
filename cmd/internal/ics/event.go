package ics

import (
	"fmt"
	"iter"
	"regexp"
	"strconv"
	"strings"
	"time"

	ical "github.com/arran4/golang-ical"
	"github.com/teambition/rrule-go"
)

// event is a VEVENT: a single event, a series, or a changed occurrence of a series.
type event struct {
	*ical.ComponentBase
	zones zones

	uid, name string
	sequence  int
	cancelled bool
	start     stamp
}

func newEvent(e *ical.VEvent, z zones) *event {
	c := &e.ComponentBase
	sequence, _ := strconv.Atoi(value(c, "SEQUENCE")) // 0 by default
	out := &event{ComponentBase: c, zones: z, uid: value(c, "UID"), name: strings.Join(strings.Fields(value(c, "SUMMARY")), " "),
		sequence: sequence, cancelled: strings.EqualFold(value(c, "STATUS"), "CANCELLED")}
	out.start, _ = out.stamp("DTSTART") // a missing start is reported later
	return out
}

func (e *event) value(name ical.ComponentProperty) string { return value(e.ComponentBase, name) }

func (e *event) stamp(name ical.ComponentProperty) (stamp, bool) {
	return parseStamp(e.value(name), parameter(e.GetProperty(name), "TZID"))
}

// wallTime converts a stamp to the zone in which the event starts.
func (e *event) wallTime(s stamp) time.Time {
	wall := e.zones.wallTime(s, e.start.zone)
	// Outlook may write the local midnights of an all-day event in UTC. They lie within -13 and +11
	// hours.
	if strings.EqualFold(e.value("X-MICROSOFT-CDO-ALLDAYEVENT"), "TRUE") && strings.HasSuffix(e.value("DTSTART"), "Z") && e.value("RRULE") == "" {
		return wall.Add(13 * time.Hour).Truncate(oneDay)
	}
	return wall
}

func (e *event) startOfDay(s stamp) time.Time { return e.wallTime(s).Truncate(oneDay) }

func (e *event) errorf(format string, args ...any) error {
	return fmt.Errorf("event %q %w", e.name, fmt.Errorf(format, args...))
}

// values yields the comma-separated values of all properties with the given name, each with its
// time zone.
func values(c *ical.ComponentBase, name ical.ComponentProperty) iter.Seq2[string, string] {
	return func(yield func(text, zone string) bool) {
		for _, p := range c.GetProperties(name) {
			for text := range strings.SplitSeq(p.Value, ",") {
				if text = strings.TrimSpace(text); text != "" && !yield(text, parameter(p, "TZID")) {
					return
				}
			}
		}
	}
}

// occurrence is one instance of an event.
type occurrence struct {
	*event
	first time.Time
	// days is 0 unless the occurrence is all-day, and negative if it ends before it starts.
	days int
	// unbounded is set if the occurrence comes from a rule that continues past the requested range.
	unbounded bool
}

// first returns the occurrence at DTSTART.
func (e *event) first() (occurrence, error) {
	if e.start.wall.IsZero() {
		return occurrence{}, e.errorf("has no valid start: %q", e.value("DTSTART"))
	}
	if e.value("DTEND") == "" {
		return e.span(e.start, e.value("DURATION"), "")
	}
	return e.span(e.start, e.value("DTEND"), parameter(e.GetProperty("DTEND"), "TZID"))
}

var durationPattern = regexp.MustCompile(`^\+?P(?:(\d{1,4})W)?(?:(\d{1,5})D)?(?:T(?:(\d{1,6})H)?(?:(\d{1,7})M)?(?:(\d{1,9})S)?)?$`)

// span returns the occurrence from start to end, which is a date, a time in zone, a duration or "".
// Some programs write whole days as times from midnight to midnight, or to 23:59.
func (e *event) span(start stamp, end, zone string) (occurrence, error) {
	from := e.wallTime(start)
	o, to := occurrence{event: e, first: from.Truncate(oneDay)}, from
	if from.Sub(o.first) >= time.Minute {
		return o, nil
	}
	if parts := durationPattern.FindStringSubmatch(strings.ToUpper(end)); parts != nil {
		for i, unit := range []time.Duration{7 * oneDay, oneDay, time.Hour, time.Minute, time.Second} {
			n, _ := strconv.Atoi(parts[i+1]) // 0 if omitted
			to = to.Add(time.Duration(n) * unit)
		}
	} else if s, ok := parseStamp(end, zone); ok {
		to = e.wallTime(s)
	} else if end != "" {
		return o, e.errorf("has no valid end: %q", end)
	}
	to = to.Add(time.Minute)
	switch days := daysBetween(o.first, to); {
	case to.Before(o.first):
		o.days = -1
	case !start.timed:
		o.days = max(days, 1)
	case to.Sub(to.Truncate(oneDay)) < 2*time.Minute:
		o.days = days
	}
	return o, nil
}

// daysBetween returns the number of days between two times. It avoids time.Duration, which covers
// only 292 years.
func daysBetween(from, to time.Time) int { return int((to.Unix() - from.Unix()) / (24 * 60 * 60)) }

// occurrences returns the occurrences from the event's dates and rules, minus the excluded ones.
// For each rule, at most one lies after until.
func (e *event) occurrences(until time.Time) ([]occurrence, error) {
	first, err := e.first()
	if err != nil || first.days == 0 { // timed series need not be expanded
		return []occurrence{first}, err
	}
	var all []occurrence
	for _, p := range e.GetProperties("RRULE") {
		days, err := expand(p.Value, first.first, until, e.wallTime)
		if err != nil {
			return nil, e.errorf("%w", err)
		}
		unbounded := len(days) > 0 && days[len(days)-1].After(until)
		first.unbounded = first.unbounded || unbounded
		for _, day := range days {
			all = append(all, occurrence{e, day, first.days, unbounded})
		}
	}
	// Google Calendar deletes a series by setting its end to before its start.
	if end, ok := ruleEnd(e.value("RRULE")); !ok || !e.wallTime(end).Before(first.first) {
		all = append(all, first)
	}
	for text, zone := range values(e.ComponentBase, "RDATE") {
		start, end, isPeriod := strings.Cut(text, "/")
		s, ok := parseStamp(start, zone)
		if !ok {
			return nil, e.errorf("has an invalid additional date: %q", text)
		}
		o := occurrence{event: e, first: e.startOfDay(s), days: first.days}
		if isPeriod {
			if o, err = e.span(s, end, zone); err != nil {
				return nil, err
			}
		}
		all = append(all, o)
	}
	excluded, err := e.excluded(until)
	kept := all[:0]
	for _, o := range all {
		if !excluded[o.first] || o.unbounded && o.first.After(until) {
			kept = append(kept, o)
		}
	}
	return kept, err
}

// excluded returns the days of EXDATE, and of the EXRULE of RFC 2445.
func (e *event) excluded(until time.Time) (map[time.Time]bool, error) {
	excluded := map[time.Time]bool{}
	for text, zone := range values(e.ComponentBase, "EXDATE") {
		s, ok := parseStamp(text, zone)
		if !ok {
			return nil, e.errorf("has an invalid excluded date: %q", text)
		}
		excluded[e.startOfDay(s)] = true
	}
	for _, p := range e.GetProperties("EXRULE") {
		days, err := expand(p.Value, e.startOfDay(e.start), until, e.wallTime)
		if err != nil {
			return nil, e.errorf("%w", err)
		}
		for _, day := range days {
			excluded[day] = true
		}
	}
	return excluded, nil
}

var untilPart = regexp.MustCompile(`(?i)UNTIL=([^;]*)`)

// ruleEnd returns the UNTIL of a recurrence rule, if it has one.
func ruleEnd(rule string) (stamp, bool) {
	if match := untilPart.FindStringSubmatch(rule); match != nil {
		return parseStamp(match[1], "")
	}
	return stamp{}, false
}

// expand returns the days of a recurrence rule. Only the last day may be after until. An empty
// rule, which CalendarLabs writes into every event, has no days. wallTime converts the rule's UNTIL
// value.
func expand(text string, first, until time.Time, wallTime func(stamp) time.Time) (days []time.Time, err error) {
	parts := strings.FieldsFunc(strings.ToUpper(text), func(r rune) bool { return r == ';' || r == ' ' })
	if len(parts) == 0 {
		return nil, nil
	}
	option, err := rrule.StrToROption(strings.Join(parts, ";"))
	if err != nil || option.Freq > rrule.DAILY {
		return nil, fmt.Errorf("has an unsupported recurrence rule: %q", text)
	}
	option.Dtstart, option.Byhour, option.Byminute, option.Bysecond = first, nil, nil, nil
	option.Until = until.AddDate(50, 0, 0) // otherwise, the library stops 290 years after the start
	if end, ok := ruleEnd(text); ok {
		option.Until = wallTime(end)
	}
	rule, err := rrule.NewRRule(*option)
	if err != nil {
		return nil, fmt.Errorf("has an unsupported recurrence rule: %q: %w", text, err)
	}
	defer func() {
		// The library panics if a day lies outside the year, as with FREQ=MONTHLY;BYDAY=20MO.
		if recover() != nil {
			days, err = nil, fmt.Errorf("has an unsupported recurrence rule: %q", text)
		}
	}()
	next := rule.Iterator()
	for day, ok := next(); ok; day, ok = next() {
		if days = append(days, day); day.After(until) {
			break
		}
	}
	return days, nil
}
