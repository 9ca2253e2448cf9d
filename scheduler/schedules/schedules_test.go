package schedules_test

import (
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestDueTimeStartsRun(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.AdvanceTo("12:09:59")
	r.WantOutcomes(w, "")
	r.AdvanceTo("12:10:00")
	r.WantOutcomes(w, "12:10 run")
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.AdvanceTo("12:19:59")
	r.WantOutcomes(w, "12:10 run")
	r.AdvanceTo("12:20:05")
	r.WantOutcomes(w, "12:10 run, 12:20 run")
}

// If overlap is allowed, a missed run must not wait for other runs to finish.
func TestMissedRunStartsIfOverlapIsAllowed(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: state.OverlapAllow, CatchUp: rig.Hour})
	r.AdvanceTo("12:10:00")
	r.AdvanceTo("12:25:00") // the mesh was down at 12:20, and the first run is still running
	r.Drain()
	r.WantOutcomes(w, "12:10 run, 12:20 run")
}

func TestOverlap(t *testing.T) {
	t.Parallel()
	for overlap, want := range map[string][3]string{ // while the first run is in progress, after it ends, and at the next due time
		state.OverlapSkip:   {"12:10 run, 12:20 the previous run had not finished", "", "12:30 run"},
		state.OverlapQueue:  {"12:10 run, 12:20 waits", "12:10 run, 12:20 run", "12:30 waits"},
		state.OverlapCancel: {"12:10 run, 12:20 waits", "12:10 run, 12:20 run", "12:30 waits"},
		state.OverlapAllow:  {"12:10 run, 12:20 run", "", "12:30 run"},
	} {
		t.Run(overlap, func(t *testing.T) {
			t.Parallel()
			r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: overlap})
			r.AdvanceTo("12:10:00")
			first := r.LatestRoot(w)
			held := map[string]bool{first: true}
			r.Soft.Holds = func(_, execution string) bool { return held[execution] }
			r.AdvanceTo("12:20:00")
			r.WantOutcomes(w, want[0])
			if got := r.Result(first); (got == "cancelled") != (overlap == state.OverlapCancel) {
				t.Errorf("the first run is %s", got)
			}
			if overlap != state.OverlapCancel {
				r.OK(rig.ReportValue("S1", first, "1"))
			}
			r.Drain()
			r.WantOutcomes(w, want[0]) // its process is still alive
			held[first] = false
			r.Drain()
			if want[1] == "" {
				want[1] = want[0]
			}
			r.WantOutcomes(w, want[1])
			held[r.LatestRoot(w)] = r.LatestRoot(w) != first
			r.AdvanceTo("12:30:00")
			r.WantOutcomes(w, want[1]+", "+want[2])
		})
	}
}

// After a power outage, it takes a moment to confirm that no process of the previous run is alive.
// Since that run had completed, the next one waits for the confirmation instead of being skipped.
func TestScheduledRunAfterPowerOutage(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.AdvanceTo("12:10:00")
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	silence := int64(0)
	r.Soft.Sessions, r.Soft.LastMessageAge = map[string]query.SoftSession{}, func(string) int64 { return silence }
	r.AdvanceTo("12:20:30")
	r.WantOutcomes(w, "12:10 run, 12:20 waits")
	silence = query.ShortLease
	r.AdvanceTo("12:20:40")
	r.WantOutcomes(w, "12:10 run, 12:20 run")
}

func TestCatchUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, cron string
		catchUp    int64
		until      string
		want       string
	}{
		{"latest only", "0 * * * *", rig.Hour, "16:30:00", "13:00-16:00 missed, 16:00 run"},
		{"too old", "0 13 * * *", rig.Hour, "14:00:01", "13:00 missed"},
		{"recent enough", "0 13 * * *", 6 * rig.Hour, "14:00:01", "13:00 run"},
		{"disabled", "0 13 * * *", 0, "13:02:00", "13:00 missed"},
		{"new leader", "0 13 * * *", 0, "13:00:30", "13:00 run"},
		{"all", "0 * * * *", state.CatchUpAll, "15:30:00", "13:00 run, 14:00 waits, 15:00 waits"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r, w := rig.NewScheduleRig(t, state.Plan{Cron: c.cron, CatchUp: c.catchUp})
			r.AdvanceTo(c.until)
			r.WantOutcomes(w, c.want)
		})
	}
}

