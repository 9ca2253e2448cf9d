package alerts_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func TestStalledSchedule(t *testing.T) {
	t.Parallel()
	for overlap, verb := range map[string]string{state.OverlapSkip: "skipped", state.OverlapQueue: "queued"} {
		r, w := rig.NewScheduleRig(t, state.Plan{Cron: "* * * * *", Overlap: overlap})
		r.Subscribe(alerts.AlertSkipped, 0)
		r.AdvanceMinutes(3)
		r.WantNotifications(r.Notifications(0))
		r.AdvanceMinutes(1)
		root := r.LatestRoot(w)
		want := fmt.Sprintf("1 skipped m/flow s the schedule has %s 3 runs because run %s has not finished: m/flow is running on", verb, state.ExtractRunID(root))
		if got := r.Notifications(0); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
		r.AdvanceMinutes(schedules.MaxScheduleHistory)
		r.WantNotifications(r.Notifications(0))
		paused := *r.Store.View().Schedule(w, "s")
		if paused.Paused = true; schedules.FindStall(r.Store.View(), &paused) != nil {
			t.Errorf("%s: a paused schedule is stalled", overlap)
		}
		r.OK(rig.ReportValue("S1", root, "1"))
		for range 2 { // before and after the next run starts
			if v := r.Store.View(); schedules.FindStall(v, v.Schedule(w, "s")) != nil {
				t.Errorf("%s: the schedule is stalled after its run has finished", overlap)
			}
			r.AdvanceMinutes(1)
		}
	}
}

func TestStallOutlastsScheduleHistory(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "* * * * *"})
	r.Subscribe(alerts.AlertSkipped, 30*rig.Minute)
	r.AdvanceMinutes(1)
	r.OK(rig.Call("S1", r.LatestRoot(w), 1)) // a task that outlives its workflow
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.AdvanceMinutes(29)
	r.WantNotifications(r.Notifications(0))
	r.AdvanceMinutes(1)
	if got := r.Notifications(0); len(got) != 1 || !strings.Contains(got[0], "at least 20 runs") || !strings.Contains(got[0], "m/task") {
		t.Errorf("got %q", got)
	}
}

func TestQuotaAlertHasHysteresis(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Subscribe(alerts.AlertQuota, 0)
	for _, step := range []struct {
		percent int
		want    string
	}{
		{79, ""}, {80, "uses 80%"}, {75, ""}, {99, ""}, {100, "exhausted"}, {99, ""}, {100, ""}, {85, ""}, {100, "exhausted"},
		{0, ""}, {100, "exhausted"}, {85, ""}, {69, ""}, {81, "uses 81%"},
	} {
		r.Write(&state.VariableCount{Workspace: w, Values: query.MaxVariables / 100 * step.percent})
		if got := strings.Join(r.Notifications(rig.Minute), "\n"); strings.HasPrefix(got, "1 quota") != (step.want != "") || !strings.Contains(got, step.want) {
			t.Errorf("at %d%%: got %q, want %q", step.percent, got, step.want)
		}
	}
}

func TestQuotasNameTheirLargestConsumer(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	check := func(want ...string) {
		t.Helper()
		var got []string
		for _, q := range quotas.Quotas(r.Store.View(), w, quotas.QuotaWarningPercent) {
			got = append(got, q.Describe(q.LargestConsumer(r.Store.View())))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, key := range []string{"paid:1", "paid:2", "paid:3"} {
		r.OK(r.SendEventRequest(key, "1"))
	}
	r.OK(r.SendEventRequest("report:1", strings.Repeat("1", 60_000)))
	r.Write(&state.EventCounters{Workspace: w, Pending: 90_000})
	check(`uses 90% of its quota of 100000 unconsumed events; the largest consumer is the key prefix "paid:", with 3`)
	r.Write(&state.EventCounters{Workspace: w, Pending: 90_000, Bytes: core.MaxPendingBytes})
	check(`has exhausted its quota of 64 MiB of unconsumed events, so new ones are refused; the largest consumer is the key "report:1", with 0.1 MiB`)
	r.Write(&state.EventCounters{Workspace: w})

	for i := range deployments.MaxDeployments {
		r.Write(&state.Deployment{Workspace: w, Name: fmt.Sprint(i), Script: i >= 85, Versions: []state.DeployedVersion{{By: "ci"}}})
	}
	r.Write(&state.Variable{Workspace: w, Name: "cursor", Workflow: "m/sync", Value: &state.Value{Data: []byte("1")}})
	r.Write(&state.Variable{Workspace: w, Name: "deleted", SetBy: "ann", SetAt: r.Now})
	r.Write(&state.VariableCount{Workspace: w, Values: query.MaxVariables - 1})
	check("uses 99% of its quota of 10000 states; the largest consumer is m/sync, with 1",
		"uses 85% of its quota of 100 deployments; the largest consumer is ci, with 85")
}

func TestMeshQuotaAlertHasRemedy(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Workspace()
	r.Subscribe(alerts.AlertQuota, 0)
	for i := range schedules.MaxCalendars * quotas.QuotaWarningPercent / 100 {
		r.Write(&state.Calendar{Name: fmt.Sprint("c", i)})
	}
	want := "the mesh uses 80% of its quota of 100 calendars; see 'coflux calendars list'"
	if got := r.Notifications(rig.Minute); len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuotaRemedySelectsConsumer(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Write(&state.Workspace{ID: "W9", Name: "prod"})
	events := quotas.Quotas(r.Store.View(), "W9", 0)[0]
	for want, largest := range map[string]quotas.Consumer{
		"delete --key 'a b' -w prod":    {Name: "a b", IsKey: true},
		"delete --prefix paid- -w prod": {Name: "paid-", IsPrefix: true},
	} {
		if got := events.Remedy(r.Store.View(), largest); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDiskForecastIsReportedDaily(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Subscribe(alerts.AlertDiskForecast, 0)
	evaluate := func(after int64) []string {
		r.Now += after
		r.OK(&alerts.EvaluateAlerts{FillingDisks: map[string]string{"n 1": "soon"}})
		return r.Notifications(0) // evaluates again, without the forecast
	}
	r.WantNotifications(evaluate(0), "1 disk-forecast n 1 soon")
	r.WantNotifications(evaluate(23 * rig.Hour))
	r.WantNotifications(evaluate(rig.Hour), "1 disk-forecast n 1 soon")
}
