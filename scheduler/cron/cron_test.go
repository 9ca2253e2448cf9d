package cron

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func parse(t *testing.T, expression, zone string) *Timetable {
	t.Helper()
	table, err := Parse(expression, 0, zone)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestNext(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ expression, zone, after, want string }{
		{"0 2 * * *", "", "2026-01-01T02:00Z", "2026-01-02T02:00Z 2026-01-03T02:00Z"},
		{"@daily", "Asia/Kolkata", "2026-01-01T00:00Z", "2026-01-01T18:30Z 2026-01-02T18:30Z"},
		{"0 9 * jan mon-fri", "", "2026-01-02T09:00Z", "2026-01-05T09:00Z"},
		{"0 9 * * FRI-SUN", "", "2026-01-02T09:00Z", "2026-01-03T09:00Z 2026-01-04T09:00Z 2026-01-09T09:00Z"},
		{"0 9 * * 1,6-7", "", "2026-01-02T09:00Z", "2026-01-03T09:00Z 2026-01-04T09:00Z 2026-01-05T09:00Z"},
		{"0 0 L * *", "", "2026-02-01T00:00Z", "2026-02-28T00:00Z 2026-03-31T00:00Z"},
		{"0 0 * * 5L", "", "2026-01-01T00:00Z", "2026-01-30T00:00Z"},
		{"0 0 * * mon#2", "", "2026-01-01T00:00Z", "2026-01-12T00:00Z"},
		// Traditional cron syntax: leading zeros, Sunday as 7 or at the end of a range, large
		// steps.
		{"00 08 * * 01-05", "", "2026-01-02T08:00Z", "2026-01-05T08:00Z"},
		{"0 9 * * 5-7/2", "", "2026-01-01T00:00Z", "2026-01-02T09:00Z 2026-01-04T09:00Z 2026-01-09T09:00Z"},
		{"*/60 9 * * */7", "", "2026-01-01T00:00Z", "2026-01-04T09:00Z 2026-01-11T09:00Z"},
		{"0 0 1 * 0-0", "", "2026-01-02T00:00Z", "2026-01-04T00:00Z 2026-01-11T00:00Z"},
		// Syntax from other schedulers.
		{"9/25 ? ? january sunday-1", "", "2026-01-01T00:00Z", "2026-01-04T00:09Z 2026-01-04T00:34Z 2026-01-04T00:59Z 2026-01-04T01:09Z"},
		{"0 0 31W,LW 1,8 *", "", "2026-01-01T00:00Z", "2026-01-30T00:00Z 2026-08-31T00:00Z"},
		// Either day field may match, but both must if one starts with `*`.
		{"0 0 13 * fri", "", "2026-01-10T00:00Z", "2026-01-13T00:00Z 2026-01-16T00:00Z"},
		{"0 0 */2 * fri", "", "2026-01-01T00:00Z", "2026-01-09T00:00Z 2026-01-23T00:00Z"},
		// A local time that does not exist fires at the next valid time, and a local time that
		// occurs twice fires once.
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T12:00Z", "2026-03-29T01:00Z 2026-03-30T00:30Z"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24T12:00Z", "2026-10-25T00:30Z 2026-10-26T01:30Z"},
		{"0 * * * *", "Europe/Berlin", "2026-10-24T23:30Z", "2026-10-25T00:00Z 2026-10-25T01:00Z 2026-10-25T02:00Z"},
		{"0 * * * *", "Europe/Berlin", "2026-03-28T23:30Z", "2026-03-29T00:00Z 2026-03-29T01:00Z"},
		// On the last day of a leap year, Go's time package reports that the current offset has
		// already ended.
		{"0 6,18 * * *", "Europe/Berlin", "2040-12-30T18:00Z", "2040-12-31T05:00Z 2040-12-31T17:00Z 2041-01-01T05:00Z"},
		{"0 0 29 2 */7", "Europe/Berlin", "2026-01-01T00:00Z", "2032-02-28T23:00Z 2060-02-28T23:00Z"},
		{"30 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00Z", "2026-10-03T15:30Z 2026-10-04T15:30Z"},
	} {
		after, err := time.Parse("2006-01-02T15:04Z", c.after)
		if err != nil {
			t.Fatal(err)
		}
		table, at := parse(t, c.expression, c.zone), after.UnixMilli()
		for _, want := range strings.Fields(c.want) {
			at = table.Next(at)
			if got := time.UnixMilli(at).UTC().Format("2006-01-02T15:04Z"); got != want {
				t.Errorf("%s in %s after %s: %s, want %s", c.expression, c.zone, c.after, got, want)
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		expression string
		every      int64
		zone, want string
	}{
		{"", 0, "", "either"},
		{"@daily", 1000, "", "either"},
		{"* * * *", 0, "", "4 fields"},
		{"0 0 2 * * *", 0, "", "6 fields"},
		{"61 * * * *", 0, "", `an invalid minute: "61"`},
		{"-1 * * * *", 0, "", "numbers from 0 to 59"},
		{"0 0 * 13 *", 0, "", "names from jan to dec"},
		{"0 0 * * 1;", 0, "", `"1;"`},
		{"30~10 * * * *", 0, "", `"30~10"`},
		// cron accepts ranges that wrap, but never runs them.
		{"0 0 * * 5-1", 0, "", `an invalid day of the week: "5-1" ends before it starts, so write 5,6,0,1`},
		{"0 0 1 nov-feb *", 0, "", "write 11,12,1,2"},
		{"0 22-2/2 * * *", 0, "", "write 22,0,2"},
		{"50-10 * * * *", 0, "", "write 50-59,0-10"},
		{"0 0 31-9 * *", 0, "", "write 31,1-9"},
		{"0 0 * * 5#L", 0, "", "day of the week"},
		{"*/0 * * * *", 0, "", "minute"},
		{"0,,1 * * * *", 0, "", "minute"},
		{"0 0 30 2 *", 0, "", "never"},
		{"* 2 31 3 */7", 0, "Europe/Berlin", "never"}, // the hour that is skipped each year
		{"@reboot", 0, "", "not one of @yearly"},
		{"@daily", 0, "Local", "specify it by name"},
		{"@daily", 0, "Berlin", `unknown time zone "Berlin"`},
		{"", 10, "", "second"},
	} {
		if _, err := Parse(c.expression, c.every, c.zone); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q %d %q: %v, want %s", c.expression, c.every, c.zone, err, c.want)
		}
	}
}

