package triggers_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// joinRig has workflows in module m, of which "down" follows others. It starts on Thursday, 2026-01-01.
type joinRig struct {
	*rig.Rig
	w       string
	seen    map[string]bool
	results int
}

// joinFlow defines a workflow as in `a(day,region="eu")`, with an optional cron expression and zone.
func joinFlow(text string, timing ...string) core.WorkflowDefinition {
	name, list, _ := strings.Cut(strings.TrimSuffix(text, ")"), "(")
	parameters := []map[string]string{}
	for _, p := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) {
		name, fallback, hasDefault := strings.Cut(p, "=")
		parameters = append(parameters, map[string]string{"name": name})
		if hasDefault {
			parameters[len(parameters)-1]["default"] = fallback
		}
	}
	definition, _ := json.Marshal(map[string]any{"parameters": parameters, "timing": timing})
	w := core.WorkflowDefinition{Name: name, Definition: definition}
	if len(timing) > 0 {
		w.Schedule = &state.Plan{Cron: timing[0], Zone: strings.Join(timing[1:], ""), Overlap: state.OverlapAllow}
	}
	return w
}

func joinAfter(text string, source state.Source, upstream ...string) core.WorkflowDefinition {
	w := joinFlow(text)
	source.Kind = state.SourceFinished
	for _, name := range upstream {
		source.What = append(source.What, "m/"+name)
	}
	w.Trigger = &source
	return w
}

func joinAll(text string) core.WorkflowDefinition {
	return joinAfter(text, state.Source{All: true, Name: "join"}, "a", "b")
}

func newJoinRig(t *testing.T, workflows ...core.WorkflowDefinition) *joinRig {
	t.Parallel()
	r := &joinRig{Rig: rig.New(t), seen: map[string]bool{}}
	r.Now = time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC).UnixMilli()
	r.w = r.Workspace()
	r.Accepted(r.registration(workflows...))
	return r
}

// newOldJoinRig returns a mesh in which a success of a(1) waits in the trigger of down, without a period, as
// version 0.6.0 has stored it.
func newOldJoinRig(t *testing.T) (r *joinRig, run string) {
	r = newJoinRig(t, joinFlow("a(day)"), joinFlow("b(day)"))
	run = r.succeed("a", "1")
	r.Accepted(r.registration(joinFlow("a(day)"), joinFlow("b(day)"), joinAll("down(day)")))
	trigger := *r.Store.View().Trigger(r.w, "m/down")
	trigger.Succeeded = map[string]string{"m/a": run}
	r.Write(&trigger)
	return r, run
}

func (r *joinRig) registration(workflows ...core.WorkflowDefinition) core.Request {
	return &deployments.RegisterManifests{
		Workspace: r.w,
		Modules:   []core.ModuleManifest{{Module: "m", Workflows: workflows}},
	}
}

func (r *joinRig) submit(name string, arguments ...string) string {
	r.Helper()
	r.Now++
	q := rig.SubmitRun(r.w, r.Now)
	q.Target = name
	for _, argument := range arguments {
		q.Arguments = append(q.Arguments, state.Value{Data: []byte(argument)})
	}
	run := r.OK(q).RunID
	r.seen[run] = true
	return run
}

// finish gives a run a result that no other has.
func (r *joinRig) finish(run string) string {
	r.Helper()
	r.Now++
	r.results++
	result := &state.Value{Data: fmt.Append(nil, r.results)}
	r.OK(
		&repair.RepairStep{
			RequestID: rig.ULIDAt(r.Now),
			Workspace: r.w,
			Step:      run + ":1",
			Result:    result,
			Repeat:    true,
		},
	)
	return run
}

func (r *joinRig) succeed(name string, arguments ...string) string {
	r.Helper()
	return r.finish(r.submit(name, arguments...))
}

// due advances to a time such as "2 03:00", and returns the run that a workflow's schedule starts then.
func (r *joinRig) due(name, clock string) string {
	r.Helper()
	r.AdvanceTo(clock + ":00")
	for run := range r.Store.View().RunsByTarget(r.w, "m", name, 0, "") {
		if run.ScheduledAt == r.Now {
			return run.ID
		}
	}
	r.Fatalf("%s has no run at %s", name, clock)
	return ""
}

