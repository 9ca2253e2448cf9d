package human

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A Direction resolves ambiguous times: 18:30 is either its most recent or its next occurrence.
type Direction int

const (
	Past   Direction = -1
	Future Direction = 1
)

// dayOffsets maps relative day names to their offset from today.
var dayOffsets = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}

var (
	clockPattern     = regexp.MustCompile(`^\d{1,2}:\d\d$`)
	shortDatePattern = regexp.MustCompile(`^\d\d-\d\d \d\d:\d\d$`) // the format of narrow tables
)

// minUnixMillis is the smallest number that is interpreted as Unix milliseconds (a time in 1973). A
// smaller number is missing its unit, and as a timestamp it would match everything.
const minUnixMillis = 100_000_000_000

// dateLayouts lists the accepted layouts of a full date.
var dateLayouts = []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02T15:04:05", time.DateOnly}

// ParseTime parses all time formats that commands accept: 2d, 18:30, yesterday, yesterday 18:30,
// 2026-12-24, and a date with a time. It uses the local time zone unless text specifies one.
func ParseTime(text string, now time.Time, d Direction) (time.Time, error) {
	text = strings.TrimSpace(text)
	if span, err := ParseDuration(text); err == nil {
		return now.Add(time.Duration(d) * time.Duration(span) * time.Millisecond), nil
	}
	if at, err := time.ParseInLocation("20060102", text, now.Location()); err == nil {
		return at, nil
	}
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= minUnixMillis {
		return time.UnixMilli(ms), nil
	}
	for _, layout := range dateLayouts {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, nil
		}
	}
	if at, err := time.ParseInLocation("2006-01-02 15:04", now.Format("2006-")+text, now.Location()); err == nil && shortDatePattern.MatchString(text) {
		if d == Past && at.After(now) {
			at = at.AddDate(-1, 0, 0)
		}
		return at, nil
	}
	day, clock, _ := strings.Cut(strings.Replace(text, "dayT", "day ", 1), " ") // yesterdayT18:30 is one word, as in web UI filters
	dayOffset, isNamedDay := dayOffsets[strings.ToLower(day)]
	if !isNamedDay {
		clock = text
	}
	if at, err := time.Parse("15:04", clock); err == nil && clockPattern.MatchString(clock) || isNamedDay && clock == "" {
		onDay := func(offset int) time.Time {
			return time.Date(now.Year(), now.Month(), now.Day()+offset, at.Hour(), at.Minute(), 0, 0, now.Location())
		}
		switch {
		case isNamedDay:
			return onDay(dayOffset), nil
		case d == Past && onDay(0).After(now):
			return onDay(-1), nil
		case d == Future && !onDay(0).After(now):
			return onDay(1), nil
		}
		return onDay(0), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a valid time: use a format like 2d, 36h, 18:30, %s, 2026-12-24 or '2026-12-24 18:30'", text,
		map[Direction]string{Past: "yesterday, 'yesterday 18:30'", Future: "'tomorrow 18:30'"}[d])
}

// ParsePast parses a time in the past and returns it in Unix milliseconds, or 0 if text is empty.
func ParsePast(text string, now time.Time) (int64, error) {
	if text == "" {
		return 0, nil
	}
	at, err := ParseTime(text, now, Past)
	return at.UnixMilli(), err
}

// ParseFuture parses a time that must be in the future.
func ParseFuture(text string, now time.Time) (time.Time, error) {
	at, err := ParseTime(text, now, Future)
	if err == nil && !at.After(now) {
		err = fmt.Errorf("%s is in the past", text)
	}
	return at, err
}

// ParseDuration parses a Go duration, which may begin with a number of days, and returns it in milliseconds.
func ParseDuration(text string) (ms int64, err error) {
	if days, rest, ok := strings.Cut(text, "d"); ok {
		hours, restErr := time.ParseDuration("0s" + rest)
		if n, err := strconv.ParseFloat(days, 64); err == nil && restErr == nil && n >= 0 && n < 1e6 {
			return int64(n*24*60*60*1000) + hours.Milliseconds(), nil
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a valid duration: use a format like 90d, 36h, 5m or 30s", text)
	}
	return d.Milliseconds(), nil
}

// DurationFlag is a duration flag that also accepts days.
type DurationFlag time.Duration

func (f *DurationFlag) Set(text string) error {
	ms, err := ParseDuration(text)
	if ms > time.Duration(math.MaxInt64).Milliseconds() {
		return fmt.Errorf("%q is too long: use at most 100000d", text)
	}
	*f = DurationFlag(time.Duration(ms) * time.Millisecond)
	return err
}

func (f *DurationFlag) String() string { return time.Duration(*f).String() }

func (f *DurationFlag) Type() string { return "duration" }

// SecondsFlag is a flag that accepts a number of seconds or a duration with a unit.
type SecondsFlag float64

func (s *SecondsFlag) Set(text string) error {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		var ms int64
		ms, err = ParseDuration(text)
		n = float64(ms) / 1000
	}
	*s = SecondsFlag(n)
	return err
}

func (s *SecondsFlag) String() string { return strconv.FormatFloat(float64(*s), 'g', -1, 64) }

func (s *SecondsFlag) Type() string { return "float64" }

// FormatTime formats a timestamp in local time, in a format that ParseTime accepts.
func FormatTime(ms int64) string { return time.UnixMilli(ms).Format(time.DateTime) }

// FormatElapsed formats an elapsed time compactly: 143ms, 3.2s, 2m05s, 1h02m, 3d04h.
func FormatElapsed(d time.Duration) string {
	switch d = max(d, 0); {
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d >= 48*time.Hour:
		return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
	}
	return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
}
