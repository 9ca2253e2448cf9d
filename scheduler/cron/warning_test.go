package cron

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWarning(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"0 9 * * fri/2":        "fri/2 means fri in every week",
		"0 9 * * FRI/2":        "write fri#1,fri#3",
		"0 9 * * 5-5/2":        "means fri in every week",
		"0 9 * * 7/2":          "write sun#1,sun#3",
		"0 9 * * tue,mon/2":    "means mon,wed,fri in every week",
		"0 9 * * */14":         "means sun in every week",
		"*/90 * * * *":         "means once an hour. For a fixed interval, use every 90m",
		"*/1440 * * * *":       "use every 1440m",
		"0/45 * * * *":         "means 0,45 in each hour",
		"0 */23 * * *":         "means 0,23 in each day",
		"0 */48 * * *":         "means once a day",
		"0 0 */14 * *":         "means 1,15,29 in each month",
		"0 0 */90 * *":         "use every 90d",
		"0 0 1 */18 *":         "means once a year",
		"0 9 1-7 * mon":        "mon#1",
		"0 9 1-7,15-21 * 5":    "also on every fri",
		"* 2 * * *":            "60 runs",
		"* */6 * * *":          "60 runs",
		"* * * * *":            "",
		"* 9-17 * * mon-fri":   "",
		"*/1 2 * * *":          "",
		"*/7 * * * *":          "",
		"*/30 */12 */2 */6 *":  "",
		"*/60 */24 * */12 */7": "",
		"0 */5 */3 * *":        "",
		"5-55/50 * * * *":      "",
		"0 9 * * mon-fri/2":    "",
		"0 9 * * */2":          "",
		"0 9 * * fri#1,fri#3":  "",
		"0 9 * * 5L":           "",
		"0 9 1-7 * *":          "",
		"0 9 1,15 * fri":       "",
		"0 9 */100,1-7 * mon":  "",
		"~ 2 * * *":            "",
		"@weekly":              "",
		"last working day":     "",
		"0 9 * * fri/0":        "",
		"":                     "",
	} {
		if got := Warning(expression); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}

// The warning for `fri/2` suggests this expression.
func TestTwiceAMonth(t *testing.T) {
	t.Parallel()
	timetable, err := Parse("0 9 * * fri#1,fri#3", 0, "")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(); len(got) < 3; {
		at = timetable.Next(at)
		got = append(got, timetable.Format(at)[:10])
	}
	if want := []string{"2027-01-01", "2027-01-15", "2027-02-05"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
