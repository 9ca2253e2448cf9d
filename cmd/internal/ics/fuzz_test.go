package ics

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// FuzzRead reads arbitrary files.
func FuzzRead(f *testing.F) {
	for _, events := range []string{
		"SUMMARY:Gr\xfc\r\n\tn DTSTART;VALUE=DATE:20261230 DTEND;VALUE=DATE:20270103 CATEGORIES:Observance",
		"DTSTART:20271231T230000Z DURATION:P1W2DT24H X-MICROSOFT-CDO-ALLDAYEVENT:TRUE|DTSTART:20270514T090000",
		"DTSTART:20260601 RRULE:FREQ=YEARLY EXDATE:20270601 RDATE;VALUE=PERIOD:20280401T000000/P2D EXRULE:FREQ=MONTHLY;BYDAY=1TU",
		"UID:a DTSTART:20271201 RRULE:FREQ=WEEKLY;COUNT=9|UID:a SEQUENCE:1 RECURRENCE-ID;RANGE=THISANDFUTURE:20271215 DTSTART:20271217",
		"DTSTART;TZID=Own:20280105T000000 DTEND;TZID=Europe/Berlin:20280106T000000 END:VEVENT BEGIN:VTIMEZONE TZID:Own BEGIN:STANDARD " +
			"DTSTART:20201025T030000 RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10 TZOFFSETFROM:+0200 TZOFFSETTO:+0100 END:STANDARD END:VTIMEZONE " +
			"BEGIN:VEVENT STATUS:CANCELLED",
	} {
		f.Add(calendarFile(events))
	}
	f.Fuzz(func(t *testing.T, text string) { checkDays(t, text, 2027) })
}

// FuzzRecurrence reads well-formed rules with arbitrary numbers, which FuzzRead rarely generates.
func FuzzRecurrence(f *testing.F) {
	frequencies := []string{"YEARLY", "MONTHLY", "WEEKLY", "DAILY"}
	parts := []string{"INTERVAL=%d", "COUNT=%d", "BYMONTH=%d", "BYMONTHDAY=%d", "BYYEARDAY=%d", "BYWEEKNO=%d", "BYSETPOS=%d", "BYDAY=%dMO", "BYEASTER=%d"}
	for i := range byte(len(parts)) {
		f.Add(i, i, 2, i+1, 3)
		f.Add(i, byte(0), math.MaxInt, i, 1)
	}
	f.Fuzz(func(t *testing.T, frequency, part1 byte, n1 int, part2 byte, n2 int) {
		rule := strings.Join([]string{
			"FREQ=" + frequencies[int(frequency)%len(frequencies)],
			fmt.Sprintf(parts[int(part1)%len(parts)], n1),
			fmt.Sprintf(parts[int(part2)%len(parts)], n2),
		}, ";")
		t.Log(rule)
		// A rule that never matches is searched until the year 9999, so a late start is much faster.
		checkDays(t, calendarFile("DTSTART:99900301 RRULE:"+rule), 9990)
	})
}

// checkDays reads a year and the next. It checks that the days are sorted, unique and within that
// range, and that a later start of the range only removes days.
func checkDays(t *testing.T, text string, year int) {
	from := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
	middle, until := from.AddDate(1, 0, 0), from.AddDate(2, 0, -1)
	result, err := Read([]byte(text), from, until)
	if err != nil {
		return
	}
	previous, hasLast := "", result.Last == ""
	for _, day := range result.Days {
		if date, err := time.Parse(time.DateOnly, day.Date); err != nil || day.Date <= previous || date.Before(from) || date.After(until) {
			t.Fatalf("unexpected date %s after %q", day.Date, previous)
		}
		previous, hasLast = day.Date, hasLast || day.Date == result.Last
	}
	if !hasLast {
		t.Errorf("the last date, %s, is not among %v", result.Last, result.Days)
	}
	want := slices.DeleteFunc(result.Days, func(day Day) bool { return day.Date < middle.Format(time.DateOnly) })
	later, err := Read([]byte(text), middle, until)
	if err != nil || !slices.Equal(later.Days, want) {
		t.Errorf("the second year alone has %v, %v, want %v", later.Days, err, want)
	}
}