// started finishes the new runs of a workflow, and compares their periods, times and arguments.
func (r *joinRig) started(name string, want ...string) {
	r.Helper()
	v := r.Store.View()
	var got []string
	for run := range v.RunsByTarget(r.w, "m", name, 0, "") {
		if r.seen[run.ID] {
			continue
		}
		r.seen[run.ID] = true
		text := describeJoinKey(query.PeriodKeyOf(v, run))
		if run.ScheduledAt != 0 {
			text += time.UnixMilli(run.ScheduledAt).UTC().Format(" at 2 15:04")
		}
		for _, argument := range v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
			if data := string(argument.Data); strings.Contains(data, `"m/a"`) {
				text += " runs"
			} else {
				text += " " + data
			}
		}
		got = append(got, strings.TrimSpace(text))
		r.finish(run.ID)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.Fatalf("%s has started %q, want %q", name, got, want)
	}
}

func describeJoinKey(key state.PeriodKey) string {
	if key.Unit == "" {
		return key.Arguments
	}
	return key.Unit + time.UnixMilli(key.Time).UTC().Format(" Jan 2") + key.Arguments
}

func (r *joinRig) unmatched(want ...string) {
	r.Helper()
	v := r.Store.View()
	var got []string
	for t := range v.CompletionTriggers(r.w) {
		for _, entry := range triggers.UnmatchedSuccesses(v, t, r.Now) {
			got = append(got, fmt.Sprint(describeJoinKey(entry.PeriodKey), " ", entry.Awaited, " ", entry.IsOverdue))
		}
	}
	if !slices.Equal(got, want) {
		r.Fatalf("unmatched: %q, want %q", got, want)
	}
}

func (r *joinRig) statuses(want ...periods.Status) []periods.Entry {
	r.Helper()
	entries := periods.NewBoard(r.Store.View(), r.w).Entries("m", "down")
	var got []periods.Status
	for _, entry := range entries {
		got = append(got, entry.Status)
	}
	if !slices.Equal(got, want) {
		r.Fatalf("the periods are %v, want %v", got, want)
	}
	return entries
}

func TestJoinOnSharedParameters(t *testing.T) {
	r := newJoinRig(
		t,
		joinFlow("a(day,dry_run=false,x=1)"),
		joinFlow("b(dry_run=false,day=null)"),
		joinAll("down(day)"),
	)
	date := `{"type":"date","value":"2026-01-01"}`
	r.succeed("a", date, "false", "7")
	r.succeed("a", `"2026-01-02"`)
	r.succeed("b", "false", `"2026-01-02"`)
	r.started("down", `{"day":"2026-01-02"} "2026-01-02"`)
	r.unmatched(`{"day":"2026-01-01"} [m/b] false`)
	r.AdvanceTo("2 01:00:00")
	r.unmatched(`{"day":"2026-01-01"} [m/b] true`)
	r.succeed("b", "false", date)
	r.started("down", `{"day":"2026-01-01"} `+date)
	r.unmatched()

	r.succeed("a", `"2026-01-02"`)
	r.started("down", `{"day":"2026-01-02"} "2026-01-02"`)
	r.succeed("down", `"2026-01-02"`)
	if entries := r.statuses(periods.Done, periods.Done); len(entries[1].Uses) != 2 {
		t.Errorf("a manual run has used %v, want both upstream periods", entries[1].Uses)
	}
}

func TestJoinMatchesDefaultWithRequiredParameter(t *testing.T) {
	r := newJoinRig(t, joinFlow(`a(region="eu")`), joinFlow("b(region)"), joinAll(`down(runs,other=1,region="us")`))
	r.succeed("b", `"eu"`)
	r.succeed("a")
	r.started("down", `{"region":"eu"} runs {"type":"default"} "eu"`)
}

