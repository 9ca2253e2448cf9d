package holidays

import (
	"fmt"
	"strings"
	"testing"
)

func TestDays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ place, date, want string }{
		{"DE", "2027-03-26", "free"}, {"germany", "2027-01-06", ""}, {"de/by", "2027-01-06", "free"}, {"DE-BY", "2027-10-03", "free"},
		{"US", "2027-07-05", "free"}, {"UK-SCT", "2027-08-02", "free"}, {"UK", "2027-08-02", ""}, {"XECB", "2027-03-29", "free"}, {"CN", "2025-01-26", "working"},
		{"SE", "2027-06-25", "free"}, {"SE", "2027-12-24", "free"}, {"SE", "2027-12-31", "free"}, {"SE", "2027-04-30", ""}, {"HK", "2027-03-26", "free"},
	} {
		p, err := Find(c.place)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if day, ok := p.Days()[c.date]; ok {
			got = map[bool]string{false: "free", true: "working"}[day.Working]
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

func TestEveryPlaceCanBeRead(t *testing.T) {
	t.Parallel()
	codes := map[string]bool{}
	for _, p := range All() {
		if codes[p.Code] || len(p.Weekend) == 0 || p.Country() != nil && !strings.HasPrefix(p.Code, p.Country().Code+"-") {
			t.Errorf("%s: weekend %v, or its code is wrong", p.Code, p.Weekend)
		}
		codes[p.Code] = true
		for date := range p.Days() {
			if len(date) != len(p.Until) || date < fmt.Sprint(FirstYear) {
				t.Errorf("%s: %q", p.Code, date)
			}
		}
	}
	if len(codes) < 900 {
		t.Errorf("only %d places", len(codes))
	}
}
