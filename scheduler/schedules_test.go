package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const minute = 60 * 1000

// newScheduleRig returns a rig with a schedule named s in a workspace with one agent. Its log time
// starts at 12:00 UTC.
func newScheduleRig(t *testing.T, plan state.Plan) (*rig, string) {
	r := newRig(t)
	r.now = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC).UnixMilli()
	w := r.workspace()
	r.session("S1", 8)
	plan.Module, plan.Target = "m", "flow"
	r.ok(&PutSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: "s", Create: true, Plan: plan})
	return r, w
}

// advanceTo advances to a time of day, on this or a later day, and runs the scheduler until it is
// idle.
func (r *rig) advanceTo(clock string) {
	r.Helper()
	day, clock, found := strings.Cut(clock, " ")
	if !found {
		day, clock = "1", day
	}
	parsed, err := time.Parse("2006-1-2 15:04:05", "2026-1-"+day+" "+clock)
	if err != nil {
		r.Fatal(err)
	}
	r.now = parsed.UnixMilli()
	r.drain()
}

// outcomeHistory returns the outcomes of the schedule's due times.
func (r *rig) outcomeHistory(workspace string) string {
	var out []string
	clock := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04") }
	s := r.store.View().Schedule(workspace, "s")
	for _, o := range s.History {
		text := clock(o.At)
		if o.Before > 0 {
			text += "-" + clock(o.Before)
		}
		if o.Run != "" {
			run := r.store.View().Run(o.Run)
			if run.ScheduledAt != o.At || run.Schedule != "s" || run.Zone != s.Plan.Zone {
				r.Errorf("the run for %s is %+v", text, run)
			}
			text += " run"
		} else {
			text += " " + o.Skipped
		}
		out = append(out, text)
	}
	for _, at := range s.Waiting {
		out = append(out, clock(at)+" waits")
	}
	return strings.Join(out, ", ")
}

// latestRoot returns the root of the schedule's most recent run.
func (r *rig) latestRoot(workspace string) string {
	r.Helper()
	runs := r.store.View().Schedule(workspace, "s").Runs
	if len(runs) == 0 {
		r.Fatal("the schedule has no runs")
	}
	return runs[len(runs)-1] + ":1:1"
}

func (r *rig) wantOutcomes(workspace, want string) {
	r.Helper()
	if got := r.outcomeHistory(workspace); got != want {
		r.Errorf("outcomes are %q, want %q", got, want)
	}
}

func TestDueTimeStartsRun(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.advanceTo("12:09:59")
	r.wantOutcomes(w, "")
	r.advanceTo("12:10:00")
	r.wantOutcomes(w, "12:10 run")
	r.ok(reportValue("S1", r.latestRoot(w), "1"))
	r.advanceTo("12:19:59")
	r.wantOutcomes(w, "12:10 run")
	r.advanceTo("12:20:05")
	r.wantOutcomes(w, "12:10 run, 12:20 run")
}

// If overlap is allowed, a missed run must not wait for other runs to finish.
func TestMissedRunStartsIfOverlapIsAllowed(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: state.OverlapAllow, CatchUp: hour})
	r.advanceTo("12:10:00")
	r.advanceTo("12:25:00") // the mesh was down at 12:20, and the first run is still running
	r.drain()
	r.wantOutcomes(w, "12:10 run, 12:20 run")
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
			r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: overlap})
			r.advanceTo("12:10:00")
			first := r.latestRoot(w)
			held := map[string]bool{first: true}
			r.soft.Holds = func(_, execution string) bool { return held[execution] }
			r.advanceTo("12:20:00")
			r.wantOutcomes(w, want[0])
			if got := r.result(first); (got == "cancelled") != (overlap == state.OverlapCancel) {
				t.Errorf("the first run is %s", got)
			}
			if overlap != state.OverlapCancel {
				r.ok(reportValue("S1", first, "1"))
			}
			r.drain()
			r.wantOutcomes(w, want[0]) // its process is still alive
			held[first] = false
			r.drain()
			if want[1] == "" {
				want[1] = want[0]
			}
			r.wantOutcomes(w, want[1])
			held[r.latestRoot(w)] = r.latestRoot(w) != first
			r.advanceTo("12:30:00")
			r.wantOutcomes(w, want[1]+", "+want[2])
		})
	}
}

