package scheduler

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newAlertRig returns a rig with one agent and an alert named "a".
func newAlertRig(t *testing.T, rule PutAlert) (*rig, string) {
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 50)
	rule.RequestID, rule.Name, rule.To = ulidAt(r.now), "a", []byte("x")
	r.ok(&rule)
	r.ok(&rule) // idempotent
	return r, w
}

func failure(execution, message string) *ReportResult {
	return &ReportResult{Session: "S1", Execution: execution,
		Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "builtins.ValueError", Message: message}}}
}

// notifications evaluates the alerts, settles the resulting notifications, and returns one string
// for each.
func (r *rig) notifications(after int64, fullDisks ...string) (out []string) {
	r.Helper()
	r.now += after
	r.ok(&EvaluateAlerts{FullDisks: fullDisks})
	var ids []string
	for n := range r.store.View().Notifications() {
		var content NotificationContent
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
		r.ok(&SettleNotification{ID: id})
	}
	return out
}

func (r *rig) wantNotifications(got []string, want ...string) {
	r.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		r.Errorf("got notifications %q, want %q", got, want)
	}
}

func TestFailuresAreBatchedAndReportedOnce(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered}})
	for range 30 {
		r.ok(failure(r.ok(submitRun(w, r.now)).ExecutionID, "no\nstore"))
	}
	r.wantNotifications(r.notifications(1000))
	got := r.notifications(alertBatchWindow)
	if len(got) != 1 || !strings.HasPrefix(got[0], "30 failed m/flow ValueError: no failed m/flow") || strings.Count(got[0], "failed") != maxEvents {
		t.Errorf("got notifications %q", got)
	}
	r.wantNotifications(r.notifications(alertBatchWindow))
	for range 2 {
		r.ok(reportValue("S1", r.ok(submitRun(w, r.now)).ExecutionID, "1"))
	}
	r.wantNotifications(r.notifications(alertBatchWindow), "1 recovered m/flow")
	r.wantNotifications(r.notifications(alertBatchWindow))
}

// write stores a row directly, for states that no request would produce.
func (r *rig) write(row state.Row) {
	r.Helper()
	scratch := r.store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(row); return nil }); err != nil {
		r.Fatal(err)
	}
	if data, err := scratch.Entry(r.now).Encode(); err != nil || r.store.Apply(data) != nil {
		r.Fatal(err)
	}
}

// All jobs of a crontab are schedules of one workflow. The success of one must not hide that
// another still fails.
func TestSchedulesRecoverIndependently(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered, AlertNotFinished}, After: 60_000})
	for _, name := range []string{"backup", "hello"} {
		r.ok(&PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}})
	}
	start := func(schedule string) string {
		t.Helper()
		if schedule == "" {
			return r.ok(submitRun(w, r.now)).ExecutionID
		}
		id := r.ok(&RunSchedule{Workspace: w, Name: schedule}).RunID + ":1:1"
		r.drain()
		return id
	}
	failRun := func(schedule string) { t.Helper(); r.ok(failure(start(schedule), "no")) }
	succeedRun := func(schedule string) { t.Helper(); r.ok(reportValue("S1", start(schedule), "1")) }
	failRun("backup")
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 failed m/flow backup ValueError: no")
	succeedRun("hello")
	succeedRun("")
	r.wantNotifications(r.notifications(alertBatchWindow + 1))
	failRun("")
	succeedRun("hello")
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 failed m/flow ValueError: no")
	succeedRun("backup")
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 recovered m/flow backup")
	succeedRun("")
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 recovered m/flow")
	lateRun := start("hello")
	r.wantNotifications(r.notifications(60_000), "1 not-finished m/flow hello")
	r.ok(failure(lateRun, "no"))
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 failed m/flow hello ValueError: no")
	r.ok(&DeleteSchedule{Workspace: w, Name: "hello"})
	r.notifications(0)
	if reported := r.store.View().Alert("", "a").Reported; len(reported) > 0 {
		t.Errorf("the rule still records %q", reported)
	}
}

