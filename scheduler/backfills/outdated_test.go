package backfills_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backfills"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// newWeek returns a pipeline with three days and their report.
func newWeek(t *testing.T, shape pipelineShape) *pipeline {
	t.Parallel()
	p := newPipeline(t, shape, 1)
	for range 3 {
		p.nextDay(false)
	}
	p.submit("report", 3, nil, true)
	clear(p.executed)
	return p
}

func (p *pipeline) wantExecuted(want ...string) {
	p.Helper()
	if got := slices.Sorted(maps.Keys(p.executed)); !slices.Equal(got, want) {
		p.Errorf("executed %q, want %q", got, want)
	}
	clear(p.executed)
}

func (p *pipeline) wantLeftOut(plan *backfills.Plan, want map[backfills.Reason]int) {
	p.Helper()
	if len(plan.Items) > 0 || !maps.Equal(plan.LeftOut, want) {
		p.Errorf("the plan has %d items and leaves out %v, want none and %v", len(plan.Items), plan.LeftOut, want)
	}
}

func TestRestatementOutdatesItsUsers(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.restate("costs", 2, "B")
	p.wantStatuses("report", "2026-01-03 outdated by refresh")
	p.wantStatuses("nightly_costs", "")
	p.wantExecuted("build 2", "costs 2", "extract_costs 2", "load_costs 2", "marts 2")
	p.backfillOutdated("report")
	p.wantExecuted("publish 3", "report 3", "total 2")
}

func TestSameContentOutdatesNothing(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true, cachesMarts: true})
	p.restate("costs", 2, "A")
	p.wantStatuses("report", "")
	p.wantExecuted("costs 2", "extract_costs 2")
}

func TestRecomputedEntryOutdatesNothing(t *testing.T) {
	p := newWeek(t, pipelineShape{reportsExtracts: true})
	p.deleteRuns()
	p.sources[dayKey("costs", 2)] = "B"
	p.nextDay(false)
	p.submit("report", 4, nil, true)
	p.wantStatuses("report", "")
	p.wantStatuses("costs", "")
}

func TestWithdrawnRestatementIsLoaded(t *testing.T) {
	for variant := range 4 {
		t.Run("", func(t *testing.T) {
			p := newWeek(t, pipelineShape{loadsAreWorkflows: variant&1 != 0})
			p.failing[dayKey("costs", 2)] = variant&2 != 0
			p.restate("costs", 2, "B")
			clear(p.failing)
			p.restate("costs", 2, "A")
			if got := p.warehouse[dayKey("costs", 2)]; got != "A0" {
				t.Errorf("the warehouse has %s", got)
			}
			p.wantStatuses("report", "")
		})
	}
}

func TestFailedRefreshIsRepeated(t *testing.T) {
	p := newWeek(t, pipelineShape{})
	p.failing[dayKey("extract_costs", 2)] = true
	p.restate("costs", 2, "B")
	clear(p.failing)
	p.submit("costs", 2, nil, false)
	if got := p.warehouse[dayKey("costs", 2)]; got != "B0" {
		t.Errorf("the warehouse has %s", got)
	}
}

func TestRecoveryWithSameContentStartsNoDownstreamRun(t *testing.T) {
	p := newWeek(t, pipelineShape{reportsExtracts: true})
	p.failing[dayKey("costs", 2)] = true
	p.submit("costs", 2, nil, false)
	clear(p.failing)
	clear(p.executed)
	p.backfillOutdated("marts")
	p.wantExecuted("costs 2")
}

func TestDownstreamRunDuringFailureIsRepeated(t *testing.T) {
	p := newWeek(t, pipelineShape{reportsExtracts: true})
	p.failing[dayKey("load_costs", 2)] = true
	p.restate("costs", 2, "B")
	clear(p.failing)
	p.submit("orders", 2, nil, false)
	p.sources[dayKey("costs", 2)] = "A"
	p.failing[dayKey("costs", 2)] = true
	p.restate("costs", 2, "A")
	clear(p.failing)
	p.backfillOutdated("marts")
	if got := p.warehouse[dayKey("marts", 2)]; got != "A0A00" {
		t.Errorf("the warehouse has %s", got)
	}
}

func TestDayThatHasNeverSucceededRunsOnce(t *testing.T) {
	t.Parallel()
	p := newPipeline(t, pipelineShape{}, 1)
	p.failing[dayKey("load_costs", 1)] = true
	p.nextDay(false)
	for _, stillFails := range []bool{true, false} {
		p.failing[dayKey("load_costs", 1)] = stillFails
		clear(p.executed)
		p.backfillOutdated("marts")
		if n := p.executed[dayKey("costs", 1)]; n != 1 {
			t.Errorf("costs has run %d times", n)
		}
	}
	p.wantStatuses("marts", "")
}