// After a power outage, it takes a moment to confirm that no process of the previous run is alive.
// Since that run had completed, the next one waits for the confirmation instead of being skipped.
func TestScheduledRunAfterPowerOutage(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.advanceTo("12:10:00")
	r.ok(reportValue("S1", r.latestRoot(w), "1"))
	silence := int64(0)
	r.soft.Sessions, r.soft.LastMessageAge = map[string]SoftSession{}, func(string) int64 { return silence }
	r.advanceTo("12:20:30")
	r.wantOutcomes(w, "12:10 run, 12:20 waits")
	silence = ShortLease
	r.advanceTo("12:20:40")
	r.wantOutcomes(w, "12:10 run, 12:20 run")
}

func TestCatchUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, cron string
		catchUp    int64
		until      string
		want       string
	}{
		{"latest only", "0 * * * *", hour, "16:30:00", "13:00-16:00 missed, 16:00 run"},
		{"too old", "0 13 * * *", hour, "14:00:01", "13:00 missed"},
		{"recent enough", "0 13 * * *", 6 * hour, "14:00:01", "13:00 run"},
		{"disabled", "0 13 * * *", 0, "13:02:00", "13:00 missed"},
		{"new leader", "0 13 * * *", 0, "13:00:30", "13:00 run"},
		{"all", "0 * * * *", state.CatchUpAll, "15:30:00", "13:00 run, 14:00 waits, 15:00 waits"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r, w := newScheduleRig(t, state.Plan{Cron: c.cron, CatchUp: c.catchUp})
			r.advanceTo(c.until)
			r.wantOutcomes(w, c.want)
		})
	}
}

// After a long outage, the runs for the missed due times start one after another, and none is lost.
func TestCatchUpAllWithManyMissedRuns(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/5 * * * *", CatchUp: state.CatchUpAll})
	r.advanceTo("2 12:00:00")
	for n := 1; n <= 24*12; n++ {
		root := r.latestRoot(w)
		id, _ := state.ParseExecutionID(root)
		if at, want := r.store.View().Run(id.Run).ScheduledAt, r.now-24*hour+int64(n)*5*minute; at != want {
			t.Fatalf("run %d is scheduled for %s", n, time.UnixMilli(at).UTC())
		}
		r.ok(reportValue("S1", root, "1"))
		r.drain()
	}
	if s := r.store.View().Schedule(w, "s"); len(s.Waiting) > 0 || s.Due != r.now+5*minute {
		t.Errorf("the schedule is %+v", s)
	}
}

func TestPauseSchedule(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "0 * * * *", CatchUp: 6 * hour})
	pause := &PauseSchedule{Workspace: w, Name: "s"}
	r.ok(pause)
	r.advanceTo("14:30:00")
	r.wantOutcomes(w, "")
	r.ok(&PauseSchedule{Workspace: w, Name: "s", Resume: true})
	r.drain()
	r.wantOutcomes(w, "13:00-15:00 paused")
	r.advanceTo("15:00:00")
	r.wantOutcomes(w, "13:00-15:00 paused, 15:00 run")
}

// Nothing starts while the whole mesh is paused, or while the disks are full.
func TestNoScheduledRunsInAPausedMesh(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "0 * * * *", CatchUp: hour})
	r.ok(&PutSetting{Name: state.SettingPaused, Value: 1})
	r.advanceTo("13:00:00")
	r.wantOutcomes(w, "")
	r.ok(&PutSetting{Name: state.SettingPaused, Value: 0})
	r.drain()
	r.wantOutcomes(w, "13:00 run")
}

