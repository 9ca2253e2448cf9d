package schedules_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// runCountsByValue returns the number of runs for each value.
func runCountsByValue(r *rig.Rig, workspace string) string {
	counts := make([]int, 5)
	for run := range r.Store.View().RunsByWorkspace(workspace, 0, "") {
		counts[r.Store.View().Step(state.StepID{Run: run.ID, Number: 1}).Arguments[0].Data[0]-'0']++
	}
	return fmt.Sprint(counts)
}

func TestEachValueGetsOneRun(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(nil))
	rng := rand.New(rand.NewPCG(1, 1))
	row := func() *state.Schedule { return r.Store.View().Schedule(w, "s") }
	finish := func(failingValue string) {
		t.Helper()
		for range 20 {
			if len(row().Runs) > 2 {
				t.Fatalf("more than two concurrent runs: %+v", row())
			}
			for i, run := range row().Runs {
				if n := fmt.Sprint(row().RunIndexes[i]); n == failingValue {
					r.OK(rig.Failure(run+":1:1", "no"))
				} else {
					r.OK(rig.ReportValue("S1", run+":1:1", "1"))
				}
				break
			}
			scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: rng, Soft: r.Soft}) // simulates a leader that dies before its entry is committed
			r.Drain()
		}
		if s := row(); len(s.Runs)+len(s.Waiting) > 0 || s.Started != 5 {
			t.Fatalf("the backfill has not finished: %+v", s)
		}
	}
	finish("3")
	if got := runCountsByValue(r, w); got != "[1 1 1 1 1]" || fmt.Sprint(row().Failed) != "[3]" {
		t.Errorf("runs by value: %s, failed %v", got, row().Failed)
	}
	rerunRequest := &schedules.RunSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "s"}
	r.OK(rerunRequest)
	r.OK(rerunRequest) // idempotent
	finish("")
	if got := runCountsByValue(r, w); got != "[1 1 1 2 1]" || len(row().Failed) != 0 {
		t.Errorf("runs by value after the rerun: %s, failed %v", got, row().Failed)
	}
	r.Refused(core.CodeBadRequest, &schedules.RunSchedule{Workspace: w, Name: "s"})
}

func TestPausedBackfillRecordsRunOutcomes(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(nil))
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s"})
	for _, run := range r.Store.View().Schedule(w, "s").Runs {
		r.OK(rig.Failure(run+":1:1", "no"))
	}
	r.Drain()
	if s := r.Store.View().Schedule(w, "s"); s.Started != 2 || len(s.Runs) != 0 || len(s.Failed) != 2 {
		t.Errorf("after pausing: %+v", s)
	}
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s", Resume: true})
	r.Drain()
	if s := r.Store.View().Schedule(w, "s"); s.Started != 4 {
		t.Errorf("after resuming: %+v", s)
	}
}

// A value whose failed run a user has rerun has the outcome of that rerun, so retrying the backfill
// does not repeat it.
func TestBackfillFollowsRerun(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(func(p *state.Plan) { p.Each.Values = p.Each.Values[:2] }))
	row := func() *state.Schedule { return r.Store.View().Schedule(w, "s") }
	ids := row().ValueRuns
	for _, run := range ids {
		r.OK(rig.Failure(run+":1:1", "no"))
	}
	r.Drain()
	r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: ids[1] + ":1"})
	r.Drain()
	if s := row(); fmt.Sprint(s.Failed, s.RunIndexes) != "[0] [1]" {
		t.Fatalf("during the rerun: %+v", s)
	}
	r.OK(rig.ReportValue("S1", ids[1]+":1:2", "1"))
	r.Drain()
	r.OK(&schedules.RunSchedule{Workspace: w, Name: "s"})
	r.Drain()
	s := row()
	if got := runCountsByValue(r, w); got != "[2 1 0 0 0]" || s.ValueRuns[0] == ids[0] ||
		s.ValueRuns[1] != ids[1] {
		t.Errorf("runs by value: %s, %+v", got, s)
	}
}

// A time that has failed in one backfill and succeeded in another is not run a third time.
func TestBackfillFollowsAnotherBackfill(t *testing.T) {
	t.Parallel()
	plan := func(times ...string) state.Plan {
		return state.Plan{Each: &state.Backfill{Schedule: "nightly", Values: times, AtMost: 1}}
	}
	r, w := rig.NewScheduleRig(t, plan("2000"))
	row := func(name string) *state.Schedule { return r.Store.View().Schedule(w, name) }
	finish := func(request core.Request) {
		r.Accepted(request)
		r.Drain()
	}
	finish(rig.Failure(row("s").Runs[0]+":1:1", "no"))
	second := plan("1000", "2000")
	second.Module, second.Target = row("s").Plan.Module, row("s").Plan.Target
	finish(&schedules.PutSchedule{Workspace: w, Name: "second", Create: true, Plan: second})
	r.Refused(core.CodeBadRequest, &schedules.RunSchedule{Workspace: w, Name: "s"})

	finish(rig.ReportValue("S1", row("second").Runs[0]+":1:1", "1"))
	run := row("second").Runs[0]
	finish(rig.Failure(run+":1:1", "no"))
	if s := row("s"); fmt.Sprint(s.Failed) != "[0]" || s.ValueRuns[0] != run {
		t.Fatalf("after the second failure: %+v", s)
	}
	finish(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: run + ":1"})
	finish(rig.ReportValue("S1", run+":1:2", "1"))
	for _, name := range []string{"s", "second"} {
		if s := row(name); len(s.Failed)+len(s.Runs)+len(s.Waiting) > 0 {
			t.Errorf("after the rerun: %+v", s)
		}
	}
}

