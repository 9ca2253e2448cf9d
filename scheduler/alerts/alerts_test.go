package alerts_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestFailuresAreBatchedAndReportedOnce(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered}})
	for range 30 {
		r.OK(rig.Failure(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "no\nstore"))
	}
	r.WantNotifications(r.Notifications(1000))
	got := r.Notifications(alerts.AlertBatchWindow)
	if len(got) != 1 || !strings.HasPrefix(got[0], "30 failed m/flow ValueError: no failed m/flow") || strings.Count(got[0], "failed") != alerts.MaxEvents {
		t.Errorf("got notifications %q", got)
	}
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
	for range 2 {
		r.OK(rig.ReportValue("S1", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "1"))
	}
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 recovered m/flow")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
}

// All jobs of a crontab are schedules of one workflow. The success of one must not hide that
// another still fails.
func TestSchedulesRecoverIndependently(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered, alerts.AlertNotFinished}, After: 60_000})
	for _, name := range []string{"backup", "hello"} {
		r.OK(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}})
	}
	start := func(schedule string) string {
		t.Helper()
		if schedule == "" {
			return r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
		}
		id := r.OK(&schedules.RunSchedule{Workspace: w, Name: schedule}).RunID + ":1:1"
		r.Drain()
		return id
	}
	failRun := func(schedule string) { t.Helper(); r.OK(rig.Failure(start(schedule), "no")) }
	succeedRun := func(schedule string) { t.Helper(); r.OK(rig.ReportValue("S1", start(schedule), "1")) }
	failRun("backup")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 failed m/flow backup ValueError: no")
	succeedRun("hello")
	succeedRun("")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow + 1))
	failRun("")
	succeedRun("hello")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 failed m/flow ValueError: no")
	succeedRun("backup")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 recovered m/flow backup")
	succeedRun("")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 recovered m/flow")
	lateRun := start("hello")
	r.WantNotifications(r.Notifications(60_000), "1 not-finished m/flow hello")
	r.OK(rig.Failure(lateRun, "no"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 failed m/flow hello ValueError: no")
	r.OK(&schedules.DeleteSchedule{Workspace: w, Name: "hello"})
	r.Notifications(0)
	if reported := r.Store.View().Alert("", "a").Reported; len(reported) > 0 {
		t.Errorf("the rule still records %q", reported)
	}
}

// A backfill has recovered once none of its values is failing.
func TestBackfillRecoversAsAWhole(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(nil))
	r.OK(&alerts.PutAlert{Name: "a", On: []string{alerts.AlertFailed, alerts.AlertRecovered}, To: []byte("x")})
	finish := func(failingValue string) {
		t.Helper()
		for row := r.Store.View().Schedule(w, "s"); len(row.Runs) > 0; row = r.Store.View().Schedule(w, "s") {
			if fmt.Sprint(row.RunIndexes[0]) == failingValue {
				r.OK(rig.Failure(row.Runs[0]+":1:1", "no"))
			} else {
				r.OK(rig.ReportValue("S1", row.Runs[0]+":1:1", "1"))
			}
			r.Drain()
			r.Now += 1000
			r.OK(&alerts.EvaluateAlerts{})
		}
	}
	finish("1")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 failed m/flow s ValueError: no")
	r.OK(&schedules.RunSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "s"})
	r.Drain()
	finish("")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 recovered m/flow s")
}

func TestFailuresRecordedByEarlierBuild(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{}, {"backup"}, {"backup", "hello"}} {
		r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertRecovered}})
		plan := state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}
		for _, name := range names {
			r.OK(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: plan})
		}
		recorded := *r.Store.View().Alert("", "a")
		recorded.Reported = []string{"failing " + w + " m/flow"}
		r.Write(&recorded)
		r.Migrate()
		root := r.OK(rig.SubmitRun(w, r.Now))
		if len(names) > 0 {
			scheduled := *r.Store.View().Run(root.RunID)
			scheduled.Schedule = names[0]
			r.Write(&scheduled)
		}
		r.OK(rig.ReportValue("S1", root.ExecutionID, "1"))
		if len(names) <= 1 {
			want := strings.Join(append([]string{"1 recovered m/flow"}, names...), " ")
			r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), want)
		} else {
			r.WantNotifications(r.Notifications(alerts.AlertBatchWindow + 1)) // it is unknown which schedule failed
		}
	}
}

