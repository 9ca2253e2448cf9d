package holidays

import (
	"fmt"
	"strings"
	"testing"
)

func TestDays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ region, date, want string }{
		{"DE", "2027-03-26", "holiday"}, {"germany", "2027-01-06", ""}, {"de/by", "2027-01-06", "holiday"}, {"DE-BY", "2027-10-03", "holiday"},
		{"US", "2027-07-05", "holiday"}, {"UK-SCT", "2027-08-02", "holiday"}, {"UK", "2027-08-02", ""}, {"XECB", "2027-03-29", "holiday"}, {"CN", "2025-01-26", "working"},
		{"SE", "2027-06-25", "holiday"}, {"SE", "2027-12-24", "holiday"}, {"SE", "2027-12-31", "holiday"}, {"SE", "2027-04-30", ""}, {"HK", "2027-03-26", "holiday"},
	} {
		p, err := Find(c.region)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if day, ok := p.Days()[c.date]; ok {
			got = map[bool]string{false: "holiday", true: "working"}[day.Working]
		}
		if got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
	if p, _ := Find("IL"); fmt.Sprint(p.Weekend) != "[Friday Saturday]" {
		t.Error(p.Weekend)
	}
	if _, err := Find("DE-XX"); err == nil || !strings.Contains(err.Error(), "'coflux calendars countries DE'") {
		t.Error(err)
	}
}

func TestEveryRegionLoads(t *testing.T) {
	t.Parallel()
	codes := map[string]bool{}
	for _, p := range All() {
		if codes[p.Code] || len(p.Weekend) == 0 || p.Country() != nil && !strings.HasPrefix(p.Code, p.Country().Code+"-") {
			t.Errorf("%s: invalid code or empty weekend (%v)", p.Code, p.Weekend)
		}
		codes[p.Code] = true
		for date := range p.Days() {
			if len(date) != len(p.Until) || date < fmt.Sprint(FirstYear) {
				t.Errorf("%s: %q", p.Code, date)
			}
		}
	}
	if len(codes) < 900 {
		t.Errorf("only %d regions", len(codes))
	}
}