func TestRefreshBackToEarlierContentOutdates(t *testing.T) {
	p := newWeek(t, pipelineShape{reportsExtracts: true})
	p.restate("costs", 2, "B")
	p.deleteRuns()
	p.sources[dayKey("costs", 2)] = "C"
	p.backfillOutdated("report")
	p.restate("costs", 2, "B")
	p.wantStatuses("report", "2026-01-03 outdated by refresh")
}

func TestBackfilledDownstreamRunIsTheLatest(t *testing.T) {
	p := newWeek(t, pipelineShape{})
	p.failing[dayKey("build", 4)] = true
	p.nextDay(false)
	clear(p.failing)
	p.backfillOutdated("marts")
	latest := schedules.LatestRuns(p.Store.View(), p.workspace, "m", "marts")
	if len(latest) != 1 || latest[0].Success != latest[0].Run {
		t.Errorf("the latest runs are %+v", latest)
	}
}

func TestPlanListsTheDaysThatAReportRecomputes(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.deploy("load_costs", 1)
	v := p.Store.View()
	for workflow, want := range map[string]int{"report": 3, "costs": 1} {
		plan := backfills.NewPlan(v, periods.NewBoard(v, p.workspace), backfills.Selection{
			Workspace: p.workspace, Workflow: "m/" + workflow, Outdated: true, Now: p.Now,
			InRange: func(e periods.Entry) bool {
				return e.Target == workflow && periods.PlaceOf(e.Period).Day == "2026-01-03"
			},
		})
		days := slices.DeleteFunc(plan.Items, func(item backfills.Item) bool { return item.Target != "costs" })
		if len(days) != want {
			t.Errorf("the plan for %s has %d days of costs, want %d", workflow, len(days), want)
		}
	}
}

func TestDeletedRefreshDoesNotRestoreTheOldResult(t *testing.T) {
	p := newWeek(t, pipelineShape{})
	earlier := slices.Collect(p.Store.View().RunsByWorkspace(p.workspace, 0, ""))
	p.restate("costs", 2, "B")
	var runs []string
	for run := range p.Store.View().RunsByWorkspace(p.workspace, 0, "") {
		if !slices.ContainsFunc(earlier, func(r *state.Run) bool { return r.ID == run.ID }) {
			runs = append(runs, run.ID)
		}
	}
	p.delete(runs)
	for _, request := range periods.FindErased(p.Store.View(), p.workspace, runs) {
		p.OK(request)
	}
	p.submit("costs", 2, nil, false)
	if got := p.succeeded[dayKey("costs", 2)]; got != "v0B0" {
		t.Errorf("costs has processed %s", got)
	}
}

func TestLaterSuccessResolvesAFailedBackfill(t *testing.T) {
	p := newWeek(t, pipelineShape{})
	p.failing[dayKey("publish", 3)] = true
	p.submit("report", 3, nil, true)
	p.submit("report", 3, nil, false)
	clear(p.failing)
	p.backfillOutdated("report")
	for s := range p.Store.View().Schedules(p.workspace) {
		if len(s.Failed) > 0 {
			t.Errorf("%s has failed values", s.Name)
		}
	}
}

func TestCallingAnUpstreamWorkflowDoesNotLoop(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			p := newPipeline(t, pipelineShape{martsCallsSources: true}, 1)
			p.failing[dayKey("build", 1)] = fails
			p.nextDay(false)
			if n := p.executed[dayKey("build", 1)]; n != 1 {
				t.Errorf("build has run %d times", n)
			}
			if !fails {
				p.wantStatuses("marts", "")
			}
		})
	}
}

func TestSharedWrapperIsOutdatedByItsCall(t *testing.T) {
	p := newWeek(t, pipelineShape{sharesNightly: true})
	p.restate("costs", 2, "B")
	p.wantStatuses("nightly_costs", "2026-01-02 03:00 outdated by upstream")
	clear(p.executed)
	p.backfillOutdated("nightly_costs")
	p.wantStatuses("nightly_costs", "")
}

