package ics

import (
	"strings"
	"testing"
	"time"
)

func read(text string) (Result, error) {
	return Read([]byte(text), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2028, 12, 31, 0, 0, 0, 0, time.UTC))
}

// calendarFile returns a calendar file with the given events. Events are separated by |, and the
// lines of an event by spaces.
func calendarFile(events string) string {
	events = strings.ReplaceAll(events, "|", " END:VEVENT BEGIN:VEVENT ")
	return strings.ReplaceAll("BEGIN:VCALENDAR VERSION:2.0 X-WR-CALNAME:a BEGIN:VEVENT "+events+" END:VEVENT END:VCALENDAR ", " ", "\r\n")
}

func TestRead(t *testing.T) {
	t.Parallel()
	const weekly = "UID:a DTSTART:20270301 RRULE:FREQ=WEEKLY;UNTIL=20270316"
	daily := func(zone string) string {
		return "UID:a DTSTART;TZID=" + zone + ":20270105T000000 DURATION:P1D RRULE:FREQ=DAILY;"
	}
	for events, want := range map[string]string{
		"DTSTART;VALUE=DATE:20270514":                                                                                          "2027-05-14",
		"DTSTART;VALUE=DATE:20270514 DTEND;VALUE=DATE:20270514":                                                                "2027-05-14",
		"DTSTART;VALUE=DATE:20261230 DTEND;VALUE=DATE:20270103":                                                                "2027-01-01 2027-01-02",
		"DTSTART;VALUE=DATE:20270514 DURATION:P2D":                                                                             "2027-05-14 2027-05-15",
		"DTSTART;TZID=Somewhere:20270514T000000 DTEND;TZID=Somewhere:20270515T000000":                                          "2027-05-14",
		"DTSTART:20270514T000000 DTEND:20270515T235900":                                                                        "2027-05-14 2027-05-15",
		"DTSTART:20270514T090000Z DTEND:20270514T100000Z":                                                                      "timed",
		"DTSTART:20270111T230000Z DTEND:20270112T230000Z X-MICROSOFT-CDO-ALLDAYEVENT:TRUE":                                     "2027-01-12",
		"DTSTART:20270111T080000Z DTEND:20270113T080000Z X-MICROSOFT-CDO-ALLDAYEVENT:TRUE":                                     "2027-01-11 2027-01-12",
		"DTSTART:20270514T000000 DTEND:20270514T100000":                                                                        "timed",
		"DTSTART;VALUE=DATE:20270514 STATUS:CANCELLED":                                                                         "",
		"DTSTART;VALUE=DATE:16041224 RRULE:FREQ=YEARLY":                                                                        "2027-12-24 2028-12-24 truncated",
		"DTSTART;VALUE=DATE:20201126 DTEND;VALUE=DATE:20201128 RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH;COUNT=8":                 "2027-11-25 2027-11-26",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY;UNTIL=20280531T220000Z":                                                 "2027-06-01 2028-06-01",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY;UNTIL=20280531":                                                         "2027-06-01",
		"DTSTART;VALUE=DATE:20200601 RRULE:FREQ=YEARLY EXDATE;VALUE=DATE:20260601,20270601 RDATE;VALUE=DATE:20270707":          "2027-07-07 2028-06-01 truncated",
		"UID:a DTSTART;VALUE=DATE:20270601 RRULE:FREQ=YEARLY;COUNT=2|UID:a RECURRENCE-ID;VALUE=DATE:20280601 DTSTART:20280602": "2027-06-01 2028-06-02",

		// Empty rules, and names in any case.
		"DTSTART;VALUE=DATE:20270505 RRULE: EXDATE: RDATE:":                           "2027-05-05",
		"dtstart;value=date:20270505 rrule:freq=yearly;count=2":                       "2027-05-05 2028-05-05",
		"DTSTART:20270301 RRULE:FREQ=DAILY;COUNT=4 EXRULE:FREQ=WEEKLY;BYDAY=TU,WE":    "2027-03-01 2027-03-04",
		"DTSTART:20270301T000000 DURATION:P1D RDATE;VALUE=PERIOD:20270401T000000/P2D": "2027-03-01 2027-04-01 2027-04-02",
		// Past events are ignored.
		"DTSTART:20150101 DTEND:20180101|DTSTART:20150102 DTEND:20140101|DTSTART:20270505": "2027-05-05",
		// Revisions, and events that share only their UID.
		"UID:a SEQUENCE:0 DTSTART:20270302|UID:a SEQUENCE:1 DTSTART:20270309":                        "2027-03-09",
		"UID:a SEQUENCE:10 DTSTART:20270302 STATUS:CANCELLED|UID:a SEQUENCE:9 DTSTART:20270309":      "",
		"UID:a DTSTART:20270302|UID:a DTSTART:20270309|SEQUENCE:1 DTSTART:20270310|DTSTART:20270311": "2027-03-02 2027-03-09 2027-03-10 2027-03-11",
		// Changed occurrences.
		weekly + "|UID:a RECURRENCE-ID:20270308 DTSTART:20270309 RRULE:FREQ=WEEKLY":                                                   "2027-03-01 2027-03-09 2027-03-15",
		weekly + "|UID:a SEQUENCE:2 RECURRENCE-ID:20270308 DTSTART:20270310|UID:a SEQUENCE:1 RECURRENCE-ID:20270308 DTSTART:20270309": "2027-03-01 2027-03-10 2027-03-15",
		weekly + "|UID:a RECURRENCE-ID:20270308 STATUS:CANCELLED":                                                                     "2027-03-01 2027-03-15",
		weekly + "|UID:a RECURRENCE-ID;RANGE=THISANDFUTURE:20270308 DTSTART:20270309 DURATION:P2D":                                    "2027-03-01 2027-03-09 2027-03-10 2027-03-16 2027-03-17",
		weekly + "|UID:a RECURRENCE-ID;RANGE=THISANDFUTURE:20270308 STATUS:CANCELLED":                                                 "2027-03-01",
		"UID:a DTSTART:20270102 RRULE:FREQ=YEARLY|UID:a RECURRENCE-ID;RANGE=THISANDFUTURE:20280102 DTSTART:20271230":                  "2027-01-02 2027-12-30 2028-12-30 truncated",
		weekly + " SEQUENCE:1 EXDATE:20270308|UID:a RECURRENCE-ID:20270308 DTSTART:20270309":                                          "2027-03-01 2027-03-15",
		weekly + " SEQUENCE:1|UID:a RECURRENCE-ID:20270322 DTSTART:20270323 RRULE:FREQ=WEEKLY":                                        "2027-03-01 2027-03-08 2027-03-15",
		weekly + " SEQUENCE:1|UID:a RECURRENCE-ID:20270308 DTSTART:20270309":                                                          "2027-03-01 2027-03-09 2027-03-15",
		"DTSTART:20270301 RRULE:FREQ=WEEKLY;UNTIL=20270228":                                                                           "",
		// Times in UTC that end or change a series of dates.
		"DTSTART:20270105 RRULE:FREQ=YEARLY;UNTIL=20280104T110000Z": "2027-01-05 2028-01-05",
		"DTSTART:20270105 RRULE:FREQ=DAILY;UNTIL=20270106T100000Z":  "2027-01-05 2027-01-06",
		"DTSTART:20270105 RRULE:FREQ=DAILY;UNTIL=20270106T235959Z":  "2027-01-05 2027-01-06",
		"DTSTART:20270105 RRULE:FREQ=DAILY;UNTIL=20270107T045959Z":  "2027-01-05 2027-01-06",
		"DTSTART:20270105 RRULE:FREQ=DAILY;UNTIL=20270106T182959Z":  "2027-01-05 2027-01-06",
		// The same for series from midnight to midnight in a time zone.
		daily("Europe/Berlin") + "COUNT=3 EXDATE:20270105T230000Z":                                 "2027-01-05 2027-01-07",
		daily("Europe/Berlin") + "COUNT=2 EXDATE;TZID=America/New_York:20270105T180000":            "2027-01-05",
		daily("Europe/Berlin") + "COUNT=2|UID:a RECURRENCE-ID:20270105T230000Z DTSTART:20270109":   "2027-01-05 2027-01-09",
		daily("America/New_York") + "UNTIL=20270107T030000Z":                                       "2027-01-05 2027-01-06",
		daily("Pacific/Auckland") + "UNTIL=20270105T110000Z":                                       "2027-01-05 2027-01-06",
		daily("Pacific/Pago_Pago") + "UNTIL=20270106T110000Z":                                      "2027-01-05 2027-01-06",
		"DTSTART;TZID=Europe/Berlin:20270105T000000 DTEND:20270105T230000Z RDATE:20270630T220000Z": "2027-01-05 2027-07-01",
	} {
		result, err := read(calendarFile(events))
		var got []string
		for _, day := range result.Days {
			got = append(got, day.Date)
		}
		if result.Truncated {
			got = append(got, "truncated")
		}
		if len(result.Timed) > 0 {
			got = append(got, "timed")
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v", events, got, err)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	text := strings.Replace(calendarFile("DTSTART:20270514 SUMMARY;LANGUAGE=de:X"), ":X", ":Brücken\r\n tag\\, frei", 1)
	for _, text := range []string{
		text,
		"\ufeff" + text,
		strings.ReplaceAll(text, "\r", ""),
		strings.ReplaceAll(text, "\r\n", "\r"),
		strings.ReplaceAll(text, "ü", "\xc3\r\n \xbc"),
	} {
		if result, err := read(text); err != nil || result.Days[0].Name != "Brückentag, frei" {
			t.Errorf("%q: %+v, %v", text, result, err)
		}
	}
}

func TestReadErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"BEGIN:VCALENDAR\nX-WR-CALNAME:Br\xfccke\n": "line 2 is not UTF-8",
		"PK\x03\x04\x14\x00":                        "extract it",

		"Date,Name\n": "not an iCalendar file", calendarFile("DTSTART:20270514")[:60]: "it may be truncated", calendarFile("SUMMARY:Trip"): `"Trip" has no valid start`,
		calendarFile("DTSTART:20270514 DTEND:20310101"): "within two years", calendarFile("DTSTART:20270514 DTEND:20270513"): "no valid end",
		calendarFile("DTSTART:20270514 EXDATE:soon"): "invalid excluded date", calendarFile("DTSTART:20270514") + "BEGIN:VCALENDAR": "it may be truncated",
		calendarFile("DTSTART:20270514 DTEND:2027"): "no valid end", calendarFile("DTSTART:20270514 RRULE:FREQ=SECONDLY"): "has an unsupported recurrence rule",
		calendarFile("DTSTART:20270514 RRULE:FREQ=MONTHLY;BYDAY=20MO"):   "has an unsupported recurrence rule",
		calendarFile("DTSTART:20270514 RRULE:FREQ=YEARLY;BYEASTER=-107"): "has an unsupported recurrence rule",
	} {
		if _, err := read(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestMultipleCalendarsInOneFile(t *testing.T) {
	t.Parallel()
	result, err := read(calendarFile("DTSTART:20270514") + "\r\n\ufeff" + strings.ToLower(calendarFile("DTSTART:20270515")))
	if err != nil || len(result.Days) != 2 {
		t.Errorf("%+v, %v", result, err)
	}
}

// Outlook uses its own time zone names, with definitions that start in 1601.
func TestCustomTimeZones(t *testing.T) {
	t.Parallel()
	zone := strings.ReplaceAll("BEGIN:VTIMEZONE TZID:Eastern "+
		"BEGIN:STANDARD DTSTART:16011104T020000 RRULE:FREQ=YEARLY;BYDAY=1SU;BYMONTH=11 TZOFFSETFROM:-0400 TZOFFSETTO:-0500 END:STANDARD "+
		"BEGIN:DAYLIGHT DTSTART:16010311T020000 RRULE:FREQ=YEARLY;BYDAY=2SU;BYMONTH=3 TZOFFSETFROM:-0500 TZOFFSETTO:-0400 END:DAYLIGHT END:VTIMEZONE BEGIN:VEVENT", " ", "\r\n")
	for month, want := range map[string]int{"01": 1, "07": 2} { // 04:00 UTC is midnight only in summer
		events := calendarFile(`DTSTART;TZID="Eastern":2027` + month + "05T000000 DURATION:P1D RRULE:FREQ=DAILY;UNTIL=2027" + month + "06T040000Z")
		if result, err := read(strings.Replace(events, "BEGIN:VEVENT", zone, 1)); err != nil || len(result.Days) != want {
			t.Errorf("month %s: %+v, %v", month, result, err)
		}
	}
}

func TestKinds(t *testing.T) {
	t.Parallel()
	for property, want := range map[string]Kind{
		"DESCRIPTION:Public holiday":                                   General,
		"DESCRIPTION:National holiday -  An observance of the harvest": General,
		"DESCRIPTION:Closed in observance of Labor Day":                General,
		"DESCRIPTION:Observance of Labor Day":                          General,
		`DESCRIPTION:Observance\nTo hide observances`:                  Observance,
		"DESCRIPTION:Local observance - A parade":                      Observance,
		`DESCRIPTION:Merkedag\nGå til Google Kalender > Helligdager`:   Observance,
		"CATEGORIES:Holidays,Observances":                              Observance,
		"DESCRIPTION:Common local holiday -  In three states":          Regional,
		`DESCRIPTION:Public holiday in Bavaria\, Saxony`:               Regional,
		"SUMMARY:Epiphany (regional holiday)":                          Regional,
	} {
		if result, err := read(strings.Replace(calendarFile("DTSTART:20270514 X"), "\nX\r", "\n"+property+"\r", 1)); err != nil || result.Days[0].Kind != want {
			t.Errorf("%s: %+v, %v", property, result, err)
		}
	}
	result, err := read(calendarFile("DTSTART:20270514 SUMMARY:a CATEGORIES:Observance|DTSTART:20270514 SUMMARY:b"))
	if err != nil || result.Days[0] != (Day{"2027-05-14", "b", General}) {
		t.Errorf("an observance hides a holiday: %+v, %v", result, err)
	}
}

func TestLastDate(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]string{
		"DTSTART:20270514 DURATION:P2D|DTSTART:20270101":      "2027-05-15",
		"DTSTART:20271224 RRULE:FREQ=YEARLY":                  "",
		"DTSTART:20271224 RRULE:FREQ=YEARLY|DTSTART:20270326": "2027-03-26",
		"DTSTART:20201224 RRULE:FREQ=YEARLY;COUNT=8":          "2027-12-24",
	} {
		if result, err := read(calendarFile(events)); err != nil || result.Last != want {
			t.Errorf("%s: %+v, %v", events, result, err)
		}
	}
}
