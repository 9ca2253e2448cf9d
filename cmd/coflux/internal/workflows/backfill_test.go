package workflows

import (
	"strconv"
	"strings"
	"testing"
)

func TestParseEach(t *testing.T) {
	t.Parallel()
	orders := ""
	for order := 10480530; order <= 10480602; order++ {
		orders += " " + strconv.Itoa(order)
	}
	orders = orders[1:]
	for text, want := range map[string]string{
		"day=2024-02-28..2024-03-01": "day 2024-02-28 2024-02-29 2024-03-01",
		"month=2025-11..2026-02":     "month 2025-11 2025-12 2026-01 2026-02",
		"n=-1..2":                    "n -1 0 1 2",
		"n=008..011":                 "n 008 009 010 011",
		"n=8..011":                   "n 008 009 010 011",
		"n=-01..1":                   "n -01 000 001",
		"n=0..2":                     "n 0 1 2",
		"day=1848-02-29..1848-03-01": "day 1848-02-29 1848-03-01",
		"day=20261130..20261202":     "day 20261130 20261201 20261202",
		"n=20261198..20261200":       "n 20261198 20261199 20261200",
		"region=eu,us":               "region eu us",
		"n=3..1":                     "",
		"n=a..b":                     "",
		"n=1..5000":                  "",
		"day=":                       "",
		"":                           "",
		"order=10480530..10480602":   "order " + orders,
	} {
		name, values, err := parseEach(text)
		if got := strings.TrimSpace(name + " " + strings.Join(values, " ")); got != want || (err == nil) != (want != "") {
			t.Errorf("parseEach(%q) = %q, %v", text, got, err)
		}
	}
}
