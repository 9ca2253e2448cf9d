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

	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// shown is what a clock and a calendar show at one minute.
type shown struct{ minute, hour, day, month, weekday, last int8 }

// allowed is an entry of a field as a person would explain it.
type allowed struct {
	text string
	in   func(shown) bool
}

// clock is what the clocks of a time zone show in each minute of five years, one after the other.
type clock struct {
	begin    int64 // minutes since 1970
	shows    []shown
	repeated []bool          // has shown it before
	skipped  map[int][]shown // what it would have shown in the minutes before this one, had it not been put forward
	changes  []int
}

func newClock(t *testing.T, zone string, year int) *clock {
	t.Helper()
	loc, err := timezones.Load(zone)
	if err != nil {
		t.Fatal(err)
	}
	first, end := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).Unix(), time.Date(year+5, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	c := &clock{begin: first / 60, skipped: map[int][]shown{}}
	calendar := map[int64]shown{}
	show := func(local int64) shown {
		s, known := calendar[local/86400]
		if !known {
			day := time.Unix(local, 0).UTC()
			last := time.Date(day.Year(), day.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
			s = shown{day: int8(day.Day()), month: int8(day.Month()), weekday: int8(day.Weekday()), last: int8(last)}
			calendar[local/86400] = s
		}
		s.hour, s.minute = int8(local%86400/3600), int8(local%3600/60)
		return s
	}
	_, before := time.Unix(first, 0).In(loc).Zone()
	latest := int64(0)
	for at := first; at < end; at += 60 {
		_, offset := time.Unix(at, 0).In(loc).Zone()
		if offset != before {
			c.changes = append(c.changes, len(c.shows))
		}
		for ; before < offset; before += 60 {
			c.skipped[len(c.shows)] = append(c.skipped[len(c.shows)], show(at+int64(before)))
		}
		local := at + int64(offset)
		c.shows, c.repeated = append(c.shows, show(local)), append(c.repeated, local <= latest)
		latest, before = max(latest, local), offset
	}
	return c
}

// due are the minutes at which a schedule starts something.
func (c *clock) due(fits func(shown) bool, fixed bool) (due []int64) {
	for i, now := range c.shows {
		if fits(now) && !(fixed && c.repeated[i]) || fixed && slices.ContainsFunc(c.skipped[i], fits) {
			due = append(due, c.begin+int64(i))
		}
	}
	return due
}

// parts of a time, in the order of the fields.
var parts = []func(shown) int{
	func(s shown) int { return int(s.minute) }, func(s shown) int { return int(s.hour) }, func(s shown) int { return int(s.day) },
	func(s shown) int { return int(s.month) }, func(s shown) int { return int(s.weekday) },
}

// write gives one of the ways to write a number of a field.
func write(r *rand.Rand, field, n int) string {
	if names := fields[field].names; n-fields[field].min < len(names) && r.IntN(3) == 0 {
		name := names[n-fields[field].min]
		return []string{name, name[:3], strings.ToUpper(name[:3])}[r.IntN(3)]
	}
	return fmt.Sprintf([]string{"%d", "%d", "%02d"}[r.IntN(3)], n)
}

// entry makes an entry of a field.
func entry(r *rand.Rand, field int) allowed {
	f, part := fields[field], parts[field]
	from := f.min + r.IntN(f.max-f.min+1)
	if field == 1 && r.IntN(2) == 0 {
		from = r.IntN(4) // clocks change at night
	}
	to, step := from+r.IntN(f.max-from+1), 1+r.IntN(12)
	every := func(from, to, step int) func(shown) bool {
		return func(s shown) bool {
			n := part(s)
			return from <= n && n <= to && (n-from)%step == 0 || field == 4 && n == 0 && to == 7 && (7-from)%step == 0
		}
	}
	a := write(r, field, from)
	switch kind := r.IntN(10); {
	case kind < 2:
		return allowed{fmt.Sprintf("*/%d", step), every(f.min, f.max, step)}
	case kind < 4:
		return allowed{a + "-" + write(r, field, to), every(from, to, 1)}
	case kind < 5 && r.IntN(2) == 0 && from <= f.last:
		return allowed{fmt.Sprintf("%s/%d", a, step), every(from, f.last, step)}
	case kind < 5:
		return allowed{fmt.Sprintf("%s-%s/%d", a, write(r, field, to), step), every(from, to, step)}
	case kind < 7 && field == 2:
		return dayOfMonth(r, a, from)
	case kind < 7 && field == 4:
		return dayOfWeek(r, a, from%7)
	}
	return allowed{a, every(from, from, 1)}
}

func dayOfMonth(r *rand.Rand, text string, n int) allowed {
	nearest := func(s shown, n int) bool { // whether this is the working day that is nearest to the nth
		if n > int(s.last) || s.weekday == 0 || s.weekday == 6 {
			return false
		}
		away := func(day int) int { return max(day-n, n-day) }
		for day := 1; day <= int(s.last); day++ {
			if weekday := (int(s.weekday) + day - int(s.day) + 35) % 7; weekday != 0 && weekday != 6 && away(day) < away(int(s.day)) {
				return false
			}
		}
		return true
	}
	return []allowed{
		{"L", func(s shown) bool { return s.day == s.last }},
		{"LW", func(s shown) bool { return nearest(s, int(s.last)) }},
		{text + "W", func(s shown) bool { return nearest(s, n) }},
	}[r.IntN(3)]
}

func dayOfWeek(r *rand.Rand, text string, n int) allowed {
	if r.IntN(2) == 0 {
		return allowed{text + "L", func(s shown) bool { return int(s.weekday) == n && s.day+7 > s.last }}
	}
	nth := 1 + r.IntN(5)
	return allowed{fmt.Sprintf("%s#%d", text, nth), func(s shown) bool { return int(s.weekday) == n && (int(s.day)+6)/7 == nth }}
}

// expressionOf makes an expression, and says which times it allows.
func expressionOf(r *rand.Rand) (text string, fits func(shown) bool) {
	local := r.IntN(2) == 0 // neither minute nor hour begins with `*`, so that a change of the clock matters
	var texts [5]string
	var lists [5][]allowed
	for i := range fields {
		texts[i], lists[i] = "*", []allowed{{"*", func(shown) bool { return true }}}
		if some := r.IntN(3); local && (i < 2 || some == 0) || !local && some > 0 {
			lists[i] = []allowed{entry(r, i)}
			for local && i < 2 && lists[i][0].text[0] == '*' {
				lists[i][0] = entry(r, i)
			}
			for r.IntN(3) == 0 {
				lists[i] = append(lists[i], entry(r, i))
			}
			texts[i] = lists[i][0].text
			for _, more := range lists[i][1:] {
				texts[i] += "," + more.text
			}
		}
	}
	both := texts[2][0] == '*' || texts[4][0] == '*'
	return strings.Join(texts[:], " "), func(s shown) bool {
		fits := func(i int) bool { return slices.ContainsFunc(lists[i], func(a allowed) bool { return a.in(s) }) }
		return fits(0) && fits(1) && fits(3) && (fits(2) && fits(4) || !both && (fits(2) || fits(4)))
	}
}

// The due times of random expressions are those that one finds by looking at each minute of five
// years. COFLUX_SLOW=1 tries more of them.
func TestAgreesWithEachMinute(t *testing.T) {
	t.Parallel()
	count := 10
	if os.Getenv("COFLUX_SLOW") == "1" {
		count = 100
	}
	for seed, zone := range []string{"Europe/Berlin", "America/Sao_Paulo", "Australia/Lord_Howe"} {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		c := newClock(t, zone, 2012+r.IntN(3))
		for range count {
			text, fits := expressionOf(r)
			table, err := Parse(text, 0, zone)
			if err != nil {
				if !strings.Contains(err.Error(), "never") || slices.ContainsFunc(c.shows, fits) {
					t.Error(err)
				}
				continue
			}
			due := c.due(fits, text[0] != '*' && strings.Fields(text)[1][0] != '*')
			for range 300 {
				after := c.begin + r.Int64N(int64(len(c.shows)))
				if r.IntN(2) == 0 {
					after = c.begin + int64(c.changes[r.IntN(len(c.changes))]) - 200 + r.Int64N(400)
				}
				next := sort.Search(len(due), func(i int) bool { return due[i] > after })
				if got := table.Next(after*60_000) / 60_000; next < len(due) && got != due[next] || next == len(due) && got < c.begin+int64(len(c.shows)) {
					t.Errorf("%q in %s, seed %d: after %s comes %s", text, zone, seed, table.Text(after*60_000), table.Text(got*60_000))
					break
				}
			}
		}
	}
}
