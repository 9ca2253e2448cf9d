package cron

import (
	"testing"
	"time"
)

// Any string is either refused with an explanation, or has increasing due times.
func FuzzParse(f *testing.F) {
	for _, expression := range []string{
		"0 2 * * *", "*/15 0-4 1-8 4,9,11 mon-fri", "0 0 L,15W,LW * 5L,mon#2", "? 0 ? * 7", "0 0 1 nov-feb *", "50-10/7 * * * *", "5/15 22-2 * * 6-0",
		"0 0 30 2 *", "0 0 29 2 */7", "~ 1~5 * * ~", "@weekly", "@reboot", "*/99999999999999999999 * * * *", "0,,1 * * * *", "* 2 31 3 */7", "1#2 -/ # ~w l#",
	} {
		f.Add(expression, int64(1_700_000_000_000), false)
		f.Add(expression, int64(2_240_524_800_000), true)
	}
	f.Fuzz(func(t *testing.T, expression string, after int64, berlin bool) {
		zone := ""
		if berlin {
			zone = "Europe/Berlin"
		}
		table, err := Parse(expression, 0, zone)
		if err != nil {
			return
		}
		after %= time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
		for range 5 {
			next := table.Next(after)
			if next <= after || next%1000 != 0 {
				t.Fatalf("%q: the next due time after %d is %d", expression, after, next)
			}
			if got := table.Latest(next, next); got != next {
				t.Fatalf("%q: the latest due time until %d is %d", expression, next, got)
			}
			after = next
		}
	})
}