// A backfill has recovered once none of its values is failing.
func TestBackfillRecoversAsAWhole(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, backfillPlan(nil))
	r.ok(&PutAlert{Name: "a", On: []string{AlertFailed, AlertRecovered}, To: []byte("x")})
	finish := func(failingValue string) {
		t.Helper()
		for row := r.store.View().Schedule(w, "s"); len(row.Runs) > 0; row = r.store.View().Schedule(w, "s") {
			if fmt.Sprint(row.RunIndexes[0]) == failingValue {
				r.ok(failure(row.Runs[0]+":1:1", "no"))
			} else {
				r.ok(reportValue("S1", row.Runs[0]+":1:1", "1"))
			}
			r.drain()
			r.now += 1000
			r.ok(&EvaluateAlerts{})
		}
	}
	finish("1")
	r.wantNotifications(r.notifications(alertBatchWindow), "1 failed m/flow s ValueError: no")
	r.ok(&RunSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: "s"})
	r.drain()
	finish("")
	r.wantNotifications(r.notifications(alertBatchWindow), "1 recovered m/flow s")
}

// Earlier builds recorded which workflow was failing, but not which of its schedules.
func TestFailuresRecordedByEarlierBuild(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{}, {"backup"}, {"backup", "hello"}} {
		r, w := newAlertRig(t, PutAlert{On: []string{AlertRecovered}})
		for _, name := range names {
			r.ok(&PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}})
		}
		recorded := *r.store.View().Alert("", "a")
		recorded.Reported = []string{"failing " + w + " m/flow"}
		r.write(&recorded)
		r.ok(reportValue("S1", r.ok(submitRun(w, r.now)).ExecutionID, "1"))
		if len(names) <= 1 {
			r.wantNotifications(r.notifications(alertBatchWindow+1), "1 recovered m/flow")
		} else {
			r.wantNotifications(r.notifications(alertBatchWindow + 1)) // it is unknown which schedule failed
		}
	}
}

func TestOutcomesNotReportedAsFailures(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	limit := 1
	retried := submitRun(w, r.now)
	retried.Retries = &state.Retries{Limit: &limit}
	first := r.ok(retried)
	r.ok(failure(first.ExecutionID, "once"))
	cancelled := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(&Cancel{Workspace: w, Execution: cancelled})
	alertRun := submitRun(w, r.now)
	alertRun.ForAlert = true
	r.ok(failure(r.ok(alertRun).ExecutionID, "delivery failed"))
	r.wantNotifications(r.notifications(alertBatchWindow + 1))
	r.drain()
	r.ok(failure(first.RunID+":1:2", "twice"))
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 failed m/flow ValueError: twice")
}

func TestConditionsAreReportedOnce(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertNode, AlertDisk, AlertNotFinished}, After: 2 * UnreachableAfter})
	r.ok(&RecordMember{ID: "N1", Name: "host1", Schema: 2})
	root := r.ok(submitRun(w, r.now)).ExecutionID
	r.now += UnreachableAfter
	r.ok(&RecordMember{ID: "N1", Away: true})
	r.wantNotifications(r.notifications(59_000))
	r.wantNotifications(r.notifications(1000, "host2"), "3 disk host2 node host1 no node can reach it: restart it, or check its network not-finished m/flow")
	r.wantNotifications(r.notifications(60_000, "host2"))
	r.ok(&RecordMember{ID: "N1", Name: "host1", Schema: 2})
	r.ok(reportValue("S1", root, "1"))
	r.wantNotifications(r.notifications(1000), "1 back host1")
	r.wantNotifications(r.notifications(60_000))
	r.ok(&RecordMember{ID: "N1", Away: true})
	r.wantNotifications(r.notifications(60_000, "host2"), "2 disk host2 node host1 no node can reach it: restart it, or check its network")
	r.ok(&RecordMember{ID: "N2", Name: "older", Schema: 1}) // the older node would write the message without its text
	r.ok(&RecordMember{ID: "N1", Name: "host1", Schema: 2})
	r.wantNotifications(r.notifications(60_000, "host2"))
}

