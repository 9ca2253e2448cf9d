package periods

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// Place is where a period belongs in a calendar, and what people call it.
type Place struct {
	// Day is a local date such as "2026-01-05", or "" if the period has none. For a week or a month, it
	// is the first day.
	Day string
	// Clock is a local time such as "02:00", or "". It has seconds unless they are zero.
	Clock string
	// Unit is one of the values of state.PeriodKey.Unit, or "" for an instant or no time at all.
	Unit string
	// Label is, for example, "2026-01-05 02:00", "week of 2026-01-05" or "2026-01-05 region=eu". It is
	// "" for the zero key.
	Label string
}

// PlaceOf returns the place of a period: that of its time, or else of its first argument that is a
// date, a month or a datetime.
func PlaceOf(p *state.Period) Place {
	var place Place
	if p.Time != 0 {
		place = placeOfTime(p.Time, p.Unit, p.Zone)
	}
	arguments := query.DecodeKeyArguments(p.Arguments)
	var words []string
	for _, name := range argumentNames(p.Signature, arguments) {
		text := argumentText(arguments[name])
		if place.Day == "" {
			place = placeOfArgument(text)
			if place.Day != "" {
				continue
			}
		}
		words = append(words, name+"="+text)
	}
	place.Label = strings.TrimSpace(place.Label + " " + strings.Join(words, " "))
	return place
}

// LastDay returns the last local date that the period covers, or "".
func (p Place) LastDay() string {
	first, err := time.Parse(time.DateOnly, p.Day)
	switch {
	case err == nil && p.Unit == state.UnitWeek:
		return first.AddDate(0, 0, 6).Format(time.DateOnly)
	case err == nil && p.Unit == state.UnitMonth:
		return first.AddDate(0, 1, -1).Format(time.DateOnly)
	}
	return p.Day
}

// argumentNames returns the names of arguments in the order of the parameters.
func argumentNames(signature state.Signature, arguments map[string]json.RawMessage) []string {
	names := slices.Sorted(maps.Keys(arguments))
	if len(names) > 1 {
		order := signature.Names()
		slices.SortStableFunc(names, func(a, b string) int {
			return cmp.Compare(slices.Index(order, a), slices.Index(order, b))
		})
	}
	return names
}

// argumentText returns a string without quotes, the hash of a large value after "#", and other values as JSON.
func argumentText(value json.RawMessage) string {
	if hash, isHashed := strings.CutPrefix(string(value), `{"#":"`); isHashed {
		return "#" + strings.TrimSuffix(hash, `"}`)
	}
	var text string
	if json.Unmarshal(value, &text) == nil && text != "" && !strings.ContainsFunc(text, isControl) {
		return text
	}
	return string(value)
}

func isControl(r rune) bool { return r < ' ' || (r >= 0x7f && r < 0xa0) }

func placeOfTime(ms int64, unit, zone string) Place {
	t := time.UnixMilli(ms).UTC()
	day := t.Format(time.DateOnly)
	switch unit {
	case state.UnitDay:
		return Place{Day: day, Unit: unit, Label: day}
	case state.UnitWeek:
		return Place{Day: day, Unit: unit, Label: "week of " + day}
	case state.UnitMonth:
		return Place{Day: day, Unit: unit, Label: t.Format(monthLayout)}
	}
	if location, err := timezones.Load(zone); err == nil {
		t = t.In(location)
	}
	place := placeOfInstant(t)
	place.Unit = unit
	if placeOfInstant(t.Add(-time.Hour)).Label == place.Label { // the clocks have gone back
		place.Label += t.Format(" MST")
	}
	return place
}

func placeOfInstant(t time.Time) Place {
	day := t.Format(time.DateOnly)
	clock := strings.TrimSuffix(t.Format("15:04:05"), ":00")
	return Place{Day: day, Clock: clock, Label: day + " " + clock}
}

const monthLayout = "2006-01"

// datetimePattern matches an ISO datetime, whose offset does not matter for its local date.
var datetimePattern = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d)?[\d.]*(Z|[+-][\d:]+)?$`)

func placeOfArgument(text string) Place {
	if _, err := time.Parse(time.DateOnly, text); err == nil {
		return Place{Day: text, Unit: state.UnitDay, Label: text}
	}
	if _, err := time.Parse(monthLayout, text); err == nil {
		return Place{Day: text + "-01", Unit: state.UnitMonth, Label: text}
	}
	if m := datetimePattern.FindStringSubmatch(text); m != nil {
		if t, err := time.Parse("2006-01-02 15:04:05", m[1]+" "+m[2]+cmp.Or(m[3], ":00")); err == nil {
			return placeOfInstant(t)
		}
	}
	return Place{}
}
