package backfills_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/periods"
)

// copyDays adds the record of day 1 of costs to other workflows, once for each of many days.
func (p *pipeline) copyDays(workflows, days int) {
	var model *state.Period
	for model = range p.Store.View().Periods(p.workspace, state.TargetHash("m", "costs")) {
	}
	for workflow := range workflows {
		adopt := &periods.Adopt{Workspace: p.workspace}
		for day := range days {
			period := *model
			period.Target = fmt.Sprint("copy", workflow)
			period.Arguments = `{"day":` + string(dayValue(day).Data) + `}`
			period.EndedAt += int64(day)
			adopt.Periods = append(adopt.Periods, &period)
			if len(adopt.Periods) == 500 || day == days-1 {
				p.OK(adopt)
				adopt = &periods.Adopt{Workspace: p.workspace}
			}
		}
	}
}

func TestPeriodsOfAWorkflowAreBounded(t *testing.T) {
	t.Parallel()
	p := newPipeline(t, pipelineShape{}, 1)
	p.nextDay(false)
	p.copyDays(1, periods.MaxPeriods+150)
	entries := periods.NewBoard(p.Store.View(), p.workspace).Entries("m", "copy0")
	count := p.Store.View().Series(p.workspace, state.TargetHash("m", "copy0")).Count
	if len(entries) != count || count > periods.MaxPeriods || count < periods.MaxPeriods-100 {
		t.Errorf("there are %d periods, counted as %d", len(entries), count)
	}
	if last := periods.PlaceOf(
		entries[len(entries)-1].Period,
	).Day; last != textOf(
		new(dayValue(periods.MaxPeriods+149)),
	) {
		t.Errorf("the last day is %s", last)
	}
}

// TestFiveYearsOfPeriods logs what five years of days for 200 workflows cost.
func TestFiveYearsOfPeriods(t *testing.T) {
	heavy.Skip(t)
	p := newPipeline(t, pipelineShape{}, 1)
	p.nextDay(false)
	heap := func() uint64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	before := heap()
	p.copyDays(200, 5*365)
	t.Logf("%d MiB of heap, estimated as %d MiB", (heap()-before)>>20, p.Store.View().MemoryBytes()>>20)
	start := time.Now()
	entries := periods.NewBoard(p.Store.View(), p.workspace).Entries("m", "copy7")
	t.Logf("listed one workflow in %s", time.Since(start))
	start = time.Now()
	expired := periods.FindExpired(p.Store.View())
	t.Logf("searched all for expired records in %s", time.Since(start))
	if len(entries) != 5*365 || len(expired) > 0 {
		t.Errorf("one workflow has %d periods, and there are %d requests to expire some", len(entries), len(expired))
	}
}
