package scheduler

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// reportMemory replaces the memory report of S1.
func (r *rig) reportMemory(report map[string]MemoryUsage) {
	s := r.soft.Sessions["S1"]
	s.Memory = report
	r.soft.Sessions["S1"] = s
	r.step()
}

func TestWaitingExecutionHoldsItsMeasuredMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.withMemoryHistory(5 * gib)
	first, second := next(), next()
	for _, c := range []struct {
		usage    MemoryUsage
		wantHeld int64
		started  bool
	}{
		{MemoryUsage{Bytes: 0}, 5 * gib, false},
		{MemoryUsage{Bytes: 6 * gib, Waiting: true}, 6 * gib, false},
		{MemoryUsage{Bytes: 0, Waiting: true}, 1, true},
		{MemoryUsage{Bytes: 0}, 5 * gib, true},
	} {
		r.reportMemory(map[string]MemoryUsage{first: c.usage})
		if held, started := r.store.View().Hold(r.execution(first)).Memory(), r.placementOf(second) == "S1"; held != c.wantHeld || started != c.started {
			t.Errorf("after %+v: held memory = %d, placement of the next call: %s", c.usage, held, r.placementOf(second))
		}
	}
}

// Each call gets time to reach its estimate before the next one is admitted.
func TestMeasuredMemoryAdmitsDelayedCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	_, next := r.withMemoryHistory(5 * gib)
	ids := []string{next(), next(), next()}
	wantStarted := func(want int, stage string) {
		t.Helper()
		if got := r.assignedIndexes(ids); len(got) != want {
			t.Fatalf("%s: %d have started, want %d", stage, len(got), want)
		}
	}
	r.reportMemory(map[string]MemoryUsage{ids[0]: {Bytes: gib}})
	wantStarted(1, "initially")
	if reason := r.placementOf(ids[1]); r.last.RecheckAt == 0 || !strings.Contains(reason, "After 30 seconds") || !strings.Contains(reason, "'coflux costs forget m/task'") {
		t.Errorf("RecheckAt = %d, wait reason: %s", r.last.RecheckAt, reason)
	}
	r.now += measuredAdmissionDelay
	r.reportMemory(nil)
	wantStarted(1, "with an agent that does not measure")
	r.reportMemory(map[string]MemoryUsage{ids[0]: {Bytes: gib}, "without an estimate": {Bytes: 2 * gib}})
	wantStarted(1, "while the memory is in use")
	r.reportMemory(map[string]MemoryUsage{ids[0]: {Bytes: gib}})
	wantStarted(2, "once the memory is free")
	r.reportMemory(map[string]MemoryUsage{ids[0]: {Bytes: gib}, ids[1]: {}})
	wantStarted(2, "while the second is starting")
	r.now += measuredAdmissionDelay
	r.step()
	wantStarted(3, "when the second call's usage has stayed low")
}

func TestOneCallMayCorrectTheEstimate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lowest, service int64
		started         int
	}{
		"the task has used little memory before":   {gib, 2 * gib, 1},
		"the task has always used a lot of memory": {7 * gib, 2 * gib, 0},
		"less than half is free":                   {gib, 5 * gib, 0},
	} {
		r := newRig(t)
		r.openMachine("S1", 8, nil)
		for range 2 {
			root, _ := r.startCaller()
			r.finishWithMemory(root, 2*gib)
		}
		service, _ := r.startCaller()
		root, next := r.startCaller()
		r.finishWithMemory(next(), 7*gib)
		r.finishWithMemory(next(), c.lowest)
		ids := []string{next(), next()}
		r.now += measuredAdmissionDelay
		r.reportMemory(map[string]MemoryUsage{service: {Bytes: c.service}, root: {Waiting: true}})
		if got := r.assignedIndexes(ids); len(got) != c.started {
			t.Errorf("%s: %d have started, want %d", name, len(got), c.started)
		}
	}
}

// declareFiles makes a session run its targets from the given files.
func (r *rig) declareFiles(session, files string) {
	targets := slices.Clone(r.store.View().Session(session).Targets)
	for i := range targets {
		targets[i].Files = files
	}
	r.ok(&UpdateSession{Session: session, Targets: targets})
}

func TestEstimateIsReset(t *testing.T) {
	t.Parallel()
	for name, reset := range map[string]func(*rig){
		"on request": func(r *rig) { r.ok(&ResetMemoryEstimate{Workspace: r.workspace(), Module: "m", Target: "task"}) },
		"by a deploy": func(r *rig) {
			deploy := deployment(r.workspace(), "a", 0)
			deploy.Replace = true
			r.ok(deploy)
		},
		"by new files": func(r *rig) { r.declareFiles("S1", "v2") },
	} {
		r := newRig(t)
		r.openMachine("S1", 8, nil)
		r.declareFiles("S1", "v1")
		_, next := r.withMemoryHistory(3 * gib)
		killed := next(func(c *SubmitStep) { c.Retries = &state.Retries{} })
		ids := []string{next(), next(), next(), strings.TrimSuffix(killed, "1") + "2"}
		r.oomKill(killed, 3*gib)
		r.declareFiles("S1", "v1")
		if got := r.assignedIndexes(ids); len(got) != 2 {
			t.Errorf("before a reset %s: %d have started", name, len(got))
		}
		r.now++
		if reset(r); len(r.assignedIndexes(ids)) != 4 {
			t.Errorf("after a reset %s: %s; %s", name, r.placementOf(ids[2]), r.placementOf(ids[3]))
		}
	}
	r := newRig(t)
	r.refused(CodeNotFound, &ResetMemoryEstimate{Workspace: r.workspace(), Module: "m", Target: "typo"})
}

func TestOnlyNewCodeAffectsTheEstimate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.openMachine("S1", 8, nil)
	r.declareFiles("S1", "v1")
	_, next := r.startCaller()
	old := next()
	r.declareFiles("S1", "v2")
	r.finishWithMemory(old, 7*gib)
	r.finishWithMemory(next(), gib)
	r.openMachine("S2", 8, nil)
	r.declareFiles("S2", "v2")
	if peaks := r.store.View().TargetHistory(r.workspace(), "m", "task").Peaks; !slices.Equal(peaks, []int64{gib}) {
		t.Errorf("peaks: %v", peaks)
	}
}