func TestOutcomesNotReportedAsFailures(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	limit := 1
	retried := rig.SubmitRun(w, r.Now)
	retried.Retries = &state.Retries{Limit: &limit}
	first := r.OK(retried)
	r.OK(rig.Failure(first.ExecutionID, "once"))
	cancelled := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(&runs.Cancel{Workspace: w, Execution: cancelled})
	alertRun := rig.SubmitRun(w, r.Now)
	alertRun.ForAlert = true
	r.OK(rig.Failure(r.OK(alertRun).ExecutionID, "delivery failed"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow + 1))
	r.Drain()
	r.OK(rig.Failure(first.RunID+":1:2", "twice"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 failed m/flow ValueError: twice")
}

func TestConditionsAreReportedOnce(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNode, alerts.AlertDisk, alerts.AlertNotFinished}, After: 2 * membership.UnreachableAfter})
	r.OK(&membership.RecordMember{ID: "N1", Name: "host1"})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.Now += membership.UnreachableAfter
	r.OK(&membership.RecordMember{ID: "N1", Away: true})
	r.WantNotifications(r.Notifications(59_000))
	r.WantNotifications(r.Notifications(1000, "host2"), "3 disk host2 node host1 no node can reach it: restart it, or check its network not-finished m/flow")
	r.WantNotifications(r.Notifications(60_000, "host2"))
	r.OK(&membership.RecordMember{ID: "N1", Name: "host1"})
	r.OK(rig.ReportValue("S1", root, "1"))
	r.WantNotifications(r.Notifications(1000), "1 back host1")
	r.WantNotifications(r.Notifications(60_000))
	r.OK(&membership.RecordMember{ID: "N1", Away: true})
	r.WantNotifications(r.Notifications(60_000, "host2"), "2 disk host2 node host1 no node can reach it: restart it, or check its network")

}

// The leader marks a node as unreachable after a minute without contact. That minute counts toward
// the alert's delay.
func TestUnreachableNodesAreReportedAfterAMinute(t *testing.T) {
	t.Parallel()
	for after, wait := range map[int64]int64{0: 0, 30_000: 0, 3 * membership.UnreachableAfter: 2 * membership.UnreachableAfter} {
		r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNode}, After: after})
		r.OK(&membership.RecordMember{ID: "N1", Name: "host1"})
		r.OK(&membership.RecordMember{ID: "N1", Away: true})
		if wait > 0 {
			r.WantNotifications(r.Notifications(wait - 1))
			wait = 1
		}
		r.WantNotifications(r.Notifications(wait), "1 node host1 no node can reach it: restart it, or check its network")
	}
}

func TestHeartbeatAlerts(t *testing.T) {
	t.Parallel()
	r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertAlive}})
	for i, tt := range []struct {
		after int64
		want  int
	}{{0, 1}, {10 * 60_000, 1}, {5*60_000 - 1, 0}, {1, 1}} {
		r.Now += tt.after
		r.OK(&alerts.EvaluateAlerts{})
		pending := slices.Collect(r.Store.View().Notifications())
		if len(pending) != tt.want {
			t.Errorf("evaluation %d: %d notifications, want %d", i, len(pending), tt.want)
		}
		if i > 0 && len(pending) > 0 { // the first was in flight for ten minutes
			r.OK(&alerts.SettleNotification{ID: pending[0].ID})
		}
	}
	r.Refused(core.CodeBadRequest, &alerts.PutAlert{Name: "both", On: []string{alerts.AlertAlive, alerts.AlertFailed}, To: []byte("x")})
}

// A workflow fails with the error of a task that it called, after catching the error of another
// task.
func TestFailureOrigin(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	caught, uncaught := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	for _, failing := range []struct{ id, message string }{{caught, "caught"}, {uncaught, "broken"}, {root, "broken"}} {
		r.Now++
		r.OK(&executions.ReportResult{Session: "S1", Execution: failing.id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: failing.message}}})
	}
	id, _ := state.ParseExecutionID(root)
	if e := query.Origin(r.Store.View(), id.Run); e == nil || e.ID().String() != uncaught {
		t.Errorf("the error was raised in %v, want %s", e, uncaught)
	}
	rerun := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: id.StepID().String()}).ExecutionID
	r.OK(&executions.ReportResult{Session: "S1", Execution: rerun, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: "early"}}})
	if e := query.Origin(r.Store.View(), id.Run); e == nil || e.ID().String() != rerun {
		t.Errorf("after a rerun, the error was raised in %v, want %s", e, rerun)
	}
}

