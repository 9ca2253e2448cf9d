package cron

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// bankIsOpen reports whether a bank is open on day. It is closed on weekends, on New Year's Day, at
// Easter and on two other Mondays in 2027.
func bankIsOpen(day time.Time) bool {
	return mondayToFriday(day) && !slices.Contains([]string{"01-01", "03-26", "03-29", "02-15", "05-31"}, day.Format("01-02"))
}

func TestWorkingDays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ schedule, nonWorkingDayPolicy, from, want string }{
		{"0 6 * * *", "", "03-25", "03-25 06:00, 03-30 06:00, 03-31 06:00"},
		{"0 6 * * *", After, "03-25", "03-25 06:00, 03-30 06:00, 03-31 06:00"},
		{"0 6 1 * *", Skip, "04-02", "06-01 06:00, 07-01 06:00, 09-01 06:00"},
		{"0 6 1 * *", Before, "04-02", "04-30 06:00, 06-01 06:00, 07-01 06:00, 07-30 06:00"},
		{"0 6 L * *", After, "05-01", "06-01 06:00, 06-30 06:00, 08-02 06:00"},
		{"0 6,18 * * sun", After, "03-23", "03-30 06:00, 03-30 18:00, 04-05 06:00"},
		{"0 6 LW * *", "", "05-01", "05-28 06:00, 06-30 06:00"},
		{"0 6 15W * *", "", "02-01", "02-16 06:00, 03-15 06:00"},
		{"last working day", "", "05-01", "05-28 00:00, 06-30 00:00, 07-30 00:00"},
		{"Last business day of the month at 6 pm", "", "05-01", "05-28 18:00"},
		{"second to last workday, 17:30", "", "03-01", "03-30 17:30, 04-29 17:30"},
		{"first working day after the 15th at 9:00", "", "01-01", "01-18 09:00, 02-16 09:00, 03-16 09:00"},
		{"first working day on or after the 15th", "", "02-01", "02-16 00:00, 03-15 00:00"},
		{"first working day after 30", "", "02-02", "03-01 00:00, 03-31 00:00, 05-03 00:00"},
		{"last working day before the 1st", "", "05-01", "05-28 00:00, 06-30 00:00"},
		{"3rd working day before the 30th", "", "03-01", "03-23 00:00"},
		{"the 3rd working day of each quarter at 12am", "", "01-01", "01-06 00:00, 04-05 00:00"},
		{"first working day of the week", "", "03-23", "03-30 00:00, 04-05 00:00"},
		{"last working day of the year", "", "01-01", "12-31 00:00"},
		{"every working day at 6", "", "03-25", "03-25 06:00, 03-30 06:00"},
		{"", "", "03-25", "03-25 01:00, 03-25 13:00, 03-30 02:00"}, // every 12 hours, across a DST transition
	} {
		every := int64(0)
		if c.schedule == "" {
			every = 12 * 3600_000
		}
		table, err := Parse(c.schedule, every, "Europe/Berlin")
		if err == nil {
			err = table.SetCalendar(bankIsOpen, c.nonWorkingDayPolicy)
		}
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		from, _ := time.ParseInLocation(time.DateOnly, "2027-"+c.from, table.loc)
		var got []string
		for at := table.Next(from.UnixMilli()); len(got) <= strings.Count(c.want, ","); at = table.Next(at) {
			got = append(got, time.UnixMilli(at).In(table.loc).Format("01-02 15:04"))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestIntervalResumesAtMidnight(t *testing.T) {
	t.Parallel()
	table, _ := Parse("", 1000, "Asia/Kathmandu")
	_ = table.SetCalendar(bankIsOpen, "")
	if got := table.Format(table.Next(time.Date(2027, 3, 26, 0, 0, 0, 0, time.UTC).UnixMilli())); got != "2027-03-30T00:00:00+05:45" {
		t.Error(got)
	}
	_ = table.SetCalendar(func(time.Time) bool { return false }, "")
	if at := table.Next(1_800_000_000_000); at != 0 {
		t.Errorf("without working days: %d", at)
	}
	if table.SetCalendar(bankIsOpen, After) == nil || table.SetCalendar(bankIsOpen, "later") == nil {
		t.Error("SetCalendar accepted a non-working-day policy for an interval schedule")
	}
}

func TestInvalidPhrases(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"some working day", "0th working day", "last working day at 25:00", "last working day after the 15th", "first working day after the 32nd",
		"working day after the 3rd", "first working day after the 3rd of the week", "last working day at 13pm"} {
		if _, err := Parse(text, 0, ""); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
