package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// subscribe creates an alert on a kind, and one on the older kinds, which must stay quiet.
func (r *rig) subscribe(kind string, after int64) {
	r.Helper()
	r.ok(&PutAlert{Name: "new", On: []string{kind}, After: after, To: []byte("x")})
	r.ok(&PutAlert{Name: "old", On: []string{AlertFailed, AlertMissed, AlertNotStarted, AlertNotFinished, AlertNode, AlertDisk}, To: []byte("x")})
}

func (r *rig) advanceMinutes(n int) {
	for range n {
		r.now += minute
		r.drain()
	}
}

func TestStalledSchedule(t *testing.T) {
	t.Parallel()
	for overlap, verb := range map[string]string{state.OverlapSkip: "skipped", state.OverlapQueue: "queued"} {
		r, w := newScheduleRig(t, state.Plan{Cron: "* * * * *", Overlap: overlap})
		r.subscribe(AlertSkipped, 0)
		r.advanceMinutes(3)
		r.wantNotifications(r.notifications(0))
		r.advanceMinutes(1)
		root := r.latestRoot(w)
		want := fmt.Sprintf("1 skipped m/flow s the schedule has %s 3 runs because run %s has not finished: m/flow is running on", verb, state.ExtractRunID(root))
		if got := r.notifications(0); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
		r.advanceMinutes(maxScheduleHistory)
		r.wantNotifications(r.notifications(0))
		paused := *r.store.View().Schedule(w, "s")
		if paused.Paused = true; FindStall(r.store.View(), &paused) != nil {
			t.Errorf("%s: a paused schedule is stalled", overlap)
		}
		r.ok(reportValue("S1", root, "1"))
		for range 2 { // before and after the next run starts
			if v := r.store.View(); FindStall(v, v.Schedule(w, "s")) != nil {
				t.Errorf("%s: the schedule is stalled after its run has finished", overlap)
			}
			r.advanceMinutes(1)
		}
	}
}

func TestStallOutlastsScheduleHistory(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "* * * * *"})
	r.subscribe(AlertSkipped, 30*minute)
	r.advanceMinutes(1)
	r.ok(call("S1", r.latestRoot(w), 1)) // a task that outlives its workflow
	r.ok(reportValue("S1", r.latestRoot(w), "1"))
	r.advanceMinutes(29)
	r.wantNotifications(r.notifications(0))
	r.advanceMinutes(1)
	if got := r.notifications(0); len(got) != 1 || !strings.Contains(got[0], "at least 20 runs") || !strings.Contains(got[0], "m/task") {
		t.Errorf("got %q", got)
	}
}

func TestQuotaAlertHasHysteresis(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.subscribe(AlertQuota, 0)
	for _, step := range []struct {
		percent int
		want    string
	}{
		{79, ""}, {80, "uses 80%"}, {75, ""}, {99, ""}, {100, "exhausted"}, {99, ""}, {100, ""}, {85, ""}, {100, "exhausted"},
		{0, ""}, {100, "exhausted"}, {85, ""}, {69, ""}, {81, "uses 81%"},
	} {
		r.write(&state.VariableCount{Workspace: w, Values: maxVariables / 100 * step.percent})
		if got := strings.Join(r.notifications(minute), "\n"); strings.HasPrefix(got, "1 quota") != (step.want != "") || !strings.Contains(got, step.want) {
			t.Errorf("at %d%%: got %q, want %q", step.percent, got, step.want)
		}
	}
}

func TestQuotasNameTheirLargestConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	check := func(want ...string) {
		t.Helper()
		var got []string
		for _, q := range Quotas(r.store.View(), w, QuotaWarningPercent) {
			got = append(got, q.Describe(q.LargestConsumer(r.store.View())))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, key := range []string{"paid:1", "paid:2", "paid:3"} {
		r.ok(r.sendEventRequest(key, "1"))
	}
	r.ok(r.sendEventRequest("report:1", strings.Repeat("1", 60_000)))
	r.write(&state.EventCounters{Workspace: w, Pending: 90_000})
	check(`uses 90% of its quota of 100000 unconsumed events; the largest consumer is the key prefix "paid:", with 3`)
	r.write(&state.EventCounters{Workspace: w, Pending: 90_000, Bytes: maxPendingBytes})
	check(`has exhausted its quota of 64 MiB of unconsumed events, so new ones are refused; the largest consumer is the key "report:1", with 0.1 MiB`)
	r.write(&state.EventCounters{Workspace: w})

	for i := range maxDeployments {
		r.write(&state.Deployment{Workspace: w, Name: fmt.Sprint(i), Script: i >= 85, Versions: []state.DeployedVersion{{By: "ci"}}})
	}
	r.write(&state.Variable{Workspace: w, Name: "cursor", Workflow: "m/sync", Value: &state.Value{Data: []byte("1")}})
	r.write(&state.Variable{Workspace: w, Name: "deleted", SetBy: "ann", SetAt: r.now})
	r.write(&state.VariableCount{Workspace: w, Values: maxVariables - 1})
	check("uses 99% of its quota of 10000 states; the largest consumer is m/sync, with 1",
		"uses 85% of its quota of 100 deployments; the largest consumer is ci, with 85")
}

func TestMeshQuotaAlertHasRemedy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.workspace()
	r.subscribe(AlertQuota, 0)
	for i := range maxCalendars * QuotaWarningPercent / 100 {
		r.write(&state.Calendar{Name: fmt.Sprint("c", i)})
	}
	want := "the mesh uses 80% of its quota of 100 calendars; see 'coflux calendars list'"
	if got := r.notifications(minute); len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuotaRemedySelectsConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(&state.Workspace{ID: "W9", Name: "prod"})
	events := Quotas(r.store.View(), "W9", 0)[0]
	for want, largest := range map[string]Consumer{
		"delete --key 'a b' -w prod":    {Name: "a b", IsKey: true},
		"delete --prefix paid- -w prod": {Name: "paid-", IsPrefix: true},
	} {
		if got := events.Remedy(r.store.View(), largest); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDiskForecastIsReportedDaily(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.subscribe(AlertDiskForecast, 0)
	evaluate := func(after int64) []string {
		r.now += after
		r.ok(&EvaluateAlerts{FillingDisks: map[string]string{"n 1": "soon"}})
		return r.notifications(0) // evaluates again, without the forecast
	}
	r.wantNotifications(evaluate(0), "1 disk-forecast n 1 soon")
	r.wantNotifications(evaluate(23 * hour))
	r.wantNotifications(evaluate(hour), "1 disk-forecast n 1 soon")
}

func TestStandstillAlertsNeedUpgradedNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(&state.Member{ID: "N1", Name: "old", Schema: 3})
	for _, kind := range []string{AlertSkipped, AlertQuota, AlertDiskForecast} {
		r.refused(CodeUpgradeNeeded, &PutAlert{Name: "a", On: []string{AlertFailed, kind}, To: []byte("x")})
	}
}
