package backfills_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backfills"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

func (p *pipeline) pauseMarts(isPaused bool) {
	p.Helper()
	p.OK(&triggers.PauseTrigger{Workspace: p.workspace, Name: "m/marts", Resume: !isPaused})
	p.settle()
}

func (p *pipeline) wantBuilds(day, want int) {
	p.Helper()
	if got := p.executed[dayKey("build", day)]; got != want {
		p.Errorf("day %d was built %d times, want %d", day, got, want)
	}
}

// failCosts adds a day whose costs have failed, and succeed in their next run.
func (p *pipeline) failCosts() {
	p.failing[dayKey("extract_costs", p.today+1)] = true
	p.nextDay(false)
	clear(p.failing)
}

func TestBackfillLeavesQueuedPeriodsToPausedTrigger(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.pauseMarts(true)
	p.nextDay(false)
	p.nextDay(false)
	plan := p.plan("marts", true)
	p.wantLeftOut(plan, map[backfills.Reason]int{backfills.ReasonPaused: 2})
	if !slices.Equal(plan.PausedTriggers, []string{"m/marts"}) {
		t.Errorf("the paused triggers are %q, want m/marts", plan.PausedTriggers)
	}
	p.pauseMarts(false)
	p.wantBuilds(4, 1)
	p.wantBuilds(5, 1)
}

func TestBackfillLeavesOutQueuedPeriodsOfActiveTrigger(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.pauseMarts(true)
	p.nextDay(false)
	resumed := *p.Store.View().Trigger(p.workspace, "m/marts")
	resumed.Paused = false
	p.Write(&resumed)
	p.wantLeftOut(p.plan("marts", true), map[backfills.Reason]int{backfills.ReasonRunning: 1})
}

func TestBackfillDoesNotBypassPausedTrigger(t *testing.T) {
	for _, when := range []string{"before the plan", "after the plan"} {
		t.Run(when, func(t *testing.T) {
			p := newWeek(t, pipelineShape{cachesDays: true})
			p.failCosts()
			p.deploy("load_costs", 1)
			p.pauseMarts(when == "before the plan")
			backfill := p.plan("costs", true).Backfill(1)
			p.pauseMarts(true)
			p.Accepted(p.backfillRequest(state.Plan{Target: "costs", Each: backfill}))
			p.settle()
			for day := 1; day <= 4; day++ {
				p.wantBuilds(day, 0)
			}
			p.pauseMarts(false)
			for day := 1; day <= 4; day++ {
				p.wantBuilds(day, 1)
			}
			p.wantStatuses("marts", "")
		})
	}
}

func TestNamedPeriodOfPausedTriggerRunsOnce(t *testing.T) {
	p := newWeek(t, pipelineShape{cachesDays: true})
	p.pauseMarts(true)
	p.nextDay(false)
	selection := backfills.Selection{Workspace: p.workspace, Workflow: "m/marts", Now: p.Now}
	v := p.Store.View()
	board := schedules.NewBoard(v, p.workspace)
	for _, entry := range board.Entries("m", "marts")[2:] {
		selection.Named = append(selection.Named, entry.ID())
	}
	p.Accepted(p.backfillRequest(state.Plan{Target: "marts", Each: backfills.NewPlan(v, board, selection).Backfill(1)}))
	p.settle()
	p.wantBuilds(3, 1)
	p.wantBuilds(4, 0)
	p.pauseMarts(false)
	p.wantBuilds(3, 1)
	p.wantBuilds(4, 1)
}
