package alerts_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestRetryingAlert(t *testing.T) {
	t.Parallel()
	always := func(int, int) bool { return true }
	for name, tt := range map[string]struct {
		jobs    int
		backoff int64
		fails   func(job, attempt int) bool
		alerts  int
	}{
		"outage":                   {50, 30_000, always, 1},
		"outage with long backoff": {50, 30 * rig.Minute, always, 1},
		"more than a sample":       {2100, 30 * rig.Minute, always, 1},
		"one job that keeps on":    {1, 30_000, always, 1},
		"some inputs":              {50, 30_000, func(job, _ int) bool { return job%10 == 0 }, 1},
		"one failure":              {1, 30 * rig.Minute, always, 0},
		"brief outage":             {50, 10_000, func(_, attempt int) bool { return attempt < 5 }, 0},
		"occasional failures":      {50, 30 * rig.Minute, func(job, attempt int) bool { return job%10 == 0 && attempt == 1 }, 0},
		"occasional second one":    {50, 50_000, func(job, attempt int) bool { return job%10 == 0 && attempt <= 1+job/40 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			w := r.Workspace()
			r.Session("S1", 2*tt.jobs)
			r.Subscribe(alerts.AlertRetrying, 0)
			var roots []string
			for range tt.jobs {
				submit := rig.SubmitRun(w, r.Now)
				submit.Retries = rig.LimitedRetries(100, tt.backoff, tt.backoff)
				roots = append(roots, r.OK(submit).RunID)
			}
			var events []alerts.AlertEvent
			for seconds := 0; seconds <= 300; seconds += 10 {
				for job, run := range roots {
					switch e := r.Store.View().LatestAttempt(state.StepID{Run: run, Number: 1}); {
					case e.Session == "" || e.Result != nil:
					case tt.fails(job, e.Attempt):
						r.OK(rig.Failure(e.ID().String(), "down"))
					default:
						r.OK(rig.ReportValue("S1", e.ID().String(), "1"))
					}
				}
				if events = append(events, r.SentEvents(10_000)...); seconds == 110 && len(events) != tt.alerts {
					t.Fatalf("after two minutes: %+v", events)
				}
				r.Drain()
			}
			if len(events) != tt.alerts || len(events) > 0 && (events[0].Runs < tt.jobs/10 || events[0].Group == "") {
				t.Errorf("%+v", events)
			}
		})
	}
}
