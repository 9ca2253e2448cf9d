package alerts_test

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// newDeadlineRig returns a rig whose workflow m/flow has a deadline. It starts on a Thursday.
func newDeadlineRig(t *testing.T, plan state.Plan, deadline string) (*rig.Rig, string) {
	r, w := rig.NewScheduleRig(t, plan)
	flow := core.WorkflowDefinition{
		Name:       "flow",
		Definition: []byte("{}"),
		Watch:      &state.AlertSettings{DeadlineAt: deadline},
	}
	registerWorkflows(r, flow)
	r.OK(&alerts.PutAlert{Name: "a", On: []string{alerts.AlertNotFinished}, To: []byte("x")})
	return r, w
}

func registerWorkflows(r *rig.Rig, workflows ...core.WorkflowDefinition) {
	r.Helper()
	r.OK(
		&deployments.RegisterManifests{
			Session: "S1",
			Modules: []core.ModuleManifest{{Module: "m", Workflows: workflows}},
		},
	)
}

func TestDeadlineBelongsToThePeriod(t *testing.T) {
	t.Parallel()
	r, w := newDeadlineRig(t, state.Plan{Cron: "0 2 * * *", Zone: "Europe/Berlin"}, "07:00")
	const prefix = "1 not-finished m/flow s no run for "
	r.WantAlertsAt("2 01:00:00")
	r.ReadTime(r.LatestRoot(w))
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.WantAlertsAt("2 06:00:00")

	r.WantAlertsAt("3 01:00:00")
	r.OK(rig.Failure(r.LatestRoot(w), "late"))
	r.OK(rig.ReportValue("S1", r.BackfillTime(w, r.Now-core.DayMillis), "1"))
	r.WantAlertsAt("3 05:59:59")
	r.WantAlertsAt("3 06:00:00", prefix+"2026-01-03 02:00 CET has succeeded by 07:00")
	r.WantAlertsAt("3 09:00:00")

	r.WantAlertsAt("4 01:00:00")
	r.OK(rig.Failure(r.LatestRoot(w), "late"))
	r.OK(rig.ReportValue("S1", r.BackfillTime(w, r.Now), "1"))
	r.WantAlertsAt("4 06:00:00")

	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s"})
	r.WantAlertsAt("5 06:00:00", prefix+"2026-01-05 02:00 CET has succeeded by 07:00: schedule s is paused")
}

func TestDeadlineNeedsAWorkingDayAndAnActiveSchedule(t *testing.T) {
	t.Parallel()
	r, w := newDeadlineRig(t, state.Plan{Cron: "0 1 1 1 *"}, "07:00")
	r.OK(&schedules.SetCalendar{Name: "office"})
	plan := state.Plan{Module: "m", Target: "flow", Cron: "0 1 * * *", Calendar: "office"}
	r.OK(&schedules.PutSchedule{Workspace: w, Name: "preview", Create: true, Plan: plan, Paused: true})
	r.OK(&schedules.SetSchedule{Workspace: w, Name: "s", Plan: plan})
	r.AdvanceTo("2 01:00:00")
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	for _, clock := range []string{"2 07:00:00", "3 07:00:00", "4 07:00:00", "5 01:00:00"} {
		r.WantAlertsAt(clock)
	}
	r.WantAlertsAt("5 07:00:00", "1 not-finished m/flow s no run for 2026-01-05 01:00 UTC has succeeded by 07:00")
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "preview", Resume: true})
	r.WantAlertsAt("5 08:00:00")
}

func TestDeadlineOfAnHourlySchedule(t *testing.T) {
	t.Parallel()
	for _, readsTime := range []bool{false, true} {
		r, w := newDeadlineRig(t, state.Plan{Cron: "0 * * * *"}, "14:30")
		r.AdvanceTo("13:00:00")
		var want []string
		if readsTime {
			r.ReadTime(r.LatestRoot(w))
			want = []string{"1 not-finished m/flow s no run for 2026-01-01 13:00 UTC has succeeded by 14:30"}
		}
		r.OK(rig.Failure(r.LatestRoot(w), "late"))
		r.AdvanceTo("14:00:00")
		r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
		r.WantAlertsAt("14:30:00", want...)
		r.AdvanceTo("15:00:00")
		r.OK(rig.Failure(r.LatestRoot(w), "late"))
		r.WantAlertsAt("15:30:00")
	}
}

func TestDeadlineFollowsClockChanges(t *testing.T) {
	t.Parallel()
	r, w := newDeadlineRig(t, state.Plan{Cron: "0 1 * * *", Zone: "Europe/Berlin"}, "02:30")
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s"})
	v := r.Store.View()
	s := *v.Schedule(w, "s")
	s.PausedAt++
	for _, want := range []string{"2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"} {
		deadline, _ := time.Parse(time.RFC3339, want)
		o := schedules.FindOverdue(v, v.Workflow(w, "m", "flow"), &s, deadline.UnixMilli()+2*rig.Hour)
		if o == nil || o.Deadline != deadline.UnixMilli() {
			t.Errorf("got %+v, want the deadline %s", o, want)
		}
	}
}

func TestDeadlineAfterFinished(t *testing.T) {
	t.Parallel()
	r, w := newDeadlineRig(t, state.Plan{Cron: "0 1 * * *"}, "07:00")
	// The rig serves only m/flow, so the report never runs.
	report := core.WorkflowDefinition{
		Name:       "report",
		Definition: []byte("{}"),
		Watch:      &state.AlertSettings{DeadlineAt: "08:00"},
		Trigger:    &state.Source{Kind: "finished", What: []string{"m/flow"}, Bare: true},
	}
	registerWorkflows(r, core.WorkflowDefinition{Name: "flow", Definition: []byte(`{"instruction":"2"}`)}, report)
	r.AdvanceTo("2 01:00:00")
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.WantAlertsAt("2 07:59:00")
	r.WantAlertsAt("2 08:00:00", "1 not-finished m/report no run for 2026-01-02 01:00 UTC has succeeded by 08:00")
}
