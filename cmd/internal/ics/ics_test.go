package ics

import (
	"strings"
	"testing"
	"time"
)

func read(text string) (Found, error) {
	return Read([]byte(text), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2028, 12, 31, 0, 0, 0, 0, time.UTC))
}

// file has events, which are separated by |, and their lines by spaces.
func file(events string) string {
	events = strings.ReplaceAll(events, "|", " END:VEVENT BEGIN:VEVENT ")
	return strings.ReplaceAll("BEGIN:VCALENDAR VERSION:2.0 X-WR-CALNAME:a BEGIN:VEVENT "+events+" END:VEVENT END:VCALENDAR ", " ", "\r\n")
}

func TestRead(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]string{
		"DTSTART;VALUE=DATE:20270514":                                                                                          "2027-05-14",
		"DTSTART;VALUE=DATE:20270514 DTEND;VALUE=DATE:20270514":                                                                "2027-05-14",
		"DTSTART;VALUE=DATE:20261230 DTEND;VALUE=DATE:20270103":                                                                "2027-01-01 2027-01-02",
		"DTSTART;VALUE=DATE:20270514 DURATION:P2D":                                                                             "2027-05-14 2027-05-15",
		"DTSTART;TZID=Somewhere:20270514T000000 DTEND;TZID=Somewhere:20270515T000000":                                          "2027-05-14",
		"DTSTART:20270514T000000 DTEND:20270515T235900":                                                                        "2027-05-14 2027-05-15",
		"DTSTART:20270514T090000Z DTEND:20270514T100000Z":                                                                      "timed",
		"DTSTART:20270514T000000 DTEND:20270514T100000":                                                                        "timed",
		"DTSTART;VALUE=DATE:20270514 STATUS:CANCELLED":                                                                         "",
		"DTSTART;VALUE=DATE:16041224 RRULE:FREQ=YEARLY":                                                                        "2027-12-24 2028-12-24 cut",
		"DTSTART;VALUE=DATE:20201126 DTEND;VALUE=DATE:20201128 RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH;COUNT=8":                 "2027-11-25 2027-11-26",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY;UNTIL=20280531T220000Z":                                                 "2027-06-01 2028-06-01",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY;UNTIL=20280531":                                                         "2027-06-01",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY EXDATE;VALUE=DATE:20260601,20270601 RDATE;VALUE=DATE:20270707":          "2027-07-07 2028-06-01 cut",
		"UID:a DTSTART;VALUE=DATE:20270601 RRULE:FREQ=YEARLY;COUNT=2|UID:a RECURRENCE-ID;VALUE=DATE:20280601 DTSTART:20280602": "2027-06-01 2028-06-02",
	} {
		found, err := read(file(events))
		var got []string
		for _, day := range found.Days {
			got = append(got, day.Date)
		}
		if found.Cut {
			got = append(got, "cut")
		}
		if len(found.Timed) > 0 {
			got = append(got, "timed")
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v", events, got, err)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	text := strings.Replace(file("DTSTART:20270514 SUMMARY;LANGUAGE=de:X"), ":X", ":Brücken\r\n tag\\, frei", 1)
	for _, text := range []string{text, "\ufeff" + text, strings.ReplaceAll(text, "\r", ""), strings.ReplaceAll(text, "ü", "\xfc")} {
		if found, err := read(text); err != nil || found.Days[0].Name != "Brückentag, frei" {
			t.Errorf("%q: %+v, %v", text, found, err)
		}
	}
}

func TestWhatIsRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"Date,Name\n": "no iCalendar file", file("DTSTART:20270514")[:60]: "a part may be missing", file("SUMMARY:Trip"): `"Trip" has no valid start`,
		file("DTSTART:20270514 DTEND:2027"): "no valid end", file("DTSTART:20270514 RRULE:FREQ=SECONDLY"): "not understood",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