// The leader marks a node as unreachable after a minute without contact. That minute counts toward
// the alert's delay.
func TestUnreachableNodesAreReportedAfterAMinute(t *testing.T) {
	t.Parallel()
	for after, wait := range map[int64]int64{0: 0, 30_000: 0, 3 * UnreachableAfter: 2 * UnreachableAfter} {
		r, _ := newAlertRig(t, PutAlert{On: []string{AlertNode}, After: after})
		r.ok(&RecordMember{ID: "N1", Name: "host1"})
		r.ok(&RecordMember{ID: "N1", Away: true})
		if wait > 0 {
			r.wantNotifications(r.notifications(wait - 1))
			wait = 1
		}
		r.wantNotifications(r.notifications(wait), "1 node host1 no node can reach it: restart it, or check its network")
	}
}

func TestHeartbeatAlerts(t *testing.T) {
	t.Parallel()
	r, _ := newAlertRig(t, PutAlert{On: []string{AlertAlive}})
	for i, tt := range []struct {
		after int64
		want  int
	}{{0, 1}, {10 * 60_000, 1}, {5*60_000 - 1, 0}, {1, 1}} {
		r.now += tt.after
		r.ok(&EvaluateAlerts{})
		pending := slices.Collect(r.store.View().Notifications())
		if len(pending) != tt.want {
			t.Errorf("evaluation %d: %d notifications, want %d", i, len(pending), tt.want)
		}
		if i > 0 && len(pending) > 0 { // the first was in flight for ten minutes
			r.ok(&SettleNotification{ID: pending[0].ID})
		}
	}
	r.refused(CodeBadRequest, &PutAlert{Name: "both", On: []string{AlertAlive, AlertFailed}, To: []byte("x")})
}

// A workflow fails with the error of a task that it called, after catching the error of another
// task.
func TestFailureOrigin(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	root := r.ok(submitRun(w, r.now)).ExecutionID
	caught, uncaught := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID
	for _, failing := range []struct{ id, message string }{{caught, "caught"}, {uncaught, "broken"}, {root, "broken"}} {
		r.now++
		r.ok(&ReportResult{Session: "S1", Execution: failing.id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: failing.message}}})
	}
	id, _ := state.ParseExecutionID(root)
	if e := Origin(r.store.View(), id.Run); e == nil || e.ID().String() != uncaught {
		t.Errorf("the error was raised in %v, want %s", e, uncaught)
	}
	rerun := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: w, Step: id.StepID().String()}).ExecutionID
	r.ok(&ReportResult{Session: "S1", Execution: rerun, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: "early"}}})
	if e := Origin(r.store.View(), id.Run); e == nil || e.ID().String() != rerun {
		t.Errorf("after a rerun, the error was raised in %v, want %s", e, rerun)
	}
}

func TestPersistentFaultsAreReported(t *testing.T) {
	t.Parallel()
	r, _ := newAlertRig(t, PutAlert{On: []string{AlertNode}})
	evaluate := func(after int64, faults ...NodeFault) (content string) {
		r.now += after
		r.ok(&EvaluateAlerts{Faults: faults})
		for n := range r.store.View().Notifications() {
			content = string(n.Content)
			r.ok(&SettleNotification{ID: n.ID})
		}
		return content
	}
	clock := NodeFault{Kind: "clock", Node: "N1", Name: "host1", Text: "the clock of host1 is wrong", Since: r.now}
	duplicate := clock
	duplicate.Since += 1000 // another node observed it later
	if content := evaluate(minFaultDuration-1, clock, duplicate); content != "" {
		t.Errorf("too early: %s", content)
	}
	if content := evaluate(1, clock, duplicate); !strings.Contains(content, "the clock of host1 is wrong") || !strings.Contains(content, `"count":1`) {
		t.Errorf("got notification: %s", content)
	}
	if content := evaluate(minFaultDuration, clock, duplicate); content != "" {
		t.Errorf("reported again: %s", content)
	}
}

