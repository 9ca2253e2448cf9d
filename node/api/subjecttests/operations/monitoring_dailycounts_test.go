package operations

import (
	"encoding/json"
	"maps"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/monitoring"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// TestDays counts all runs, including archived ones, per day in a time zone.
func TestDays(t *testing.T) {
	t.Parallel()
	m, s, w, names := apitest.NodeWithRuns(t)
	var doc apitype.Days
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/days?days=90&timezone=Pacific/Auckland&workspaceId="+w, "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	zone, err := time.LoadLocation("Pacific/Auckland")
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range doc.Days {
		if clock := time.UnixMilli(at).In(zone).Format("15:04:05"); clock != "00:00:00" {
			t.Errorf("a day starts at %s", clock)
		}
	}
	counted, live := 0, 0
	for name, days := range doc.Workflows {
		if len(days) != 90 || len(doc.Days) != 90 {
			t.Errorf("%s has %d days of %d", name, len(days), len(doc.Days))
		}
		for _, counts := range days {
			for n := range maps.Values(counts) {
				counted += n
			}
		}
	}
	for id := range names {
		if run := m.Store.View().Run(id); run != nil && run.CreatedAt >= doc.Days[0] {
			live++
		}
	}
	if counted < live || live == 0 {
		t.Errorf("counted %d runs, want at least the %d unarchived runs", counted, live)
	}
	for _, invalid := range []string{"Local", "Berlin"} {
		if resp := apitest.DoRequest(s, "GET", "/api/days?timezone="+invalid+"&workspaceId="+w, ""); resp.Code != 400 {
			t.Errorf("time zone %s: %d %s", invalid, resp.Code, resp.Body)
		}
	}
}

func TestDaysWithoutMidnight(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"America/Havana": "2026-03-08T01:00:00-04:00", "Africa/Cairo": "2026-04-24T01:00:00+03:00", "America/Santiago": "2026-09-06T01:00:00-03:00"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		start, err := time.Parse(time.RFC3339, want)
		if err != nil {
			t.Fatal(err)
		}
		if got := monitoring.DayBefore(start.In(zone).AddDate(0, 0, 3), 3); !got.Equal(start) {
			t.Errorf("%s: the day starts at %s, want %s", name, got, want)
		}
	}
}
