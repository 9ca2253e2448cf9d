package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// The clock was two hours ahead for a while. Due times that were missed in those hours become due
// again after the correction. Runs that were started are not started again.
func TestDueTimesAfterClockCorrection(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	w := r.Workspace()
	r.Now = time.Date(2026, 12, 24, 11, 30, 0, 0, time.UTC).UnixMilli()
	for name, plan := range map[string]state.Plan{"daily": {Cron: "0 12 * * *", CatchUp: 1}, "hourly": {Cron: "0 * * * *", CatchUp: 4 * hour}, "interval": {Every: 10 * 60_000},
		"jittered": {Cron: "0 12 * * *", Jitter: hour, CatchUp: 1}, "minutely": {Cron: "* * * * *", CatchUp: state.CatchUpAll}} {
		plan.Module, plan.Target, plan.Overlap = "m", "flow", state.OverlapAllow
		r.OK(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: plan})
	}
	runs := func(schedule string) (n int) {
		for row := range r.Store.View().Rows() {
			if run, ok := row.(*state.Run); ok && run.Schedule == schedule {
				n++
			}
		}
		return n
	}
	r.Now += 2 * hour
	r.Step() // 13:30: the daily schedule misses its due time, and the hourly schedule catches up
	if r.Now += 1000; runs("daily") != 0 || runs("hourly") != 1 {
		t.Fatalf("with the clock ahead: %d daily runs, %d hourly runs", runs("daily"), runs("hourly"))
	}
	intervalRunsBefore := runs("interval")
	r.RewindClock(2 * hour)
	for range 180 { // until 14:30
		r.Now += 60_000
		r.Step()
	}
	if runs("jittered") != 1 || runs("minutely") != 180 {
		t.Errorf("at 14:30: %d jittered runs, %d per-minute runs", runs("jittered"), runs("minutely"))
	}
	started := map[string]bool{}
	for row := range r.Store.View().Rows() {
		if run, ok := row.(*state.Run); ok {
			if key := fmt.Sprint(run.Schedule, " ", time.UnixMilli(run.ScheduledAt).UTC()); started[key] {
				t.Errorf("%s was started twice", key)
			} else {
				started[key] = true
			}
		}
	}
	if runs("daily") != 1 || runs("hourly") != 3 || runs("interval") < intervalRunsBefore+17 || runs("interval") > intervalRunsBefore+18 {
		t.Errorf("at 14:30: %d daily runs, %d hourly runs, %d interval runs (%d before the rewind)", runs("daily"), runs("hourly"), runs("interval"), intervalRunsBefore)
	}
}

// Log time is not rewound if the clock is wrong for only a minute, or is only slightly off.
func TestLagMustPersist(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ahead, duration time.Duration
		want            bool
	}{
		"two hours, for a long time": {2 * time.Hour, 2 * scheduler.MinLagDuration, true},
		"for a minute":               {2 * time.Hour, time.Minute, false},
		"by half a minute":           {30 * time.Second, time.Hour, false},
	} {
		wall := time.UnixMilli(1_800_000_000_000)
		clock := scheduler.NewClock(wall.Add(c.ahead).UnixMilli(), wall)
		for elapsed := time.Duration(0); elapsed < c.duration; elapsed += 5 * time.Second {
			clock.Advance(5 * time.Second)
			wall = wall.Add(5 * time.Second)
			clock.Observe(wall, wall)
		}
		lag := clock.Lag()
		if (lag > 0) != c.want {
			t.Errorf("%s: lag is %v", name, lag)
		}
		clock.Rewind(lag)
		if offset := time.UnixMilli(clock.Advance(0)).Sub(wall); c.want && offset.Abs() > time.Second || clock.Lag() != 0 {
			t.Errorf("%s: still off by %v", name, offset)
		}
	}
}

// Alerts have already processed the runs that ended before the rewind.
func TestAlertsAreSentOnceAfterClockCorrection(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertMissed}})
	r.Now += 2 * 3_600_000
	fail := func() {
		r.OK(&executions.ReportResult{Session: "S1", Execution: r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	}
	fail()
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 failed m/flow E:")
	fail() // notified during the rewind
	r.Now += 1000
	r.RewindClock(2 * 3_600_000)
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 failed m/flow E:")
	r.WantNotifications(r.Notifications(2 * 3_600_000))
}

func TestRunsSubmittedWhileClockWasWrong(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	r := rig.New(t)
	r.OpenTagged("S1", "", "")
	w, startedAt := r.Workspace(), r.Now
	delayed := func(delay int64) string {
		s := rig.SubmitRun(w, r.Now)
		s.Delay = delay
		return r.OK(s).ExecutionID
	}
	before := delayed(3 * hour)
	r.Now += 2 * hour
	during := delayed(hour)
	planned := rig.SubmitRun(w, r.Now)
	planned.At = startedAt + 5*hour
	plannedID := r.OK(planned).ExecutionID
	r.OK(&executions.ReportResult{Session: "S1", Execution: r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, Result: state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}})
	r.RewindClock(2 * hour)
	for name, c := range map[string]struct {
		id   string
		want int64
	}{"before": {before, startedAt + 3*hour}, "during": {during, startedAt + hour}, "planned": {plannedID, startedAt + 5*hour}} {
		if e := r.Execution(c.id); e.ExecuteAfter != c.want || e.CreatedAt > r.Now {
			t.Errorf("%s: starts after %v, want %v", name, time.Duration(e.ExecuteAfter-startedAt)*time.Millisecond, time.Duration(c.want-startedAt)*time.Millisecond)
		}
	}
	for row := range r.Store.View().Rows() {
		if _, clamped := state.ClampTimes(row, r.Now); clamped {
			t.Errorf("row has a timestamp in the future: %+v", row)
		}
	}
}

// Each entry holds a limited number of changes, and the last entry sets the time.
func TestRewindSpansMultipleEntries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Now += 3_600_000
	for i := range 3000 {
		s := rig.SubmitRun(w, r.Now)
		s.Arguments = []state.Value{{Data: fmt.Appendf(nil, `"%0500d"`, i)}}
		r.OK(s)
	}
	if entries := r.RewindClock(3_600_000); entries < 2 || entries > 50 {
		t.Errorf("the rewind took %d entries", entries)
	}
}