// A growing number of runs are late. This produces one notification every ten seconds, and fewer
// while deliveries are failing.
func TestLateRunNotificationsAreRateLimited(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertNotFinished}, After: 1000})
	submitLateRuns := func(seconds int64) (sent int) {
		t.Helper()
		for range seconds / 3 {
			r.ok(submitRun(w, r.now))
			r.now += 3000
			r.ok(&EvaluateAlerts{})
		}
		for range r.store.View().Notifications() {
			sent++
		}
		return sent
	}
	if n := submitLateRuns(60); n < 4 || n > 6 {
		t.Errorf("%d notifications in a minute", n)
	}
	for n := range r.store.View().Notifications() {
		r.ok(&SettleNotification{ID: n.ID, Trouble: "refused", GivenUp: true})
	}
	if n := submitLateRuns(1800); n < 2 || n > 3 {
		t.Errorf("%d notifications in half an hour of failed deliveries", n)
	}
}

// When there are too many conditions of one kind to record, the other kinds must still be reported.
func TestManyLateRunsDoNotHideOtherConditions(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertNotFinished, AlertDisk}, After: 1000})
	for range maxReportedConditions + 10 {
		r.ok(submitRun(w, r.now))
	}
	got := r.notifications(60_000)
	if len(got) != 1 || !strings.HasPrefix(got[0], fmt.Sprint(maxReportedConditions, " not-finished m/flow")) || strings.Count(got[0], "1000 of 1010") != 1 {
		t.Errorf("got notifications %.300q", got)
	}
	r.wantNotifications(r.notifications(60_000, "host2"), "1 disk host2")
}

func TestMissedSchedulesAreReported(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.ok(&PutAlert{Name: "a", On: []string{AlertMissed}, To: []byte("x")})
	r.advanceTo("12:35:00")
	r.wantOutcomes(w, "12:10-12:30 missed, 12:30 missed")
	r.wantNotifications(r.notifications(1000))
	r.wantNotifications(r.notifications(alertBatchWindow), "2 missed m/flow s schedule s missed 2026-01-01 12:10 UTC and later times missed m/flow s schedule s missed 2026-01-01 12:30 UTC")
	r.wantNotifications(r.notifications(alertBatchWindow))
	stuck := *r.store.View().Schedule(w, "s")
	stuck.Paused, stuck.Reason = true, "cannot start a run: x"
	r.write(&stuck)
	r.wantNotifications(r.notifications(1000), "1 missed m/flow s schedule s is paused: cannot start a run: x")
	r.wantNotifications(r.notifications(alertBatchWindow))
	r.ok(&DeleteSchedule{Workspace: w, Name: "s"})
	r.wantNotifications(r.notifications(alertBatchWindow))
	if reported := r.store.View().Alert("", "a").Reported; len(reported) > 0 {
		t.Errorf("the rule still records %q", reported)
	}
}

func TestAlertsDeclaredInCode(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertNotStarted, AlertNotFinished}})
	register := func(version string, settings *state.AlertSettings) {
		t.Helper()
		r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Definition: []byte(version), Watch: settings}}}}})
	}
	register("1", &state.AlertSettings{LateAfter: 1000, Deadline: 60_000, OnFailure: "m/page"})
	root := r.ok(submitRun(w, r.now)).ExecutionID
	r.wantNotifications(r.notifications(59_999))
	r.wantNotifications(r.notifications(1), "1 not-finished m/flow")
	r.ok(failure(root, "no"))
	r.wantNotifications(r.notifications(alertBatchWindow+1), "1 failed m/flow ValueError: no")
	if a := r.store.View().Alert(w, "m/flow"); a == nil || a.FailureHandler != "m/page" {
		t.Errorf("the rule is %+v", a)
	}
	r.refused(CodeBadRequest, &DeleteAlert{Workspace: w, Name: "m/flow"})
	register("2", nil)
	if a := r.store.View().Alert(w, "m/flow"); a != nil {
		t.Errorf("the rule was not deleted: %+v", a)
	}
}

