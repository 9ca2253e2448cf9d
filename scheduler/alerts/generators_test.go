package alerts_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestUnfinishedDurableGeneratorFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ending, want       string
		plain, otherResult bool
		endsFirst          bool
	}{
		"node lost":       {want: "lost with its node"},
		"crash":           {ending: query.StreamCrashed, want: "crashed"},
		"timeout":         {ending: query.StreamTimeout, want: "timed out"},
		"no reader":       {ending: query.StreamCancelled, want: "no reader"},
		"complete":        {ending: query.StreamComplete},
		"exception":       {ending: query.StreamErrored, want: "failed"},
		"not durable":     {plain: true},
		"not a generator": {otherResult: true},

		"exception before the result": {endsFirst: true, ending: query.StreamErrored, want: "failed"},
		"timeout before the result":   {endsFirst: true, ending: query.StreamTimeout, want: "timed out"},
		"complete before the result":  {endsFirst: true, ending: query.StreamComplete},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
			submit := rig.SubmitRun(w, r.Now)
			submit.Durable = !c.plain
			root := r.OK(submit).ExecutionID
			value := `{"type":"stream","id":"` + r.OpenStreams("S1", root, 0)[0] + `"}`
			if c.otherResult {
				value = "1"
			}
			if c.endsFirst {
				r.OK(rig.WriteItems("S1", root, 0, 0, 1, c.ending))
			} else {
				r.OK(rig.ReportValue("S1", root, value))
			}
			r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
			for range 2 { // duplicates have no effect
				r.OK(rig.ReportValue("S1", root, value))
				if c.ending != "" {
					r.OK(rig.WriteItems("S1", root, 0, 0, 1, c.ending))
				}
				r.OK(&sessions.EndLease{Session: "S1", Execution: root})
			}
			got := r.Notifications(alerts.AlertBatchWindow + 1)
			if c.want == "" {
				r.WantNotifications(got)
			} else if len(got) != 1 || !strings.HasPrefix(got[0], "1 failed m/flow") || !strings.Contains(got[0], c.want) {
				t.Errorf("got notifications %q", got)
			}
		})
	}
}