func TestJoinOnDayOfSchedules(t *testing.T) {
	r := newJoinRig(
		t,
		joinFlow("a(day=null)", "0 1 * * *"),
		joinFlow("b(day=null)", "0 23 * * 1-5", "America/New_York"),
		joinAll("down(runs)"),
	)
	r.finish(r.due("a", "1 01:00"))
	r.finish(r.due("a", "2 01:00"))
	r.unmatched("day Jan 2 [m/b] false", "day Jan 1 [m/b] false")
	late := r.due("b", "2 04:00")
	r.finish(r.due("a", "3 01:00"))
	r.finish(r.due("b", "3 04:00"))
	r.started("down", "day Jan 2 at 2 01:00 runs")
	r.unmatched("day Jan 1 [m/b] true") // b is not due on Saturday
	r.finish(late)
	r.started("down", "day Jan 1 at 1 01:00 runs")
	r.statuses(periods.Done, periods.Done, periods.Dismissed)
}

func TestJoinCountsTimeOfScheduledArguments(t *testing.T) {
	a := joinFlow("a(region)", "0 1 * * *")
	b := joinFlow("b(region)", "0 3 * * *")
	a.Schedule.Arguments = []state.Value{{Data: []byte(`"eu"`)}}
	b.Schedule.Arguments = a.Schedule.Arguments
	r := newJoinRig(t, a, b, joinAll("down(region)"))
	r.finish(r.due("a", "1 01:00"))
	r.finish(r.due("b", "1 03:00"))
	r.started("down", `day Jan 1{"region":"eu"} at 1 01:00 "eu"`)
	r.finish(r.due("a", "2 01:00"))
	r.started("down")
	r.succeed("b", `"eu"`)
	r.started("down", `day Jan 2{"region":"eu"} at 2 01:00 "eu"`)
}

func TestJoinKeepsRoundsWithinDay(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "0 1,13 * * *"), joinFlow("b()", "0 3,15 * * *"), joinAll("down(runs)"))
	r.finish(r.due("a", "1 01:00"))
	r.finish(r.due("b", "1 03:00"))
	r.started("down", "day Jan 1 at 1 01:00 runs")
	r.finish(r.due("a", "1 13:00"))
	r.started("down")
	r.finish(r.due("b", "1 15:00"))
	r.started("down", "day Jan 1 at 1 13:00 runs")
	r.finish(r.due("a", "2 01:00"))
	r.statuses(periods.Done, periods.Missing)
}

func TestJoinHourlyWithDaily(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "30 * * * *"), joinFlow("b()", "0 3 * * *"), joinAll("down(runs)"))
	r.finish(r.due("a", "1 00:30"))
	late := r.due("a", "1 01:30")
	r.finish(r.due("a", "1 02:30"))
	r.finish(r.due("b", "1 03:00"))
	r.started("down", "day Jan 1 at 1 03:00 runs")
	r.finish(r.due("a", "1 03:30"))
	r.finish(r.due("a", "1 04:30"))
	r.started("down")
	r.statuses(periods.Done)
	r.finish(late)
	r.started("down", "day Jan 1 at 1 03:00 runs")
	r.statuses(periods.Done)
}

func TestJoinWidensUnitUntilSchedulesMeet(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "0 1 * * 1-5"), joinFlow("b()", "0 1 * * 6,0"), joinAll("down(runs)"))
	r.finish(r.due("a", "2 01:00"))
	r.finish(r.due("b", "3 01:00"))
	r.started("down", "week Dec 29 at 3 01:00 runs")
}

func TestJoinAfterTriggeredWorkflows(t *testing.T) {
	r := newJoinRig(t, joinFlow("x(day)"), joinFlow("y(day)"),
		joinAfter(
			"a(result)",
			state.Source{},
			"x",
		),
		joinAfter("b(result,day=null)", state.Source{}, "y"),
		joinAll("down(day)"),
	)
	r.succeed("x", "1")
	r.started("a", `{"day":1} 1`)
	r.succeed("y", "2")
	r.started("b", `{"day":2} 3 2`)
	r.started("down")
	r.succeed("x", "2")
	r.started("a", `{"day":2} 5`)
	r.started("down", `{"day":2} 2`)
}

func TestFinishedPassesScheduledTime(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "0 1 * * *"), joinAfter("down(result)", state.Source{}, "a"))
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/down"})
	r.finish(r.due("a", "1 01:00"))
	r.finish(r.due("a", "2 01:00"))
	r.OK(&triggers.PauseTrigger{Workspace: r.w, Name: "m/down", Resume: true})
	r.started("down", "at 1 01:00 1", "at 2 01:00 2")
	for run := range r.Store.View().RunsByTarget(r.w, "m", "down", 0, "") {
		if run.OriginSchedule != "m/a" || run.Period.Restates {
			t.Errorf("the run has the schedule %q and the period %+v", run.OriginSchedule, run.Period)
		}
	}
}