// The cause of the failure may have been wrong data, which the failed run has cached.
// A value that has failed in one backfill, and succeeded in its extension, is not retried.
func TestBackfillOfValuesFollowsItsExtension(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(func(p *state.Plan) { p.Each.Values = p.Each.Values[:1] }))
	row := func(name string) *state.Schedule { return r.Store.View().Schedule(w, name) }
	r.OK(rig.Failure(row("s").Runs[0]+":1:1", "no"))
	r.Drain()
	r.OK(&schedules.PutSchedule{Workspace: w, Name: "extended", Create: true, Plan: row("s").Plan})
	r.Drain()
	r.OK(rig.ReportValue("S1", row("extended").Runs[0]+":1:1", "1"))
	r.Drain()
	if s := row("s"); len(s.Failed)+len(s.Runs) > 0 {
		t.Errorf("the first backfill has not taken over the success: %+v", s)
	}
}

func TestRetryOfBackfillRefreshesAgain(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, rig.BackfillPlan(func(p *state.Plan) { p.Each.Values, p.Refresh = p.Each.Values[:1], &state.Refresh{} }))
	latest := func() *state.Run { return r.Store.View().Run(r.Store.View().Schedule(w, "s").ValueRuns[0]) }
	first := latest()
	r.OK(rig.Failure(first.ID+":1:1", "no"))
	r.Drain()
	r.Now += 1000
	r.OK(&schedules.RunSchedule{Workspace: w, Name: "s"})
	r.Drain()
	if retry := latest(); retry.Refresh.Since <= first.Refresh.Since {
		t.Errorf("the retry refreshes since %d, and the failed run since %d", retry.Refresh.Since, first.Refresh.Since)
	}
}

func TestBackfillOfDueTimes(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Zone: "Asia/Tokyo", Each: &state.Backfill{Schedule: "nightly", Values: []string{"1000", "2000"}, AtMost: 2}})
	for n, id := range r.Store.View().Schedule(w, "s").ValueRuns {
		if run := r.Store.View().
			Run(id); run.ScheduledAt != int64(n+1)*1000 || run.Zone != "Asia/Tokyo" ||
			run.Labels[state.BackfillLabel] != "nightly" {
			t.Errorf("value %d: %+v", n, run)
		}
	}
	if s := r.Store.View().Schedule(w, "s"); len(s.ValueRuns) != 2 {
		t.Errorf("%+v", s)
	}
}

func TestBackfillRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	for name, change := range map[string]func(*state.Plan){
		"with a cron expression":     func(p *state.Plan) { p.Cron = "* * * * *" },
		"no values":                  func(p *state.Plan) { p.Each.Values = nil },
		"zero concurrency":           func(p *state.Plan) { p.Each.AtMost = 0 },
		"no argument":                func(p *state.Plan) { p.Each.Index = 1 },
		"a future time":              func(p *state.Plan) { p.Each.Schedule, p.Each.Values = "nightly", []string{fmt.Sprint(r.Now + 60_000)} },
		"an unknown task to refresh": func(p *state.Plan) { p.Refresh = &state.Refresh{Tasks: []string{"typo"}} },
		"too many runs":              func(p *state.Plan) { p.Each.AtMost = 101 },
		"too many values":            func(p *state.Plan) { p.Each.Values = make([]string, 1001) },
	} {
		t.Run(name, func(t *testing.T) {
			r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "s", Create: true, Plan: rig.BackfillPlan(change)})
		})
	}
}

// The same backfill may be requested again, which shows its progress. A different backfill needs a
// different name.
func TestBackfillNameConflict(t *testing.T) {
	t.Parallel()
	for want, changes := range map[string][]func(*state.Plan){
		"exists": {nil, func(p *state.Plan) { p.Each.AtMost = 1 }, func(p *state.Plan) { p.Each, p.Cron = nil, "* * * * *" }},
		"different": {
			func(p *state.Plan) { p.Target = "other" },
			func(p *state.Plan) { p.Each.Name = "m" },
			func(p *state.Plan) { p.Refresh = &state.Refresh{} },
			func(p *state.Plan) { p.Each.Values[4] = "5" },
			func(p *state.Plan) { p.Arguments = append(p.Arguments, state.Value{Data: []byte("1")}) },
		},
	} {
		for i, change := range changes {
			r, w := rig.NewScheduleRig(t, rig.BackfillPlan(nil))
			plan := r.Store.View().Schedule(w, "s").Plan
			secondPlan := rig.BackfillPlan(nil)
			if secondPlan.Module, secondPlan.Target = plan.Module, plan.Target; change != nil {
				change(&secondPlan)
			}
			r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "s", Create: true, Plan: secondPlan})
			if got := r.Last.Replies[0].Err.Details["name"]; got != want {
				t.Errorf("%s, change %d: %s", want, i, got)
			}
		}
	}
}