func TestPersistentFaultsAreReported(t *testing.T) {
	t.Parallel()
	r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNode}})
	evaluate := func(after int64, faults ...alerts.NodeFault) (content string) {
		r.Now += after
		r.OK(&alerts.EvaluateAlerts{Faults: faults})
		for n := range r.Store.View().Notifications() {
			content = string(n.Content)
			r.OK(&alerts.SettleNotification{ID: n.ID})
		}
		return content
	}
	clock := alerts.NodeFault{Kind: "clock", Node: "N1", Name: "host1", Text: "the clock of host1 is wrong", Since: r.Now}
	duplicate := clock
	duplicate.Since += 1000 // another node observed it later
	if content := evaluate(alerts.MinFaultDuration-1, clock, duplicate); content != "" {
		t.Errorf("too early: %s", content)
	}
	if content := evaluate(1, clock, duplicate); !strings.Contains(content, "the clock of host1 is wrong") || !strings.Contains(content, `"count":1`) {
		t.Errorf("got notification: %s", content)
	}
	if content := evaluate(alerts.MinFaultDuration, clock, duplicate); content != "" {
		t.Errorf("reported again: %s", content)
	}
}

// A growing number of runs are late. This produces one notification every ten seconds, and fewer
// while deliveries are failing.
func TestLateRunNotificationsAreRateLimited(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNotFinished}, After: 1000})
	submitLateRuns := func(seconds int64) (sent int) {
		t.Helper()
		for range seconds / 3 {
			r.OK(rig.SubmitRun(w, r.Now))
			r.Now += 3000
			r.OK(&alerts.EvaluateAlerts{})
		}
		for range r.Store.View().Notifications() {
			sent++
		}
		return sent
	}
	if n := submitLateRuns(60); n < 4 || n > 6 {
		t.Errorf("%d notifications in a minute", n)
	}
	for n := range r.Store.View().Notifications() {
		r.OK(&alerts.SettleNotification{ID: n.ID, Trouble: "refused", GivenUp: true})
	}
	if n := submitLateRuns(1800); n < 2 || n > 3 {
		t.Errorf("%d notifications in half an hour of failed deliveries", n)
	}
}

// When there are too many conditions of one kind to record, the other kinds must still be reported.
func TestManyLateRunsDoNotHideOtherConditions(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNotFinished, alerts.AlertDisk}, After: 1000})
	for range alerts.MaxReportedConditions + 10 {
		r.OK(rig.SubmitRun(w, r.Now))
	}
	got := r.Notifications(60_000)
	if len(got) != 1 || !strings.HasPrefix(got[0], fmt.Sprint(alerts.MaxReportedConditions, " not-finished m/flow")) || strings.Count(got[0], "1000 of 1010") != 1 {
		t.Errorf("got notifications %.300q", got)
	}
	r.WantNotifications(r.Notifications(60_000, "host2"), "1 disk host2")
}

func TestMissedSchedulesAreReported(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.OK(&alerts.PutAlert{Name: "a", On: []string{alerts.AlertMissed}, To: []byte("x")})
	r.AdvanceTo("12:35:00")
	r.WantOutcomes(w, "12:10-12:30 missed, 12:30 missed")
	r.WantNotifications(r.Notifications(1000))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "2 missed m/flow s schedule s missed 2026-01-01 12:10 UTC and later times missed m/flow s schedule s missed 2026-01-01 12:30 UTC")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
	stuck := *r.Store.View().Schedule(w, "s")
	stuck.Paused, stuck.Reason = true, "cannot start a run: x"
	r.Write(&stuck)
	r.WantNotifications(r.Notifications(1000), "1 missed m/flow s schedule s is paused: cannot start a run: x")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
	r.OK(&schedules.DeleteSchedule{Workspace: w, Name: "s"})
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
	if reported := r.Store.View().Alert("", "a").Reported; len(reported) > 0 {
		t.Errorf("the rule still records %q", reported)
	}
}

func TestAlertsDeclaredInCode(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertNotStarted, alerts.AlertNotFinished}})
	register := func(version string, settings *state.AlertSettings) {
		t.Helper()
		r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte(version), Watch: settings}}}}})
	}
	register("1", &state.AlertSettings{LateAfter: 1000, Deadline: 60_000, OnFailure: "m/page"})
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.WantNotifications(r.Notifications(59_999))
	r.WantNotifications(r.Notifications(1), "1 not-finished m/flow")
	r.OK(rig.Failure(root, "no"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow+1), "1 failed m/flow ValueError: no")
	if a := r.Store.View().Alert(w, "m/flow"); a == nil || a.FailureHandler != "m/page" {
		t.Errorf("the rule is %+v", a)
	}
	r.Refused(core.CodeBadRequest, &alerts.DeleteAlert{Workspace: w, Name: "m/flow"})
	register("2", nil)
	if a := r.Store.View().Alert(w, "m/flow"); a != nil {
		t.Errorf("the rule was not deleted: %+v", a)
	}
}