func TestJoinAdoptsSuccessFromBeforeUpgrade(t *testing.T) {
	r, _ := newOldJoinRig(t)
	r.statuses()
	r.succeed("b", "2")
	r.started("down")
	r.succeed("b", "1")
	r.started("down", `{"day":1} 1`)
}

func TestJoinSurvivesRenameUntilForgotten(t *testing.T) {
	r := newJoinRig(t, joinFlow("a(day)"), joinFlow("b(day)"), joinAll("old(day)"))
	r.succeed("a", "1")
	r.succeed("b", "1")
	r.succeed("a", "2")
	r.Accepted(r.registration(joinFlow("a(day)"), joinFlow("b(day)"), joinAll("down(day)")))
	r.unmatched(`{"day":2} [m/b] false`)
	r.succeed("b", "1")
	r.started("down", `{"day":1} 1`)
	for day := range 3 * triggers.TriggerEventChunk {
		r.succeed("a", fmt.Sprint(day+3))
	}
	r.OK(&triggers.ResetTrigger{Workspace: r.w, Name: "m/down"})
	r.Drain()
	r.unmatched()
	r.statuses(periods.Done)
	r.succeed("b", "2") // the record of a still counts
	r.started("down", `{"day":2} 2`)
}

func TestJoinNamesDismissedUpstream(t *testing.T) {
	r := newJoinRig(t, joinFlow("a(day)"), joinFlow("b(day)"), joinAll("down(day)"))
	key := state.PeriodKey{Arguments: `{"day":1}`}
	r.Write(&state.Period{Workspace: r.w, Module: "m", Target: "a", PeriodKey: key, IsDismissed: true})
	r.succeed("b", "1")
	r.started("down")
	v := r.Store.View()
	p := v.Period(r.w, state.PeriodRef{Target: state.TargetHash("m", "down"), ID: key.ID()})
	if got := triggers.AwaitedDismissed(v, p); !slices.Equal(got, []string{"m/a"}) {
		t.Errorf("the dismissed workflows are %v, want m/a", got)
	}
}

func TestJoinUsesSuccessBeforeTrigger(t *testing.T) {
	other := joinAfter("other()", state.Source{Bare: true, Name: "other"}, "a")
	r := newJoinRig(t, joinFlow("a(day)"), joinFlow("b(day)"), other)
	r.succeed("a", "1")
	r.Accepted(r.registration(joinFlow("a(day)"), joinFlow("b(day)"), other, joinAll("down(day)")))
	r.succeed("b", "2")
	r.succeed("b", "1")
	r.started("down", `{"day":1} 1`)
	r.unmatched(`{"day":2} [m/a] false`)
}

func TestJoinAdoptsArchivedSuccess(t *testing.T) {
	r, run := newOldJoinRig(t)
	want := "joins only runs with equal values of day, and gets the upstream values of day"
	if got := triggers.DescribeChange(r.Store.View(), r.Store.View().Trigger(r.w, "m/down")); got != want {
		t.Errorf("the change is %q, want %q", got, want)
	}
	rows := r.RowsToPack(run)[run]
	r.OK(r.PackRequest("P1", run))
	r.succeed("b", "1")
	r.started("down")
	adopt := &triggers.AdoptSuccesses{Workspace: r.w, Name: "m/down"}
	r.Refused(core.CodePacked, adopt)
	r.OK(
		&packs.UnpackRuns{
			Runs: []packs.UnpackedRun{{Run: run, Pack: "P1", Rows: rows, Digest: state.RowsDigest(rows)}},
		},
	)
	r.OK(adopt)
	r.started("down", `{"day":1} 1`)
}