func TestChangingScheduleDoesNotFirePastDueTimes(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	r.advanceTo("14:30:00")
	r.ok(&PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "0 14 * * *"}, Given: []string{"Cron"}})
	r.advanceTo("23:59:00")
	r.wantOutcomes(w, "")
	r.advanceTo("2 14:00:00")
	r.wantOutcomes(w, "14:00 run")
	// Changing the overlap policy does not affect the due times.
	r.now += 24 * hour
	r.ok(&PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Overlap: "allow"}, Given: []string{"Overlap"}})
	r.wantOutcomes(w, "14:00 run, 14:00 run")
}

func TestScheduleRequests(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	run := &RunSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: "s"}
	first := r.ok(run)
	if second := r.ok(run); first.RunID == "" || second != first {
		t.Errorf("got %+v, then %+v", first, second)
	}
	validPlan := state.Plan{Module: "m", Target: "flow", Cron: "@daily"}
	r.refused(CodeBadRequest, &PutSchedule{Workspace: w, Name: "s", Create: true, Plan: validPlan})
	r.refused(CodeBadRequest, &PutSchedule{Workspace: w, Name: "a/b", Create: true, Plan: validPlan})
	r.refused(CodeBadRequest, &PutSchedule{Workspace: w, Name: "t", Create: true})
	r.refused(CodeBadRequest, &PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Overlap: "no"}, Given: []string{"Overlap"}})
	for _, request := range []Request{&PutSchedule{Workspace: w, Name: "t"}, &PauseSchedule{Workspace: w, Name: "t"}, &DeleteSchedule{Workspace: w, Name: "t"}, &RunSchedule{Workspace: w, Name: "t"}} {
		r.refused(CodeNotFound, request)
	}
	r.ok(&DeleteSchedule{Workspace: w, Name: "s"})
	r.advanceTo("2 18:00:00")
	if s := r.store.View().Schedule(w, "s"); s != nil {
		t.Errorf("the schedule still exists: %+v", s)
	}
}

func TestSubmitAt(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "0 18 * * *"})
	submit := submitRun(w, r.now)
	submit.At = r.now + hour
	root := r.ok(submit).ExecutionID
	r.advanceTo("12:59:59")
	if e := r.execution(root); e.Session != "" {
		t.Error("the run was started too early")
	}
	r.advanceTo("13:00:00")
	if e := r.execution(root); e.Session != "S1" {
		t.Error("the run was not started")
	}
}

// registerModule registers a node's copy of module m: its version and the schedule of its workflow
// "flow".
func (r *rig) registerModule(session, version, cron string) {
	r.Helper()
	flow := WorkflowDefinition{Name: "flow", Definition: []byte(fmt.Sprintf(`{"instruction":%q}`, version))}
	if cron != "" {
		flow.Schedule = &state.Plan{Cron: cron}
	}
	r.ok(&RegisterManifests{Session: session, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{flow}}}})
}

// The newest version of a module determines its schedules, regardless of which nodes restart.
func TestNewestVersionSetsSchedules(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	for _, id := range []string{"S1", "S2"} {
		r.session(id, 8)
	}
	wantCron := func(cron string) {
		t.Helper()
		got := ""
		if s := r.store.View().Schedule(w, "m/flow"); s != nil && !s.Removed {
			got = s.Plan.Cron
		}
		if got != cron {
			t.Errorf("the schedule is %q, want %q", got, cron)
		}
	}
	r.registerModule("S1", "1", "0 2 * * *")
	r.registerModule("S2", "1", "0 2 * * *")
	wantCron("0 2 * * *")
	r.registerModule("S1", "2", "0 3 * * *")
	wantCron("0 3 * * *")
	r.registerModule("S2", "1", "0 2 * * *") // the node restarts with the old code
	wantCron("0 3 * * *")
	r.registerModule("S2", "2", "0 3 * * *")
	wantCron("0 3 * * *")
	r.registerModule("S1", "1", "0 2 * * *") // rollback
	wantCron("0 2 * * *")
	r.registerModule("S2", "2", "0 3 * * *")
	wantCron("0 2 * * *")
	r.ok(&PauseSchedule{Workspace: w, Name: "m/flow"})
	r.registerModule("S1", "3", "")
	wantCron("")
	r.registerModule("S1", "4", "0 4 * * *")
	wantCron("0 4 * * *")
	if s := r.store.View().Schedule(w, "m/flow"); !s.Paused {
		t.Error("the restored schedule is no longer paused")
	}
	r.refused(CodeBadRequest, &DeleteSchedule{Workspace: w, Name: "m/flow"})
	r.refused(CodeBadRequest, &PutSchedule{Workspace: w, Name: "m/flow"})
}