func TestSharedWrapperIsOutdatedWithItsCall(t *testing.T) {
	p := newWeek(t, pipelineShape{sharesNightly: true, reportsExtracts: true})
	p.sources[dayKey("costs", 2)] = "B"
	p.submit("report", 3, &state.Refresh{Tasks: []string{"extract_costs"}}, false)
	p.wantStatuses("nightly_costs", "2026-01-02 03:00 outdated by refresh")
	clear(p.executed)
	p.backfillOutdated("nightly_costs")
	p.wantStatuses("nightly_costs", "")
	p.wantExecuted("build 2", "costs 2", "load_costs 2", "marts 2", "nightly_costs 2")
}

func TestChangedCodeNeedsRange(t *testing.T) {
	p := newWeek(t, pipelineShape{})
	p.deploy("build", 1)
	p.wantLeftOut(p.plan("marts", false), map[backfills.Reason]int{backfills.ReasonNeedsRange: 3})
	p.backfillOutdated("marts")
	p.wantExecuted("build 1", "build 2", "build 3", "marts 1", "marts 2", "marts 3")
}

func TestOldAndDismissedPeriodsRunOnlyIfNamed(t *testing.T) {
	p := newWeek(t, pipelineShape{reportsExtracts: true})
	p.failing[dayKey("publish", 3)] = true
	p.submit("report", 3, nil, true)
	clear(p.failing)
	failed := p.plan("report", true).Items[0].Period
	dismissed := *failed
	dismissed.IsDismissed = true
	p.Write(&dismissed)
	p.wantLeftOut(p.plan("report", true), map[backfills.Reason]int{backfills.ReasonDismissed: 1})

	p.Write(failed)
	v := p.Store.View()
	selection := backfills.Selection{
		Workspace: p.workspace, Workflow: "m/report", Outdated: true, Now: p.Now + 401*core.DayMillis,
	}
	plan := backfills.NewPlan(v, periods.NewBoard(v, p.workspace), selection)
	p.wantLeftOut(plan, map[backfills.Reason]int{backfills.ReasonTooOld: 1})

	selection.Named = []uint64{failed.ID()}
	plan = backfills.NewPlan(v, periods.NewBoard(v, p.workspace), selection)
	p.Accepted(p.backfillRequest(state.Plan{Target: "report", Each: plan.Backfill(1)}))
	p.settle()
	p.wantStatuses("report", "")
}

func TestRecordsOutliveRetentionButNotDeletion(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.restate("costs", 2, "B")
	p.deleteRuns()
	p.wantStatuses("report", "2026-01-03 outdated by refresh")

	var runs []string
	for period := range p.Store.View().WorkspacePeriods(p.workspace) {
		runs = append(runs, period.Run)
	}
	for _, request := range periods.FindErased(p.Store.View(), p.workspace, runs) {
		p.OK(request)
	}
	for _, request := range periods.FindExpired(p.Store.View()) {
		p.OK(request)
	}
	p.wantNoRecords()
}

func TestOneOffRunsLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	p := newPipeline(t, pipelineShape{reportsExtracts: true}, 1)
	p.submit("report", 3, nil, false)
	p.wantNoRecords()
	p.submit("report", 3, &state.Refresh{}, false)
	p.deleteRuns()
	p.wantNoRecords()
}

func (p *pipeline) wantNoRecords() {
	p.Helper()
	for _, table := range []state.Table{state.TablePeriods, state.TableSeries, state.TableReplacements} {
		if n := p.Store.View().RowCount(table); n > 0 {
			p.Errorf("%s has %d rows", table, n)
		}
	}
}

func TestSubmittedDayHasTheCacheKeyOfADate(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	keyOf := func(schema, argument string) string {
		flow := core.WorkflowDefinition{
			Name:       "flow",
			Definition: []byte(`{"parameters":[{"name":"day","schema":` + schema + `}]}`),
			Options:    state.Options{Cache: &state.Cache{All: true}},
		}
		modules := []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{flow}}}
		r.OK(&deployments.RegisterManifests{Workspace: w, Modules: modules})
		request := rig.SubmitRun(w, r.Now)
		request.Arguments = []state.Value{{Data: []byte(argument)}}
		return r.Execution(r.OK(request).ExecutionID).CacheKey
	}
	for schema, isDate := range map[string]bool{
		`{"type":"string","format":"date"}`:                               true,
		`{"anyOf":[{"type":"string","format":"date"},{"type":"null"}]}`:   true,
		`{"anyOf":[{"type":"string","format":"date"},{"type":"string"}]}`: false,
		`{"type":"string"}`: false,
	} {
		if (keyOf(schema, `"2026-01-05"`) == keyOf(schema, `{"type":"date","value":"2026-01-05"}`)) != isDate {
			t.Errorf("with the schema %s, the keys should be equal: %t", schema, isDate)
		}
	}
}
