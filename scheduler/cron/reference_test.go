package cron

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// wallTime is a local date and time, to the minute.
type wallTime struct{ minute, hour, day, month, weekday, lastDay int8 }

// fieldEntry is an entry of a cron field, with a straightforward predicate for its meaning.
type fieldEntry struct {
	text    string
	matches func(wallTime) bool
}

// clock holds the local time of a time zone for each minute of five years, in order.
type clock struct {
	start       int64 // minutes since 1970
	wallTimes   []wallTime
	repeated    []bool             // the local time has occurred before
	skipped     map[int][]wallTime // local times skipped just before this minute, when the clock went forward
	transitions []int
}

func newClock(t *testing.T, zone string, year int) *clock {
	t.Helper()
	loc, err := timezones.Load(zone)
	if err != nil {
		t.Fatal(err)
	}
	first, end := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).Unix(), time.Date(year+5, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	c := &clock{start: first / 60, skipped: map[int][]wallTime{}}
	calendar := map[int64]wallTime{}
	wallTimeAt := func(local int64) wallTime {
		s, cached := calendar[local/86400]
		if !cached {
			day := time.Unix(local, 0).UTC()
			last := time.Date(day.Year(), day.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
			s = wallTime{day: int8(day.Day()), month: int8(day.Month()), weekday: int8(day.Weekday()), lastDay: int8(last)}
			calendar[local/86400] = s
		}
		s.hour, s.minute = int8(local%86400/3600), int8(local%3600/60)
		return s
	}
	_, prevOffset := time.Unix(first, 0).In(loc).Zone()
	latest := int64(0)
	for at := first; at < end; at += 60 {
		_, offset := time.Unix(at, 0).In(loc).Zone()
		if offset != prevOffset {
			c.transitions = append(c.transitions, len(c.wallTimes))
		}
		for ; prevOffset < offset; prevOffset += 60 {
			c.skipped[len(c.wallTimes)] = append(c.skipped[len(c.wallTimes)], wallTimeAt(at+int64(prevOffset)))
		}
		local := at + int64(offset)
		c.wallTimes, c.repeated = append(c.wallTimes, wallTimeAt(local)), append(c.repeated, local <= latest)
		latest, prevOffset = max(latest, local), offset
	}
	return c
}

// due returns the minutes at which a schedule fires.
func (c *clock) due(matches func(wallTime) bool, fixed bool) (due []int64) {
	for i, wall := range c.wallTimes {
		if matches(wall) && !(fixed && c.repeated[i]) || fixed && slices.ContainsFunc(c.skipped[i], matches) {
			due = append(due, c.start+int64(i))
		}
	}
	return due
}

// fieldGetters extract the components of a time, in field order.
var fieldGetters = []func(wallTime) int{
	func(s wallTime) int { return int(s.minute) }, func(s wallTime) int { return int(s.hour) }, func(s wallTime) int { return int(s.day) },
	func(s wallTime) int { return int(s.month) }, func(s wallTime) int { return int(s.weekday) },
}

// formatFieldValue returns a random spelling of the value n of a field.
func formatFieldValue(r *rand.Rand, field, n int) string {
	if names := fields[field].names; n-fields[field].min < len(names) && r.IntN(3) == 0 {
		name := names[n-fields[field].min]
		return []string{name, name[:3], strings.ToUpper(name[:3])}[r.IntN(3)]
	}
	return fmt.Sprintf([]string{"%d", "%d", "%02d"}[r.IntN(3)], n)
}

// randomEntry returns a random entry for a field.
func randomEntry(r *rand.Rand, field int) fieldEntry {
	f, part := fields[field], fieldGetters[field]
	from := f.min + r.IntN(f.max-f.min+1)
	if field == 1 && r.IntN(2) == 0 {
		from = r.IntN(4) // clocks change at night
	}
	to, step := from+r.IntN(f.max-from+1), 1+r.IntN(12)
	stepRange := func(from, to, step int) func(wallTime) bool {
		return func(s wallTime) bool {
			n := part(s)
			return from <= n && n <= to && (n-from)%step == 0 || field == 4 && n == 0 && to == 7 && (7-from)%step == 0
		}
	}
	a := formatFieldValue(r, field, from)
	switch kind := r.IntN(10); {
	case kind < 2:
		return fieldEntry{fmt.Sprintf("*/%d", step), stepRange(f.min, f.max, step)}
	case kind < 4:
		return fieldEntry{a + "-" + formatFieldValue(r, field, to), stepRange(from, to, 1)}
	case kind < 5 && r.IntN(2) == 0 && from <= f.last:
		return fieldEntry{fmt.Sprintf("%s/%d", a, step), stepRange(from, f.last, step)}
	case kind < 5:
		return fieldEntry{fmt.Sprintf("%s-%s/%d", a, formatFieldValue(r, field, to), step), stepRange(from, to, step)}
	case kind < 7 && field == 2:
		return dayOfMonth(r, a, from)
	case kind < 7 && field == 4:
		return dayOfWeek(r, a, from%7)
	}
	return fieldEntry{a, stepRange(from, from, 1)}
}

func dayOfMonth(r *rand.Rand, text string, n int) fieldEntry {
	nearest := func(s wallTime, n int) bool { // reports whether s is the working day nearest to day n
		if n > int(s.lastDay) || s.weekday == 0 || s.weekday == 6 {
			return false
		}
		distance := func(day int) int { return max(day-n, n-day) }
		for day := 1; day <= int(s.lastDay); day++ {
			if weekday := (int(s.weekday) + day - int(s.day) + 35) % 7; weekday != 0 && weekday != 6 && distance(day) < distance(int(s.day)) {
				return false
			}
		}
		return true
	}
	return []fieldEntry{
		{"L", func(s wallTime) bool { return s.day == s.lastDay }},
		{"LW", func(s wallTime) bool { return nearest(s, int(s.lastDay)) }},
		{text + "W", func(s wallTime) bool { return nearest(s, n) }},
	}[r.IntN(3)]
}

func dayOfWeek(r *rand.Rand, text string, n int) fieldEntry {
	if r.IntN(2) == 0 {
		return fieldEntry{text + "L", func(s wallTime) bool { return int(s.weekday) == n && s.day+7 > s.lastDay }}
	}
	nth := 1 + r.IntN(5)
	return fieldEntry{fmt.Sprintf("%s#%d", text, nth), func(s wallTime) bool { return int(s.weekday) == n && (int(s.day)+6)/7 == nth }}
}

// randomExpression returns a random expression and a predicate for the times that it matches.
func randomExpression(r *rand.Rand) (text string, matches func(wallTime) bool) {
	fixedTime := r.IntN(2) == 0 // neither minute nor hour starts with `*`, so DST transitions matter
	var fieldStrings [5]string
	var lists [5][]fieldEntry
	for i := range fields {
		fieldStrings[i], lists[i] = "*", []fieldEntry{{"*", func(wallTime) bool { return true }}}
		if roll := r.IntN(3); fixedTime && (i < 2 || roll == 0) || !fixedTime && roll > 0 {
			lists[i] = []fieldEntry{randomEntry(r, i)}
			for fixedTime && i < 2 && lists[i][0].text[0] == '*' {
				lists[i][0] = randomEntry(r, i)
			}
			for r.IntN(3) == 0 {
				lists[i] = append(lists[i], randomEntry(r, i))
			}
			fieldStrings[i] = lists[i][0].text
			for _, extra := range lists[i][1:] {
				fieldStrings[i] += "," + extra.text
			}
		}
	}
	requireBothDays := fieldStrings[2][0] == '*' || fieldStrings[4][0] == '*'
	return strings.Join(fieldStrings[:], " "), func(s wallTime) bool {
		fieldMatches := func(i int) bool {
			return slices.ContainsFunc(lists[i], func(a fieldEntry) bool { return a.matches(s) })
		}
		return fieldMatches(0) && fieldMatches(1) && fieldMatches(3) && (fieldMatches(2) && fieldMatches(4) || !requireBothDays && (fieldMatches(2) || fieldMatches(4)))
	}
}

// The due times of random expressions match those found by checking each minute of five years.
// COFLUX_SLOW=1 tries more expressions.
func TestAgreesWithBruteForce(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	count := 10
	if os.Getenv("COFLUX_SLOW") == "1" {
		count = 100
	}
	for seed, zone := range []string{"Europe/Berlin", "America/Sao_Paulo", "Australia/Lord_Howe"} {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		c := newClock(t, zone, 2012+r.IntN(3))
		for range count {
			text, matches := randomExpression(r)
			table, err := Parse(text, 0, zone)
			if err != nil {
				if !strings.Contains(err.Error(), "never") || slices.ContainsFunc(c.wallTimes, matches) {
					t.Error(err)
				}
				continue
			}
			due := c.due(matches, text[0] != '*' && strings.Fields(text)[1][0] != '*')
			for range 300 {
				after := c.start + r.Int64N(int64(len(c.wallTimes)))
				if r.IntN(2) == 0 {
					after = c.start + int64(c.transitions[r.IntN(len(c.transitions))]) - 200 + r.Int64N(400)
				}
				next := sort.Search(len(due), func(i int) bool { return due[i] > after })
				if got := table.Next(after*60_000) / 60_000; next < len(due) && got != due[next] || next == len(due) && got < c.start+int64(len(c.wallTimes)) {
					t.Errorf("%q in %s, seed %d: the next due time after %s is %s", text, zone, seed, table.Format(after*60_000), table.Format(got*60_000))
					break
				}
			}
		}
	}
}
