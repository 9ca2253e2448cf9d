package cron

import (
	"strings"
	"testing"
)

// The error for an expression in another scheduler's syntax suggests the equivalent expression.
func TestErrorsForOtherCronDialects(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"H 2 * * *":                        `write "~ 2 * * *"`,
		"H(0-29) 2 * * *":                  `write "0~29 2 * * *"`,
		"H/15 * * * *":                     `write "*/15 * * * *"`,
		"@reboot":                          "submit the workflow from a service on that machine",
		"every 5 minutes":                  "use every 5m instead",
		"@every 5m":                        "use every 5m instead",
		"rate(1 day)":                      "use every 1d instead",
		"daily":                            `write "@daily"`,
		"2:30":                             `write "30 2 * * *"`,
		"0 2pm * * *":                      `write "0 14 * * *"`,
		"0 12am * * *":                     `write "0 0 * * *"`,
		"0 0 2 * * *":                      `write "0 2 * * *"`,
		"0 0 2 ? * MON-FRI":                `write "0 2 ? * mon-fri"`,
		"0 0 2 ? * MON-FRI *":              `write "0 2 ? * mon-fri"`,
		"cron(0 2 * * ? *)":                `write "0 2 * * ?"`,
		"cron(0 2 ? * 2 *)":                `write "0 2 ? * 2", but name the day of the week`,
		"0 2 * * * 2026":                   `write "0 2 * * *"`,
		"CRON_TZ=Europe/Berlin 0 2 * * *":  `write "0 2 * * *", and specify the time zone separately`,
		"0 2 * * 1 /usr/bin/backup --full": `write "0 2 * * 1"`,
		"30 6 * * 1-5 *":                   `write "30 6 * * 1-5"`,
		"weekdays at 06:30":                `write "every working day at 06:30"`,
		"every weekday at 6:30":            `write "every working day at 6:30"`,
		"* * * *":                          "",
		"61 * * * *":                       "",
		"0 0 30 2 *":                       "",
		"nonsense":                         "",
	} {
		_, err := Parse(expression, 0, "")
		if err == nil || !strings.Contains(err.Error(), want) || want == "" && strings.Contains(err.Error(), "write") {
			t.Errorf("%s: %v, want %s", expression, err, want)
		}
	}
}