func TestUnmatchedSuccessAlertsOnce(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "0 1 * * *"), joinFlow("b()", "0 3 * * 1-5"), joinAll("down(runs)"))
	r.OK(&alerts.PutAlert{RequestID: rig.ULIDAt(r.Now), Name: "a", To: []byte("x"), On: []string{alerts.AlertMissed}})
	expect := func(clock string, want ...string) {
		t.Helper()
		r.AdvanceTo(clock + ":00")
		r.WantNotifications(r.Notifications(0), want...)
	}
	r.finish(r.due("a", "1 01:00"))
	r.OK(&runs.Cancel{Workspace: r.w, Execution: r.due("b", "1 03:00") + ":1:1"})
	expect("1 03:30")
	expect("1 04:01", "1 trigger m/down trigger m/down: 2026-01-01 waits for m/b")
	retry := r.submit("b")
	expect("1 04:10")
	r.OK(&runs.Cancel{Workspace: r.w, Execution: retry + ":1:1"})
	expect("1 04:20")
	r.finish(r.due("a", "2 01:00"))
	r.finish(r.due("b", "2 03:00"))
	r.finish(r.due("a", "3 01:00")) // a Saturday
	r.finish(r.due("a", "4 01:00"))
	expect("4 23:00")
}

func (r *joinRig) cancel(run string) {
	r.Helper()
	r.OK(&runs.Cancel{Workspace: r.w, Execution: run + ":1:1"})
}

func TestConsecutiveUnmatchedPeriodsAlertOnce(t *testing.T) {
	r := newJoinRig(t, joinFlow("a()", "10 * * * *"), joinFlow("b()", "20 * * * *"), joinAll("down(runs)"))
	r.OK(&alerts.PutAlert{RequestID: rig.ULIDAt(r.Now), Name: "a", To: []byte("x"), On: []string{alerts.AlertMissed}})
	var alerted []int
	for hour := range 16 {
		r.finish(r.due("a", fmt.Sprintf("1 %02d:10", hour)))
		run := r.due("b", fmt.Sprintf("1 %02d:20", hour))
		if hour == 8 || hour == 9 {
			r.finish(run)
		} else {
			r.cancel(run)
		}
		r.AdvanceTo(fmt.Sprintf("1 %02d:30:00", hour))
		if len(r.Notifications(0)) > 0 {
			alerted = append(alerted, hour)
		}
		if reported := r.Store.View().Alert("", "a").Reported; len(reported) > 1 {
			t.Fatalf("the rule tracks %q, want one condition", reported)
		}
	}
	if want := []int{1, 11}; !slices.Equal(alerted, want) {
		t.Errorf("alerts in the hours %v, want %v", alerted, want)
	}
}

func TestSharedFirstParameterKeepsDefault(t *testing.T) {
	r := newJoinRig(t, joinFlow("a(limit=10)"), joinFlow("b(limit=20)"), joinAll("down(limit=5)"))
	r.succeed("a")
	r.succeed("b")
	r.started("down", "")
	r.succeed("a", "7")
	r.succeed("b", "7")
	r.started("down", `{"limit":7} 7`)
}

func TestDeletedRunLeavesDownstreamPeriods(t *testing.T) {
	r := newJoinRig(t, joinFlow("a(customer)"), joinFlow("b(customer)"), joinAll("down(customer)"))
	joined := r.succeed("a", "1")
	r.succeed("b", "1")
	r.started("down", `{"customer":1} 1`)
	waiting := r.succeed("a", "2")
	r.succeed("a", "3")
	for _, request := range periods.FindErased(r.Store.View(), r.w, []string{joined, waiting}) {
		r.OK(request)
		r.OK(request)
	}
	r.unmatched(`{"customer":3} [m/b] false`)
	if entries := r.statuses(periods.Done, periods.Missing); len(entries[0].Upstream) != 1 {
		t.Errorf("the joined period has the successes %+v, want only that of b", entries[0].Upstream)
	}
	r.succeed("b", "1")
	r.succeed("b", "2")
	r.started("down")
	r.succeed("a", "1")
	r.started("down", `{"customer":1} 1`)
}

