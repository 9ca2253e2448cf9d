package placement_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// reportMemory replaces the memory report of S1.
func reportMemory(r *rig.Rig, report map[string]query.MemoryUsage) {
	s := r.Soft.Sessions["S1"]
	s.Memory = report
	r.Soft.Sessions["S1"] = s
	r.Step()
}

func TestWaitingExecutionHoldsItsMeasuredMemory(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := withMemoryHistory(r, 5*rig.GiB)
	first, second := next(), next()
	for _, c := range []struct {
		usage    query.MemoryUsage
		wantHeld int64
		started  bool
	}{
		{query.MemoryUsage{Bytes: 0}, 5 * rig.GiB, false},
		{query.MemoryUsage{Bytes: 6 * rig.GiB, Waiting: true}, 6 * rig.GiB, false},
		{query.MemoryUsage{Bytes: 0, Waiting: true}, 1, true},
		{query.MemoryUsage{Bytes: 0}, 5 * rig.GiB, true},
	} {
		reportMemory(r, map[string]query.MemoryUsage{first: c.usage})
		if held, started := r.Store.View().Hold(r.Execution(first)).Memory(), r.PlacementOf(second) == "S1"; held != c.wantHeld || started != c.started {
			t.Errorf("after %+v: held memory = %d, placement of the next call: %s", c.usage, held, r.PlacementOf(second))
		}
	}
}

// Each call gets time to reach its estimate before the next one is admitted.
func TestMeasuredMemoryAdmitsDelayedCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	_, next := withMemoryHistory(r, 5*rig.GiB)
	ids := []string{next(), next(), next()}
	wantStarted := func(want int, stage string) {
		t.Helper()
		if got := r.AssignedIndexes(ids); len(got) != want {
			t.Fatalf("%s: %d have started, want %d", stage, len(got), want)
		}
	}
	reportMemory(r, map[string]query.MemoryUsage{ids[0]: {Bytes: rig.GiB}})
	wantStarted(1, "initially")
	if reason := r.PlacementOf(ids[1]); r.Last.RecheckAt == 0 || !strings.Contains(reason, "After 30 seconds") || !strings.Contains(reason, "'coflux costs forget m/task'") {
		t.Errorf("RecheckAt = %d, wait reason: %s", r.Last.RecheckAt, reason)
	}
	r.Now += placement.MeasuredAdmissionDelay
	reportMemory(r, nil)
	wantStarted(1, "with an agent that does not measure")
	reportMemory(r, map[string]query.MemoryUsage{ids[0]: {Bytes: rig.GiB}, "without an estimate": {Bytes: 2 * rig.GiB}})
	wantStarted(1, "while the memory is in use")
	reportMemory(r, map[string]query.MemoryUsage{ids[0]: {Bytes: rig.GiB}})
	wantStarted(2, "once the memory is free")
	reportMemory(r, map[string]query.MemoryUsage{ids[0]: {Bytes: rig.GiB}, ids[1]: {}})
	wantStarted(2, "while the second is starting")
	r.Now += placement.MeasuredAdmissionDelay
	r.Step()
	wantStarted(3, "when the second call's usage has stayed low")
}

func TestOneCallMayCorrectTheEstimate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lowest, service int64
		started         int
	}{
		"the task has used little memory before":   {rig.GiB, 2 * rig.GiB, 1},
		"the task has always used a lot of memory": {7 * rig.GiB, 2 * rig.GiB, 0},
		"less than half is free":                   {rig.GiB, 5 * rig.GiB, 0},
	} {
		r := rig.New(t)
		openMachine(r, "S1", 8, nil)
		for range 2 {
			root, _ := startCaller(r)
			r.FinishWithMemory(root, 2*rig.GiB)
		}
		service, _ := startCaller(r)
		root, next := startCaller(r)
		r.FinishWithMemory(next(), 7*rig.GiB)
		r.FinishWithMemory(next(), c.lowest)
		ids := []string{next(), next()}
		r.Now += placement.MeasuredAdmissionDelay
		reportMemory(r, map[string]query.MemoryUsage{service: {Bytes: c.service}, root: {Waiting: true}})
		if got := r.AssignedIndexes(ids); len(got) != c.started {
			t.Errorf("%s: %d have started, want %d", name, len(got), c.started)
		}
	}
}

// declareFiles makes a session run its targets from the given files.
func declareFiles(r *rig.Rig, session, files string) {
	targets := slices.Clone(r.Store.View().Session(session).Targets)
	for i := range targets {
		targets[i].Files = files
	}
	r.OK(&sessions.UpdateSession{Session: session, Targets: targets})
}

func TestEstimateIsReset(t *testing.T) {
	t.Parallel()
	for name, reset := range map[string]func(*rig.Rig){
		"on request": func(r *rig.Rig) {
			r.OK(&settings.ResetMemoryEstimate{Workspace: r.Workspace(), Module: "m", Target: "task"})
		},
		"by a deploy": func(r *rig.Rig) {
			deploy := rig.Deployment(r.Workspace(), "a", 0)
			deploy.Replace = true
			r.OK(deploy)
		},
		"by new files": func(r *rig.Rig) { declareFiles(r, "S1", "v2") },
	} {
		r := rig.New(t)
		openMachine(r, "S1", 8, nil)
		declareFiles(r, "S1", "v1")
		_, next := withMemoryHistory(r, 3*rig.GiB)
		killed := next(func(c *calls.SubmitStep) { c.Retries = &state.Retries{} })
		ids := []string{next(), next(), next(), strings.TrimSuffix(killed, "1") + "2"}
		oomKill(r, killed, 3*rig.GiB)
		declareFiles(r, "S1", "v1")
		if got := r.AssignedIndexes(ids); len(got) != 2 {
			t.Errorf("before a reset %s: %d have started", name, len(got))
		}
		r.Now++
		if reset(r); len(r.AssignedIndexes(ids)) != 4 {
			t.Errorf("after a reset %s: %s; %s", name, r.PlacementOf(ids[2]), r.PlacementOf(ids[3]))
		}
	}
	r := rig.New(t)
	r.Refused(core.CodeNotFound, &settings.ResetMemoryEstimate{Workspace: r.Workspace(), Module: "m", Target: "typo"})
}

func TestOnlyNewCodeAffectsTheEstimate(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	openMachine(r, "S1", 8, nil)
	declareFiles(r, "S1", "v1")
	_, next := startCaller(r)
	old := next()
	declareFiles(r, "S1", "v2")
	r.FinishWithMemory(old, 7*rig.GiB)
	r.FinishWithMemory(next(), rig.GiB)
	openMachine(r, "S2", 8, nil)
	declareFiles(r, "S2", "v2")
	if peaks := r.Store.View().TargetHistory(r.Workspace(), "m", "task").Peaks; !slices.Equal(peaks, []int64{rig.GiB}) {
		t.Errorf("peaks: %v", peaks)
	}
}