// Runs may be archived within a second, before the leader evaluates alerts.
func TestArchivingReportsFailures(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	r.OK(rig.Failure(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "no"))
	r.Now += 1000
	r.OK(&packs.PackRuns{File: packs.PackFile{ID: "P1"}, Workspace: w, Before: r.Now})
	r.WantNotifications(r.Notifications(0), "1 failed m/flow ValueError: no")
}

func TestIdleMeshWritesNothing(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertNode}})
	r.OK(rig.ReportValue("S1", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "1"))
	r.Now += alerts.AlertBatchWindow
	scratch := r.Store.Scratch()
	scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft, Requests: []core.Request{&alerts.EvaluateAlerts{}}})
	if !scratch.Empty() {
		t.Error("evaluating alerts wrote to the store")
	}
}

func TestAlertRequests(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	rule := func(change func(*alerts.PutAlert)) *alerts.PutAlert {
		p := &alerts.PutAlert{Name: "a", On: []string{alerts.AlertFailed}, To: []byte("x")}
		change(p)
		return p
	}
	for name, change := range map[string]func(*alerts.PutAlert){
		"duplicate name":            func(*alerts.PutAlert) {},
		"no name":                   func(p *alerts.PutAlert) { p.Name = "" },
		"no kind":                   func(p *alerts.PutAlert) { p.On = nil },
		"an unknown kind":           func(p *alerts.PutAlert) { p.Name, p.On = "b", []string{"x"} },
		"node alert for a workflow": func(p *alerts.PutAlert) { p.Name, p.On, p.Workflow = "b", []string{alerts.AlertNode}, "m/flow" },
	} {
		t.Run(name, func(t *testing.T) { r.Refused(core.CodeBadRequest, rule(change)) })
	}
	r.Refused(core.CodeNotFound, rule(func(p *alerts.PutAlert) { p.Workspace = "W?" }))
	r.OK(rule(func(p *alerts.PutAlert) { p.Workspace = w })) // names are scoped to a workspace
	r.OK(&alerts.TestAlert{Name: "a"})
	r.OK(&alerts.DeleteAlert{Name: "a"})
	for range r.Store.View().Notifications() {
		t.Error("a notification outlived its alert")
	}
	r.Refused(core.CodeNotFound, &alerts.DeleteAlert{Name: "a"})
	r.Refused(core.CodeNotFound, &alerts.TestAlert{Name: "a"})
}

func TestArchivedWorkspacesHaveNoAlerts(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	r.OK(&alerts.PutAlert{Workspace: w, Name: "b", On: []string{alerts.AlertFailed}, To: []byte("x")})
	r.OK(&alerts.TestAlert{Workspace: w, Name: "b"})
	r.OK(&alerts.TestAlert{Name: "a"})
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	remaining := ""
	for a := range r.Store.View().Alerts() {
		remaining += a.Name
	}
	for n := range r.Store.View().Notifications() {
		remaining += " notification for " + n.Alert
	}
	if remaining != "a notification for a" {
		t.Errorf("remaining: %q", remaining)
	}
}

func TestUndeliveredNotificationsAreKept(t *testing.T) {
	t.Parallel()
	r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed}})
	id := r.OK(&alerts.TestAlert{Name: "a"}).NotificationID
	r.OK(&alerts.SettleNotification{ID: id, Trouble: "refused"})
	if a, n := r.Store.View().Alert("", "a"), r.Store.View().Notification(id); n == nil || n.LastError != "refused" || a.LastError != "refused" || a.SentAt != 0 {
		t.Errorf("alert = %+v, notification = %+v", a, n)
	}
	r.OK(&alerts.SettleNotification{ID: id})
	if a := r.Store.View().Alert("", "a"); r.Store.View().Notification(id) != nil || a.LastError != "" || a.SentAt != r.Now {
		t.Errorf("alert = %+v", a)
	}
}

func TestRunWaitingForNodeIsReportedAsMissed(t *testing.T) {
	t.Parallel()
	r, _, serve := rig.NewUnmetRig(t, "")
	r.OK(&alerts.PutAlert{RequestID: rig.ULIDAt(r.Now), Name: "a", On: []string{alerts.AlertMissed}, To: []byte("x")})
	serve("a", state.Amounts{"cpus": state.AmountUnit}, nil)
	r.AdvanceTo("12:10:00")
	r.WantNotifications(r.Notifications(alerts.UnschedulableGracePeriod - 1))
	r.WantNotifications(r.Notifications(1), "1 missed m/flow s the run of schedule s is waiting: no node that serves the workflow m/flow has cpus=1, which it needs: S1 has none")
	r.WantNotifications(r.Notifications(60_000))

}