// A worker registers without a session, and has a new id after each start.
func TestRestartedWorkersDoNotRestoreOldSchedules(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	register := func(worker, cron, want string) {
		t.Helper()
		flow := WorkflowDefinition{Name: "flow", Definition: []byte(cron), Schedule: &state.Plan{Cron: cron}}
		r.ok(&RegisterManifests{Workspace: w, Worker: worker, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{flow}}}})
		if got := r.store.View().Schedule(w, "m/flow").Plan.Cron; got != want {
			t.Errorf("%q registered %q: the schedule is %q, want %q", worker, cron, got, want)
		}
	}
	r.registerModule("S1", "0", "0 1 * * *")
	register("worker-a", "0 2 * * *", "0 2 * * *")
	register("worker-b", "0 3 * * *", "0 3 * * *")
	register("worker-c", "0 2 * * *", "0 3 * * *") // the worker restarts with the old code
	register("worker-b", "0 2 * * *", "0 2 * * *") // its code is reverted while it runs
	register("", "0 3 * * *", "0 3 * * *")
	for i := range 2 * maxNodes {
		register(fmt.Sprintf("worker-%d", i), "0 3 * * *", "0 3 * * *")
	}
	release := r.store.View().Release(w, "m")
	if len(release.Nodes) != maxNodes || release.Nodes[0].Node != r.store.View().Session("S1").Node {
		t.Errorf("%d nodes are recorded, the first is %+v", len(release.Nodes), release.Nodes[0])
	}
}

func TestDeclaredSchedulesStartPausedWhenUnsafe(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	base := r.workspace()
	derived := r.ok(&CreateWorkspace{Project: "p", Name: "d", Base: base}).WorkspaceID
	flow := WorkflowDefinition{Name: "flow", Schedule: &state.Plan{Cron: "@daily"}}
	for _, c := range []struct {
		workspace, module string
		pause, want       bool
	}{{base, "a", false, false}, {base, "b", true, true}, {derived, "a", false, true}} {
		r.ok(&RegisterManifests{Workspace: c.workspace, PauseSchedules: c.pause, Modules: []ModuleManifest{{Module: c.module, Workflows: []WorkflowDefinition{flow}}}})
		if s := r.store.View().Schedule(c.workspace, c.module+"/flow"); s.Paused != c.want {
			t.Errorf("%+v: paused is %v", c, s.Paused)
		}
	}
}

// An invalid expression that an earlier version accepted pauses its schedule. Users see the reason,
// and other schedules continue.
func TestInvalidStoredExpressionPausesSchedule(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	old := *r.store.View().Schedule(w, "s")
	old.Name, old.Plan.Cron = "old", "*/10 * * * fri-03"
	scratch := r.store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error { tx.Put(&old); return nil }); err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(r.now).Encode(); err != nil || r.store.Apply(data) != nil {
		t.Fatal(err)
	}
	r.advanceTo("12:10:00")
	r.wantOutcomes(w, "12:10 run")
	if s := r.store.View().Schedule(w, "old"); !s.Paused || !strings.Contains(s.Reason, "write 5,6,0,1,2,3") {
		t.Errorf("paused is %v, reason is %q", s.Paused, s.Reason)
	}
}
