package schedules_test

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func TestReplanCorrectsStoredDueTimes(t *testing.T) {
	t.Parallel()
	vancouver := state.Plan{Cron: "0 6 * * *", Zone: "America/Vancouver"}
	sweden := state.Plan{Cron: "last working day at 18:00", Calendar: "bank"}
	for name, c := range map[string]struct {
		plan                  state.Plan
		now, due, local, want string // all in UTC, except local
	}{
		"already correct":         {vancouver, "2027-01-05T01:00", "2027-01-05T13:00", "2027-01-05T06:00", "2027-01-05T13:00"},
		"an hour late":            {vancouver, "2027-01-05T01:00", "2027-01-05T14:00", "2027-01-05T06:00", "2027-01-05T13:00"},
		"too late to correct":     {vancouver, "2027-01-05T13:30", "2027-01-05T14:00", "2027-01-05T06:00", "2027-01-05T14:00"},
		"already ran today":       {vancouver, "2027-01-04T12:30", "2027-01-05T12:00", "2027-01-05T06:00", "2027-01-05T13:00"},
		"a new holiday":           {sweden, "2027-12-01T00:00", "2027-12-31T18:00", "2027-12-31T18:00", "2027-12-30T18:00"},
		"the new time has passed": {sweden, "2027-12-31T00:00", "2027-12-31T18:00", "2027-12-31T18:00", "2027-12-31T18:00"},
		"a skipped time":          {sweden, "2027-10-01T00:00", "2027-11-30T18:00", "2027-11-30T18:00", "2027-11-30T18:00"},
	} {
		at := func(text string) int64 {
			parsed, err := time.Parse("2006-01-02T15:04", text)
			if err != nil {
				t.Fatal(err)
			}
			return parsed.UnixMilli()
		}
		r, w := rig.NewScheduleRig(t, state.Plan{Cron: "@yearly"})
		r.OK(&schedules.SetCalendar{Name: "bank", Country: new("SE")})
		r.OK(&storeDue{w, c.plan, at(c.due), c.local})
		r.Now, r.Replan = at(c.now), true
		r.Step()
		if s := r.Store.View().Schedule(w, "s"); s.Due != at(c.want) || len(s.History) > 0 {
			t.Errorf("%s: due at %v, want %s; history: %v", name, time.UnixMilli(s.Due).UTC(), c.want, s.History)
		}
	}
}

// storeDue writes a due time as a node with different time zone rules would.
type storeDue struct {
	workspace string
	plan      state.Plan
	due       int64
	local     string
}

func (r *storeDue) Decide(d *core.Decision) (core.Response, error) {
	s := *d.Schedule(r.workspace, "s")
	s.Plan, s.Due, s.Local = r.plan, r.due, r.local
	d.Put(&s)
	return core.Response{}, nil
}