func TestFailurePassesScheduledTime(t *testing.T) {
	down := joinAfter("down(failure)", state.Source{Failed: true}, "a")
	r := newJoinRig(t, joinFlow("a()", "0 1 * * *", "Europe/Berlin"), down)
	targets := []state.DeclaredTarget{{Module: "m", Name: "a", Type: state.TypeWorkflow}}
	r.OK(&sessions.OpenSession{
		Session: "S1", Project: "p", Workspace: "w", Node: "n", NodeName: "n", Boot: "1", Slots: 1,
		Schema: state.Supported.MaxSchema(), Targets: targets,
	})
	class := targets[0].Class(r.w)
	r.Soft.Sessions["S1"] = query.SoftSession{Serves: map[state.Class]bool{class: true}}
	failed := r.due("a", "2 00:00")
	due := r.Now
	r.AdvanceTo("2 05:00:00")
	r.OK(rig.Failure(failed+":1:1", "late"))
	runs := slices.Collect(r.Store.View().RunsByTarget(r.w, "m", "down", 0, ""))
	if len(runs) != 1 || runs[0].ScheduledAt != due || runs[0].Zone != "Europe/Berlin" {
		t.Errorf("got the runs %+v, want one for %d in Europe/Berlin", runs, due)
	}
}

func TestDeadlineAfterJoin(t *testing.T) {
	down := joinAll("down(runs)")
	down.Watch = &state.AlertSettings{DeadlineAt: "07:00"}
	r := newJoinRig(t, joinFlow("a()", "0 1 * * *"), joinFlow("b()", "0 3 * * 1-5"), down)
	r.OK(&alerts.PutAlert{Name: "a", To: []byte("x"), On: []string{alerts.AlertNotFinished}})
	r.finish(r.due("a", "1 01:00"))
	r.finish(r.due("b", "1 03:00"))
	r.started("down", "day Jan 1 at 1 01:00 runs")
	r.WantAlertsAt("1 07:00:00")

	r.finish(r.due("a", "2 01:00"))
	late := r.due("b", "2 03:00")
	r.WantAlertsAt("2 06:59:59")
	r.WantAlertsAt("2 07:00:00", "1 not-finished m/down no run for 2026-01-02 01:00 UTC has succeeded by 07:00")
	r.finish(late)
	r.started("down", "day Jan 2 at 2 01:00 runs")
	r.WantAlertsAt("2 09:00:00")

	r.finish(r.due("a", "3 01:00"))
	r.WantAlertsAt("3 07:00:00") // b is not due on Saturday
	r.finish(r.due("a", "4 01:00"))
	r.WantAlertsAt("4 07:00:00")
	r.finish(r.due("a", "5 01:00"))
	r.finish(r.due("b", "5 03:00"))
	r.started("down", "day Jan 5 at 5 01:00 runs")
	r.WantAlertsAt("5 07:00:00")
}

// scheduleCustomers gives each customer a daily schedule of a and of b.
func (r *joinRig) scheduleCustomers(customers int) {
	for n := range customers {
		for _, name := range []string{"a", "b"} {
			plan := state.Plan{Module: "m", Target: name, Cron: fmt.Sprintf("%d 1 * * *", n%2)}
			plan.Arguments = []state.Value{rig.TextValue(fmt.Sprint("c", n))}
			r.OK(&schedules.PutSchedule{Workspace: r.w, Name: fmt.Sprint(name, n), Create: true, Plan: plan})
		}
	}
}

func TestJoinDoesNotParseEachSchedule(t *testing.T) {
	r := &joinRig{Rig: rig.New(t), seen: map[string]bool{}} // AllocsPerRun cannot run in parallel
	r.Now = time.Date(2026, 1, 1, 0, 0, 1, 0, time.UTC).UnixMilli()
	r.w = r.Workspace()
	r.Accepted(r.registration(joinFlow("a(customer)"), joinFlow("b(customer)"), joinAll("down(customer)")))
	const customers = 500
	r.scheduleCustomers(customers)
	allocations := testing.AllocsPerRun(3, func() { r.succeed("a", `"c99"`) })
	if allocations > 10*customers {
		t.Errorf("a success takes %.0f allocations with %d customers", allocations, customers)
	}
	r.succeed("b", `"c\u00399"`)
	r.started("down", `day Jan 1{"customer":"c99"} "c\u00399"`)
	r.succeed("a", `"new"`)
	r.succeed("b", `"new"`)
	r.started("down", `{"customer":"new"} "new"`)
}
