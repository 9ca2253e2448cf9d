package alerts_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

// handledRuns evaluates the alerts until they have caught up, and calls between before each page. It
// returns how often each alert has reported each run, by "ALERT RUN".
func handledRuns(r *rig.Rig, between func()) map[string]int {
	r.Helper()
	counts := map[string]int{}
	r.Now += alerts.AlertBatchWindow
	for isBehind := true; isBehind; {
		between()
		r.OK(&alerts.EvaluateAlerts{})
		isBehind = alerts.AlertsAreBehind(r.Store.View())
		for n := range r.Store.View().Notifications() {
			var content alerts.NotificationContent
			if err := json.Unmarshal(n.Content, &content); err != nil || content.Count != len(content.Events) || content.Count > alerts.MaxHandlerEvents {
				r.Fatalf("a notification lists %d of %d events: %v", len(content.Events), content.Count, err)
			}
			for _, e := range content.Events {
				counts[n.Alert+" "+e.Run]++
			}
			r.OK(&alerts.SettleNotification{ID: n.ID})
		}
	}
	return counts
}

func TestHandlersGetEveryFailure(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("<", 300) // JSON needs six bytes for each
	for name, c := range map[string]struct {
		runs, alerts int
		gap          int64
		message      string
		inTasks      bool
		between      func(r *rig.Rig, runs []string)
	}{
		"in one millisecond": {runs: 400, message: longest},
		"over time":          {runs: 1000, gap: 1, message: "no"},
		"several handlers":   {runs: 100, alerts: 6, message: longest},
		"failed tasks too":   {runs: 400, message: longest, inTasks: true},
		"100,000":            {runs: 100_000, gap: 1, message: "no"},
		"archived meanwhile": {runs: 300, gap: 1, message: longest, between: func(r *rig.Rig, runs []string) {
			runs = slices.DeleteFunc(slices.Clone(runs), func(run string) bool { return r.PackOf(run) != "" })
			r.OK(r.PackRequest("P1", runs...))
		}},
		"clock set back": {runs: 300, gap: 1, message: longest, between: func(r *rig.Rig, _ []string) { r.RewindClock(rig.Hour) }},
		"unmuted":        {runs: 300, message: longest, between: func(r *rig.Rig, _ []string) { r.OK(&alerts.MuteAlert{Name: "a"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			if c.runs > 1000 && os.Getenv("COFLUX_SLOW") == "" {
				t.Skip("set COFLUX_SLOW=1")
			}
			rule := alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertTaskFailed}, To: []byte("x"), ToWorkflow: true}
			r, w := rig.NewAlertRig(t, rule)
			for i := 1; i < c.alerts; i++ {
				rule.Name = fmt.Sprint("a", i)
				r.OK(&rule)
			}
			var runs []string
			for i := range c.runs {
				root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
				if c.inTasks && i%4 != 0 {
					r.OK(rig.Failure(r.OK(rig.Call("S1", root, 1)).ExecutionID, c.message))
					r.OK(rig.ReportValue("S1", root, "null"))
				} else {
					r.OK(rig.Failure(root, c.message))
				}
				r.Now, runs = r.Now+c.gap, append(runs, state.ExtractRunID(root))
			}
			counts := handledRuns(r, func() {
				if c.between != nil {
					c.between(r, runs)
				}
			})
			for a := range r.Store.View().Alerts() {
				for i, run := range runs {
					if n := counts[a.Name+" "+run]; n != 1 {
						t.Fatalf("alert %s has reported failure %d %d times", a.Name, i, n)
					}
				}
			}
			r.WantNotifications(r.Notifications(rig.Hour))
		})
	}
}

func TestHandlersOfOlderData(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}}) // as version 0.4.0 has stored it
	fail := func(n int) {
		for range n {
			endRun(r, w, strings.Repeat("<", 300))
		}
	}
	fail(100)
	r.OK(&alerts.EvaluateAlerts{ToWorkflows: [][]byte{[]byte("x")}})
	if got := len(r.SentEvents(rig.Minute)); got <= alerts.MaxEvents || !alerts.AlertsAreBehind(r.Store.View()) {
		t.Fatalf("the first page has %d of 100 events", got)
	}
	a := *r.Store.View().Alert("", "a")
	a.EvaluatedUntil = r.Now // that version has reported the rest, and preserved Resume
	r.Write(&a)
	fail(30)
	if got := len(handledRuns(r, func() {})); got != 30 {
		t.Errorf("the next leader has reported %d failures, want 30", got)
	}
}
