package scheduler

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// handledRuns evaluates the alerts until they have caught up, and calls between before each page. It
// returns how often each alert has reported each run, by "ALERT RUN".
func (r *rig) handledRuns(between func()) map[string]int {
	r.Helper()
	counts := map[string]int{}
	r.now += alertBatchWindow
	for isBehind := true; isBehind; {
		between()
		r.ok(&EvaluateAlerts{})
		isBehind = AlertsAreBehind(r.store.View())
		for n := range r.store.View().Notifications() {
			var content NotificationContent
			if err := json.Unmarshal(n.Content, &content); err != nil || content.Count != len(content.Events) || content.Count > maxHandlerEvents {
				r.Fatalf("a notification lists %d of %d events: %v", len(content.Events), content.Count, err)
			}
			for _, e := range content.Events {
				counts[n.Alert+" "+e.Run]++
			}
			r.ok(&SettleNotification{ID: n.ID})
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
		between      func(r *rig, runs []string)
	}{
		"in one millisecond": {runs: 400, message: longest},
		"over time":          {runs: 1000, gap: 1, message: "no"},
		"several handlers":   {runs: 100, alerts: 6, message: longest},
		"failed tasks too":   {runs: 400, message: longest, inTasks: true},
		"100,000":            {runs: 100_000, gap: 1, message: "no"},
		"archived meanwhile": {runs: 300, gap: 1, message: longest, between: func(r *rig, runs []string) {
			runs = slices.DeleteFunc(slices.Clone(runs), func(run string) bool { return r.packOf(run) != "" })
			r.ok(r.packRequest("P1", runs...))
		}},
		"clock set back": {runs: 300, gap: 1, message: longest, between: func(r *rig, _ []string) { r.rewindClock(hour) }},
		"unmuted":        {runs: 300, message: longest, between: func(r *rig, _ []string) { r.ok(&MuteAlert{Name: "a"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			if c.runs > 1000 && os.Getenv("COFLUX_SLOW") == "" {
				t.Skip("set COFLUX_SLOW=1")
			}
			rule := PutAlert{On: []string{AlertFailed, AlertTaskFailed}, To: []byte("x"), ToWorkflow: true}
			r, w := newAlertRig(t, rule)
			for i := 1; i < c.alerts; i++ {
				rule.Name = fmt.Sprint("a", i)
				r.ok(&rule)
			}
			var runs []string
			for i := range c.runs {
				root := r.ok(submitRun(w, r.now)).ExecutionID
				if c.inTasks && i%4 != 0 {
					r.ok(failure(r.ok(call("S1", root, 1)).ExecutionID, c.message))
					r.ok(reportValue("S1", root, "null"))
				} else {
					r.ok(failure(root, c.message))
				}
				r.now, runs = r.now+c.gap, append(runs, state.ExtractRunID(root))
			}
			counts := r.handledRuns(func() {
				if c.between != nil {
					c.between(r, runs)
				}
			})
			for a := range r.store.View().Alerts() {
				for i, run := range runs {
					if n := counts[a.Name+" "+run]; n != 1 {
						t.Fatalf("alert %s has reported failure %d %d times", a.Name, i, n)
					}
				}
			}
			r.wantNotifications(r.notifications(hour))
		})
	}
}

func TestHandlersWithOlderNodes(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}}) // as an older leader stores it
	r.write(&state.Member{ID: "N1", Name: "old", Schema: 4})
	fail := func(n int) {
		for range n {
			r.endRun(w, strings.Repeat("<", 300))
		}
	}
	fail(100)
	r.ok(&EvaluateAlerts{ToWorkflows: [][]byte{[]byte("x")}})
	if got := len(r.sentEvents(minute)); got <= maxEvents || !AlertsAreBehind(r.store.View()) {
		t.Fatalf("the first page has %d of 100 events", got)
	}
	a := *r.store.View().Alert("", "a")
	a.EvaluatedUntil = r.now // an older leader reports the rest, and preserves Resume
	r.write(&a)
	fail(30)
	if got := len(r.handledRuns(func() {})); got != 30 {
		t.Errorf("the next leader has reported %d failures, want 30", got)
	}
}