// Runs may be archived within a second, before the leader evaluates alerts.
func TestArchivingReportsFailures(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	r.ok(failure(r.ok(submitRun(w, r.now)).ExecutionID, "no"))
	r.now += 1000
	r.ok(&PackRuns{File: PackFile{ID: "P1"}, Workspace: w, Before: r.now})
	r.wantNotifications(r.notifications(0), "1 failed m/flow ValueError: no")
}

func TestIdleMeshWritesNothing(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertNode}})
	r.ok(reportValue("S1", r.ok(submitRun(w, r.now)).ExecutionID, "1"))
	r.now += alertBatchWindow
	scratch := r.store.Scratch()
	Step(scratch, Input{Now: r.now, Random: r.ids, Soft: r.soft, Requests: []Request{&EvaluateAlerts{}}})
	if !scratch.Empty() {
		t.Error("evaluating alerts wrote to the store")
	}
}

func TestAlertRequests(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	rule := func(change func(*PutAlert)) *PutAlert {
		p := &PutAlert{Name: "a", On: []string{AlertFailed}, To: []byte("x")}
		change(p)
		return p
	}
	for name, change := range map[string]func(*PutAlert){
		"duplicate name":            func(*PutAlert) {},
		"no name":                   func(p *PutAlert) { p.Name = "" },
		"no kind":                   func(p *PutAlert) { p.On = nil },
		"an unknown kind":           func(p *PutAlert) { p.Name, p.On = "b", []string{"x"} },
		"node alert for a workflow": func(p *PutAlert) { p.Name, p.On, p.Workflow = "b", []string{AlertNode}, "m/flow" },
	} {
		t.Run(name, func(t *testing.T) { r.refused(CodeBadRequest, rule(change)) })
	}
	r.refused(CodeNotFound, rule(func(p *PutAlert) { p.Workspace = "W?" }))
	r.ok(rule(func(p *PutAlert) { p.Workspace = w })) // names are scoped to a workspace
	r.ok(&TestAlert{Name: "a"})
	r.ok(&DeleteAlert{Name: "a"})
	for range r.store.View().Notifications() {
		t.Error("a notification outlived its alert")
	}
	r.refused(CodeNotFound, &DeleteAlert{Name: "a"})
	r.refused(CodeNotFound, &TestAlert{Name: "a"})
}

func TestArchivedWorkspacesHaveNoAlerts(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	r.ok(&PutAlert{Workspace: w, Name: "b", On: []string{AlertFailed}, To: []byte("x")})
	r.ok(&TestAlert{Workspace: w, Name: "b"})
	r.ok(&TestAlert{Name: "a"})
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	remaining := ""
	for a := range r.store.View().Alerts() {
		remaining += a.Name
	}
	for n := range r.store.View().Notifications() {
		remaining += " notification for " + n.Alert
	}
	if remaining != "a notification for a" {
		t.Errorf("remaining: %q", remaining)
	}
}

func TestUndeliveredNotificationsAreKept(t *testing.T) {
	t.Parallel()
	r, _ := newAlertRig(t, PutAlert{On: []string{AlertFailed}})
	id := r.ok(&TestAlert{Name: "a"}).NotificationID
	r.ok(&SettleNotification{ID: id, Trouble: "refused"})
	if a, n := r.store.View().Alert("", "a"), r.store.View().Notification(id); n == nil || n.LastError != "refused" || a.LastError != "refused" || a.SentAt != 0 {
		t.Errorf("alert = %+v, notification = %+v", a, n)
	}
	r.ok(&SettleNotification{ID: id})
	if a := r.store.View().Alert("", "a"); r.store.View().Notification(id) != nil || a.LastError != "" || a.SentAt != r.now {
		t.Errorf("alert = %+v", a)
	}
}
