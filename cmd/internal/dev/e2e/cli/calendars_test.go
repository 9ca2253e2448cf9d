//go:build e2e

package cli

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A schedule that is due every second starts no runs while its calendar has no working days, and
// starts runs once the calendar has working days again.
func TestScheduleFollowsCalendar(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	c, ctx, today := m.Leader().Client, t.Context(), time.Now().UTC()
	request := client.ScheduleRequest{WorkspaceID: m.Workspace, Name: "s", Module: "flows", Target: "single", Arguments: []string{`"t"`, `""`},
		Options: map[string]any{"every": 1000, "calendar": "bank"}}
	if err := c.CreateSchedule(ctx, request); !client.IsCode(err, client.CodeNotFound) {
		t.Fatalf("without the calendar: %v", err)
	}
	var days []client.CalendarDay
	for n := range 3 {
		days = append(days, client.CalendarDay{Date: today.AddDate(0, 0, n).Format(time.DateOnly)})
	}
	if err := c.SetCalendar(ctx, "bank", map[string]any{"weekend": []string{}, "import": client.CalendarImport{File: "a.ics", Days: days}}); err != nil {
		t.Fatal(err)
	}
	if err := c.CreateSchedule(ctx, request); err != nil {
		t.Fatal(err)
	}
	if next, err := c.ScheduleTimes(ctx, m.Workspace, "s", 1); err != nil || next.Value.Times[0] != today.AddDate(0, 0, 3).Format("2006-01-02T00:00:00Z") {
		t.Fatalf("%s, %v", next.Raw, err)
	}
	if all, err := c.Calendars(ctx, 0); err != nil || len(all.Value["bank"].Days) < 2 || all.Value["bank"].Days[0].From != "a.ics" {
		t.Fatalf("%s, %v", all.Raw, err)
	}
	if err := c.SetCalendar(ctx, "bank", map[string]any{"forget": []string{"a.ics"}}); err != nil {
		t.Fatal(err)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if doc, err := c.Schedules(ctx, m.Workspace); err != nil || len(doc.Value["s"].Past) == 0 || doc.Value["s"].Past[0].RunID == nil {
			return "no run was started: " + string(doc.Raw)
		}
		return ""
	})
}
