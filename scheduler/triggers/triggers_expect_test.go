package triggers_test

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

func TestExpectAlertsOnMissingEvents(t *testing.T) {
	t.Parallel()
	r := newRenameRig(t)
	setClock := func(local string) {
		parsed, err := time.Parse(time.RFC3339, "2026-01-"+local+":00+01:00")
		if err != nil {
			t.Fatal(err)
		}
		r.Now = parsed.UnixMilli()
	}
	check := func(local string, want ...string) {
		t.Helper()
		setClock(local)
		for i := range want {
			want[i] = "1 trigger m/flow trigger m/flow: " + want[i]
		}
		r.WantNotifications(r.Notifications(0), want...)
	}
	emitEvent := func(local string) {
		setClock(local)
		r.commitPoll("m/flow", local, "file")
	}
	setClock("02T06:00") // a Friday; Tuesday the 6th is a holiday
	r.OK(&alerts.PutAlert{RequestID: rig.ULIDAt(r.Now), Name: "a", To: []byte("x"), On: []string{alerts.AlertMissed}})
	source := rig.DropSource
	source.Expect, source.Zone, source.Calendar = "0 8 * * *", "Europe/Berlin", "bank"
	r.deploy(r.deployment(map[string]state.Source{"m/flow": source}))
	check("02T06:01", "expect= cannot be checked: "+schedules.CalendarNotFound("bank").Message)
	r.OK(&schedules.SetCalendar{Name: "bank", Country: new("de-by")})
	r.Refused(core.CodeBadRequest, &schedules.DeleteCalendar{Name: "bank"})

	emitEvent("02T07:00")
	check("02T08:01")
	check("04T12:00")
	r.commitPoll("m/flow", "a poll without files")
	check("05T07:59")
	check("05T08:00", "no event was received by 2026-01-05 08:00 Europe/Berlin; the latest event was at 2026-01-02 07:00")
	check("05T08:30")

	// Monday's files are late, so they do not count for Wednesday.
	emitEvent("05T09:00")
	emitEvent("05T09:30")
	check("06T12:00")
	check("07T08:00", "no event was received by 2026-01-07 08:00 Europe/Berlin; the latest event was at 2026-01-05 09:30")
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/flow"})
	check("08T08:00", "no event was received by 2026-01-08 08:00 Europe/Berlin; the latest event was at 2026-01-05 09:30; it is paused")
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/flow", Resume: true})

	// An event on the previous evening counts as on time.
	emitEvent("09T07:00")
	emitEvent("09T20:00")
	check("12T08:01")
}