// After a long outage, the runs for the missed due times start one after another, and none is lost.
func TestCatchUpAllWithManyMissedRuns(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/5 * * * *", CatchUp: state.CatchUpAll})
	r.AdvanceTo("2 12:00:00")
	for n := 1; n <= 24*12; n++ {
		root := r.LatestRoot(w)
		id, _ := state.ParseExecutionID(root)
		if at, want := r.Store.View().Run(id.Run).ScheduledAt, r.Now-24*rig.Hour+int64(n)*5*rig.Minute; at != want {
			t.Fatalf("run %d is scheduled for %s", n, time.UnixMilli(at).UTC())
		}
		r.OK(rig.ReportValue("S1", root, "1"))
		r.Drain()
	}
	if s := r.Store.View().Schedule(w, "s"); len(s.Waiting) > 0 || s.Due != r.Now+5*rig.Minute {
		t.Errorf("the schedule is %+v", s)
	}
}

func TestPauseSchedule(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "0 * * * *", CatchUp: 6 * rig.Hour})
	pause := &schedules.PauseSchedule{Workspace: w, Name: "s"}
	r.OK(pause)
	r.AdvanceTo("14:30:00")
	r.WantOutcomes(w, "")
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s", Resume: true})
	r.Drain()
	r.WantOutcomes(w, "13:00-15:00 paused")
	r.AdvanceTo("15:00:00")
	r.WantOutcomes(w, "13:00-15:00 paused, 15:00 run")
}

// Nothing starts while the whole mesh is paused, or while the disks are full.
func TestNoScheduledRunsInAPausedMesh(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "0 * * * *", CatchUp: rig.Hour})
	r.OK(&settings.PutSetting{Name: state.SettingPaused, Value: 1})
	r.AdvanceTo("13:00:00")
	r.WantOutcomes(w, "")
	r.OK(&settings.PutSetting{Name: state.SettingPaused, Value: 0})
	r.Drain()
	r.WantOutcomes(w, "13:00 run")
}

func TestChangingScheduleDoesNotFirePastDueTimes(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	r.AdvanceTo("14:30:00")
	r.OK(&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "0 14 * * *"}, Given: []string{"Cron"}})
	r.AdvanceTo("23:59:00")
	r.WantOutcomes(w, "")
	r.AdvanceTo("2 14:00:00")
	r.WantOutcomes(w, "14:00 run")
	// Changing the overlap policy does not affect the due times.
	r.Now += 24 * rig.Hour
	r.OK(&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Overlap: "allow"}, Given: []string{"Overlap"}})
	r.WantOutcomes(w, "14:00 run, 14:00 run")
}

func TestScheduleRequests(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	run := &schedules.RunSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "s"}
	first := r.OK(run)
	if second := r.OK(run); first.RunID == "" || second != first {
		t.Errorf("got %+v, then %+v", first, second)
	}
	validPlan := state.Plan{Module: "m", Target: "flow", Cron: "@daily"}
	r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "s", Create: true, Plan: validPlan})
	r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "a/b", Create: true, Plan: validPlan})
	r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "t", Create: true})
	r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Overlap: "no"}, Given: []string{"Overlap"}})
	for _, request := range []core.Request{&schedules.PutSchedule{Workspace: w, Name: "t"}, &schedules.PauseSchedule{Workspace: w, Name: "t"}, &schedules.DeleteSchedule{Workspace: w, Name: "t"}, &schedules.RunSchedule{Workspace: w, Name: "t"}} {
		r.Refused(core.CodeNotFound, request)
	}
	r.OK(&schedules.DeleteSchedule{Workspace: w, Name: "s"})
	r.AdvanceTo("2 18:00:00")
	if s := r.Store.View().Schedule(w, "s"); s != nil {
		t.Errorf("the schedule still exists: %+v", s)
	}
}

