package ics

import (
	"strings"
	"sync"
	"time"

	ical "github.com/arran4/golang-ical"

	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// All times in this package are wall-clock times that are stored as if they were in UTC.

const (
	dateLayout = "20060102"
	timeLayout = "20060102T150405"
	oneDay     = 24 * time.Hour
	utc        = "UTC"
)

// stamp is a date or time as written in a file.
type stamp struct {
	wall  time.Time
	timed bool
	zone  string // "" for a date or a floating time
}

func parseStamp(text, zone string) (s stamp, ok bool) {
	text, inUTC := strings.CutSuffix(strings.ToUpper(strings.TrimSpace(text)), "Z")
	if inUTC {
		zone = utc
	}
	for _, layout := range []string{dateLayout, timeLayout, "20060102T1504"} {
		if wall, err := time.Parse(layout, text); err == nil && layout == dateLayout {
			return stamp{wall: wall}, true
		} else if err == nil {
			return stamp{wall, true, zone}, true
		}
	}
	return stamp{}, false
}

// A zone returns its offset from UTC at an instant.
type zone func(at time.Time) time.Duration

// zones holds the time zones that a calendar defines, by ID.
type zones map[string]zone

func parseZones(calendar *ical.Calendar, until time.Time) zones {
	all := zones{}
	for _, z := range calendar.Timezones() {
		changes := sync.OnceValue(func() []offsetChange { return offsetChanges(z, until) })
		all[value(&z.ComponentBase, "TZID")] = func(at time.Time) time.Duration {
			var latest offsetChange
			for _, c := range changes() {
				if !c.at.After(at) && c.at.After(latest.at) {
					latest = c
				}
			}
			return latest.offset
		}
	}
	return all
}

// find returns the zone with the given ID, or nil if it is unknown. It prefers the IANA database to
// the file's definition, which often covers only a few years.
func (z zones) find(id string) zone {
	if id == "" {
		return nil
	}
	location, err := timezones.Load(id)
	if err != nil {
		return z[id]
	}
	return func(at time.Time) time.Duration {
		_, seconds := at.In(location).Zone()
		return time.Duration(seconds) * time.Second
	}
}

// wallTime returns the wall-clock time of s in the zone id. Only a conversion between two known
// zones is exact.
func (z zones) wallTime(s stamp, id string) time.Time {
	if s.zone == "" || s.zone == id {
		return s.wall
	}
	from, to := z.find(s.zone), z.find(id)
	switch {
	case from != nil && to != nil:
		at := s.wall.Add(-from(s.wall.Add(-from(s.wall))))
		return at.Add(to(at))
	case s.zone == utc:
		return guessWallTime(s.wall)
	}
	return s.wall
}

// guessWallTime interprets a UTC time as the start or the last second of a day in an unknown zone.
// Outlook ends the recurrences of all-day events that way. Offsets from -10:00 to +13:45 are
// assumed.
func guessWallTime(at time.Time) time.Time {
	nearestMidnight := func(t time.Time) time.Time { return t.Add(14*time.Hour - time.Second).Truncate(oneDay) }
	if at.Minute()%15 == 14 {
		return nearestMidnight(at.Truncate(time.Minute).Add(time.Minute)).Add(-time.Second)
	}
	return nearestMidnight(at)
}

// offsetChange is a zone transition: a UTC offset and the instant at which it takes effect.
type offsetChange struct {
	at     time.Time
	offset time.Duration
}

// offsetChanges expands the rules of a VTIMEZONE, skipping any that it cannot parse.
func offsetChanges(z *ical.VTimezone, until time.Time) (changes []offsetChange) {
	for _, component := range z.Components {
		rule := &ical.ComponentBase{Properties: component.UnknownPropertiesIANAProperties()}
		start, ok := parseStamp(value(rule, "DTSTART"), "")
		if !ok {
			continue
		}
		before, after := parseOffset(value(rule, "TZOFFSETFROM")), parseOffset(value(rule, "TZOFFSETTO"))
		day := start.wall.Truncate(oneDay)
		days, _ := expand(value(rule, "RRULE"), day, until, func(s stamp) time.Time { return s.wall.Add(before) })
		for text := range values(rule, "RDATE") {
			if s, ok := parseStamp(text, ""); ok {
				days = append(days, s.wall.Truncate(oneDay))
			}
		}
		for _, d := range append(days, day) {
			changes = append(changes, offsetChange{d.Add(start.wall.Sub(day) - before), after})
		}
	}
	return changes
}

// parseOffset parses an offset such as +0100. It returns 0 if text is invalid.
func parseOffset(text string) time.Duration {
	t, _ := time.Parse("-0700", text[:min(len(text), len("-0700"))])
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