func TestEvery(t *testing.T) {
	t.Parallel()
	table, err := Parse("", 15*60*1000, "")
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 1, 1, 10, 15, 0, 0, time.UTC).UnixMilli()
	if got := table.Next(at) - at; got != 15*60*1000 {
		t.Errorf("the next due time is %d ms later", got)
	}
	if got := table.Next(at - 1); got != at {
		t.Errorf("the next time is %d, want %d", got, at)
	}
}

// When new time zone rules move tonight's due time to a later instant, it is still the same due
// time and does not fire again.
func TestFollowing(t *testing.T) {
	t.Parallel()
	old, changed := parse(t, "30 2 * * *", "Europe/Berlin"), parse(t, "30 2 * * *", "Europe/London")
	at := old.Next(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli())
	if next := changed.Following(at, old.Local(at)); next-at != 25*60*60*1000 {
		t.Errorf("the following due time is %v later", time.Duration(next-at)*time.Millisecond)
	}
}

func TestLatest(t *testing.T) {
	t.Parallel()
	from := time.Date(2026, 1, 1, 9, 0, 0, 0, time.UTC)
	table := parse(t, "*/10 9 * * *", "")
	for _, c := range []struct{ until, want string }{
		{"2026-01-01T09:00", "2026-01-01T09:00"}, {"2026-01-01T09:09", "2026-01-01T09:00"}, {"2026-01-01T09:10", "2026-01-01T09:10"},
		{"2026-01-02T08:59", "2026-01-01T09:50"}, {"2027-01-02T12:00", "2027-01-02T09:50"},
	} {
		until, err := time.Parse("2006-01-02T15:04", c.until)
		if err != nil {
			t.Fatal(err)
		}
		if got := time.UnixMilli(table.Latest(from.UnixMilli(), until.UnixMilli())).UTC().Format("2006-01-02T15:04"); got != c.want {
			t.Errorf("until %s: %s, want %s", c.until, got, c.want)
		}
	}
}

// Due times over 20 years match those of another implementation, Python's cronsim. COFLUX_SLOW=1
// checks all time zones.
func TestAgreesWithCronsim(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("testdata/cronsim.golden")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	expressions := strings.Split(lines[0], "\t")[1:]
	begin, end := time.Date(2004, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	for _, line := range lines[1:] {
		row := strings.Split(line, "\t")
		if os.Getenv("COFLUX_SLOW") != "1" && row[0] != "America/Sao_Paulo" {
			continue
		}
		for i, expression := range expressions {
			table, digest := parse(t, expression, row[0]), sha256.New()
			for at := table.Next(begin); at < end; at = table.Next(at) {
				fmt.Fprintf(digest, "%d\n", at/1000)
			}
			if got := fmt.Sprintf("%x", digest.Sum(nil))[:8]; got != row[i+1] {
				t.Errorf("%s in %s: due times differ from cronsim", expression, row[0])
			}
		}
	}
}

// A random value differs between seeds, but is stable for a given seed.
func TestResolveRandom(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, seed := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"} {
		got := ResolveRandom("5~6 0 * nov~ mon", seed)
		if got != ResolveRandom("5~6 0 * nov~ mon", seed) {
			t.Errorf("seed %s yields different times", seed)
		}
		seen[got] = true
	}
	if len(seen) != 4 || !seen["5 0 * 11 mon"] || !seen["6 0 * 12 mon"] {
		t.Errorf("got %v", seen)
	}
	if a, b := parse(t, "~ ~ * * *", ""), parse(t, "~ ~ * * *", ""); a.Next(0) != b.Next(0) {
		t.Error("a random schedule is not stable")
	}
}

// The last transition in this zone's embedded tzdata file repeats an hour in January.
func TestRepeatedHourAtLastListedTransition(t *testing.T) {
	t.Parallel()
	table := parse(t, "15 1 * * *", "America/Metlakatla")
	first := time.Date(2019, 1, 20, 9, 15, 0, 0, time.UTC).UnixMilli()
	if got := table.Format(table.Next(first)); got != "2019-01-21T01:15:00-09:00" {
		t.Errorf("next due time %s", got)
	}
}
