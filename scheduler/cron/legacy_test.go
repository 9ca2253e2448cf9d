package cron

import "testing"

func TestLegacy(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{ // "" if the meaning is the same
		"0 9 * * 01-05":      "0 9 * * 0-6",
		"0 9 * * 5-7/2":      "0 9 * * 5-6/2",
		"0 9 * * 05":         "0 9 * * 0",
		"0 9 * * 01#2":       "0 9 * * 0#2",
		"0 9 * * FRI-0":      "0 9 * * 5-6",
		"0 9 * * sun-sun":    "0 9 * * 0-6,0",
		"0 9 * * 6-01":       "0 9 * * 6-6", // no longer valid
		"0 9 1,* * 1":        "0 9 * * 1",
		"0 9 * * 1-5":        "",
		"0 9 * * 5-7":        "",
		"0 9 * * 2-7/2":      "",
		"0 9 * * 00,07":      "",
		"05 09 01-05 01 *":   "",
		"0 9 lw * *":         "",
		"@weekly":            "",
		"last working day":   "",
		"0 9 * * 5-,-,/,0-x": "",
		"":                   "",
	} {
		if got, changed := Legacy(text); got != want || changed != (want != "") {
			t.Errorf("Legacy(%q) = %q, %v; want %q", text, got, changed, want)
		}
	}
}
