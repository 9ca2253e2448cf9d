package automation_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
)

func TestParseDates(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"2027-5-14": "2027-05-14", "02-29": "02-29", "12-31..01-02": "12-31 01-01 01-02", "2027-02-28..2027-03-01": "2027-02-28 2027-03-01",
		"24.12.2027": "", "2027-02-29": "", "2027-03-02..2027-03-01": "", "2027-01-01..2030-01-01": "", "12-24..2027-12-31": "",
	} {
		if got, err := automation.ParseDates(text); strings.Join(got, " ") != want || (err == nil) != (want != "") {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