func TestSubmitAt(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	submit := rig.SubmitRun(w, r.Now)
	submit.At = r.Now + rig.Hour
	root := r.OK(submit).ExecutionID
	r.AdvanceTo("12:59:59")
	if e := r.Execution(root); e.Session != "" {
		t.Error("the run was started too early")
	}
	r.AdvanceTo("13:00:00")
	if e := r.Execution(root); e.Session != "S1" {
		t.Error("the run was not started")
	}
}

// The newest version of a module determines its schedules, regardless of which nodes restart.
func TestNewestVersionSetsSchedules(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	for _, id := range []string{"S1", "S2"} {
		r.Session(id, 8)
	}
	wantCron := func(cron string) {
		t.Helper()
		got := ""
		if s := r.Store.View().Schedule(w, "m/flow"); s != nil && !s.Removed {
			got = s.Plan.Cron
		}
		if got != cron {
			t.Errorf("the schedule is %q, want %q", got, cron)
		}
	}
	r.RegisterModule("S1", "1", "0 2 * * *")
	r.RegisterModule("S2", "1", "0 2 * * *")
	wantCron("0 2 * * *")
	r.RegisterModule("S1", "2", "0 3 * * *")
	wantCron("0 3 * * *")
	r.RegisterModule("S2", "1", "0 2 * * *") // the node restarts with the old code
	wantCron("0 3 * * *")
	r.RegisterModule("S2", "2", "0 3 * * *")
	wantCron("0 3 * * *")
	r.RegisterModule("S1", "1", "0 2 * * *") // rollback
	wantCron("0 2 * * *")
	r.RegisterModule("S2", "2", "0 3 * * *")
	wantCron("0 2 * * *")
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "m/flow"})
	r.RegisterModule("S1", "3", "")
	wantCron("")
	r.RegisterModule("S1", "4", "0 4 * * *")
	wantCron("0 4 * * *")
	if s := r.Store.View().Schedule(w, "m/flow"); !s.Paused {
		t.Error("the restored schedule is no longer paused")
	}
	r.Refused(core.CodeBadRequest, &schedules.DeleteSchedule{Workspace: w, Name: "m/flow"})
	r.Refused(core.CodeBadRequest, &schedules.PutSchedule{Workspace: w, Name: "m/flow"})
}

func TestDeclaredSchedulesStartPausedWhenUnsafe(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	base := r.Workspace()
	derived := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "d", Base: base}).WorkspaceID
	flow := core.WorkflowDefinition{Name: "flow", Schedule: &state.Plan{Cron: "@daily"}}
	for _, c := range []struct {
		workspace, module string
		pause, want       bool
	}{{base, "a", false, false}, {base, "b", true, true}, {derived, "a", false, true}} {
		r.OK(&deployments.RegisterManifests{Workspace: c.workspace, PauseSchedules: c.pause, Modules: []core.ModuleManifest{{Module: c.module, Workflows: []core.WorkflowDefinition{flow}}}})
		if s := r.Store.View().Schedule(c.workspace, c.module+"/flow"); s.Paused != c.want {
			t.Errorf("%+v: paused is %v", c, s.Paused)
		}
	}
}

// An invalid expression that an earlier version accepted pauses its schedule. Users see the reason,
// and other schedules continue.
func TestInvalidStoredExpressionPausesSchedule(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	old := *r.Store.View().Schedule(w, "s")
	old.Name, old.Plan.Cron = "old", "*/10 * * * fri-03"
	scratch := r.Store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(&old); return nil }); err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(r.Now).Encode(); err != nil || r.Store.Apply(data) != nil {
		t.Fatal(err)
	}
	r.AdvanceTo("12:10:00")
	r.WantOutcomes(w, "12:10 run")
	if s := r.Store.View().Schedule(w, "old"); !s.Paused || !strings.Contains(s.Reason, "write 5,6,0,1,2,3") {
		t.Errorf("paused is %v, reason is %q", s.Paused, s.Reason)
	}
}
