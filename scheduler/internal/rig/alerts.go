package rig

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// NewAlertRig returns a rig with one agent and an alert named "a".
func NewAlertRig(t *testing.T, rule alerts.PutAlert) (*Rig, string) {
	r := New(t)
	w := r.Workspace()
	r.Session("S1", 50)
	rule.RequestID, rule.Name, rule.To = ULIDAt(r.Now), "a", []byte("x")
	r.OK(&rule)
	r.OK(&rule) // idempotent
	return r, w
}

func Failure(execution, message string) *executions.ReportResult {
	return &executions.ReportResult{Session: "S1", Execution: execution,
		Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "builtins.ValueError", Message: message}}}
}

// Notifications evaluates the alerts, settles the resulting notifications, and returns one string
// for each.
func (r *Rig) Notifications(after int64, fullDisks ...string) (out []string) {
	r.Helper()
	r.Now += after
	r.OK(&alerts.EvaluateAlerts{FullDisks: fullDisks})
	var ids []string
	for n := range r.Store.View().Notifications() {
		var content alerts.NotificationContent
		if err := json.Unmarshal(n.Content, &content); err != nil || content.ID != n.ID {
			r.Fatalf("notification %s has content %s", n.ID, n.Content)
		}
		text := fmt.Sprint(content.Count)
		for _, e := range content.Events {
			text += " " + e.Kind + strings.TrimRight(" "+e.Workflow+e.Node+" "+strings.TrimPrefix(e.Schedule+" ", " ")+e.Text, " ")
		}
		out, ids = append(out, text), append(ids, n.ID)
	}
	for _, id := range ids {
		r.OK(&alerts.SettleNotification{ID: id})
	}
	return out
}

func (r *Rig) WantNotifications(got []string, want ...string) {
	r.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		r.Errorf("got notifications %q, want %q", got, want)
	}
}

// Write stores a row directly, for states that no request would produce.
func (r *Rig) Write(row state.Row) {
	r.Helper()
	scratch := r.Store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(row); return nil }); err != nil {
		r.Fatal(err)
	}
	if data, err := scratch.Entry(r.Now).Encode(); err != nil || r.Store.Apply(data) != nil {
		r.Fatal(err)
	}
}

// SentEvents evaluates the alerts after a time, and returns the events that they send.
func (r *Rig) SentEvents(after int64) (events []alerts.AlertEvent) {
	r.Helper()
	r.Now += after
	r.OK(&alerts.EvaluateAlerts{})
	for n := range r.Store.View().Notifications() {
		var content alerts.NotificationContent
		if err := json.Unmarshal(n.Content, &content); err != nil {
			r.Fatal(err)
		}
		events = append(events, content.Events...)
		r.OK(&alerts.SettleNotification{ID: n.ID})
	}
	return events
}

// Subscribe creates an alert on a kind, and one on the older kinds, which must stay quiet.
func (r *Rig) Subscribe(kind string, after int64) {
	r.Helper()
	r.OK(&alerts.PutAlert{Name: "new", On: []string{kind}, After: after, To: []byte("x")})
	r.OK(&alerts.PutAlert{Name: "old", On: []string{alerts.AlertFailed, alerts.AlertMissed, alerts.AlertNotStarted, alerts.AlertNotFinished, alerts.AlertNode, alerts.AlertDisk}, To: []byte("x")})
}

// WantAlertsAt advances to a time of day, and checks the notifications.
func (r *Rig) WantAlertsAt(clock string, want ...string) {
	r.Helper()
	r.AdvanceTo(clock)
	r.WantNotifications(r.Notifications(0), want...)
}
