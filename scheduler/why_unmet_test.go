package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newUnmetRig returns a rig with a schedule, and a node that serves version "a" of deployment
// "shop".
func newUnmetRig(t *testing.T, overlap string) (r *rig, workspace string, serve func(bundle string, flow, task state.Amounts)) {
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *", Overlap: overlap})
	serve = func(bundle string, flow, task state.Amounts) {
		t.Helper()
		expectedVersion := 0
		if d := r.store.View().Deployment(w, "shop"); d != nil {
			expectedVersion = d.Current().Number
		}
		r.ok(deployment(w, bundle, expectedVersion))
		code := state.CodeID("shop", bundle, []string{"m"}, nil)
		targets := append(r.store.View().Session("S1").Targets, state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: code, Resources: flow},
			state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Code: code, Resources: task})
		r.ok(&UpdateSession{Session: "S1", Targets: targets})
		r.serveBundles("S1", w, "a", "b")
		r.drain()
	}
	r.soft.Holds = func(_, id string) bool { return r.result(id) == "none" }
	return r, w, serve
}

// A typo in the requirements of a workflow or its task must stop blocking the schedule once it is
// fixed.
func TestFixedScheduleResumes(t *testing.T) {
	t.Parallel()
	typo := state.Amounts{"cpus": state.AmountUnit}
	for name, c := range map[string]struct {
		overlap         string
		flow, task      state.Amounts
		want            string
		secondResources state.Amounts // the task's resource requests in the second version
	}{
		"typo in the workflow": {state.OverlapSkip, typo, nil, "12:10 run, 12:20 the previous run had not finished, 12:30 run", nil},
		"typo in a task":       {state.OverlapSkip, nil, typo, "12:10 run, 12:20 the previous run had not finished, 12:30 run", nil},
		"with a queue":         {state.OverlapQueue, nil, typo, "12:10 run, 12:20 run, 12:30 waits", nil},
		"typo is not fixed":    {state.OverlapSkip, nil, nil, "12:10 run, 12:20 the previous run had not finished, 12:30 the previous run had not finished", nil},
		"unrelated change":     {state.OverlapSkip, nil, typo, "12:10 run, 12:20 the previous run had not finished, 12:30 the previous run had not finished", typo},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, w, serve := newUnmetRig(t, c.overlap)
			flow, task := c.flow, c.task
			if flow == nil && task == nil {
				task = typo
			}
			serve("a", flow, task)
			r.advanceTo("12:10:00")
			first := r.latestRoot(w)
			if flow == nil {
				child := r.ok(call("S1", first, 1)).ExecutionID
				r.ok(&AddDependency{Session: "S1", Execution: first, On: []string{child}})
			}
			r.advanceTo("12:20:00")
			if _, reason := NewExplainer(r.store.View()).UnschedulableRun(r.store.View().Schedule(w, "s")); !strings.Contains(reason, "has cpus=1, which it needs") {
				t.Errorf("the reason for waiting is %q", reason)
			}
			if c.flow != nil || c.task != nil {
				serve("b", nil, c.secondResources)
			}
			r.advanceTo("12:30:00")
			r.drain()
			r.wantOutcomes(w, c.want)
		})
	}
}

// The fix also takes effect on nodes that load the module from local files.
func TestScheduleResumesAfterLocalFilesAreFixed(t *testing.T) {
	t.Parallel()
	r, w := newScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.soft.Holds = func(_, id string) bool { return r.result(id) == "none" }
	setFiles := func(digest string) {
		r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Files: digest}, {Module: "m", Name: "task", Type: state.TypeTask, Files: digest}}})
	}
	setFiles("old")
	r.advanceTo("12:10:00")
	first, misspelled := r.latestRoot(w), call("S1", r.latestRoot(w), 1)
	misspelled.Requires = state.Tags{"licens": {"true"}}
	r.ok(&AddDependency{Session: "S1", Execution: first, On: []string{r.ok(misspelled).ExecutionID}})
	r.advanceTo("12:20:00")
	setFiles("new")
	r.advanceTo("12:30:00")
	r.drain()
	r.wantOutcomes(w, "12:10 run, 12:20 the previous run had not finished, 12:30 run")
}

func TestRunWaitingForNodeIsReportedAsMissed(t *testing.T) {
	t.Parallel()
	r, _, serve := newUnmetRig(t, "")
	r.ok(&PutAlert{RequestID: ulidAt(r.now), Name: "a", On: []string{AlertMissed}, To: []byte("x")})
	serve("a", state.Amounts{"cpus": state.AmountUnit}, nil)
	r.advanceTo("12:10:00")
	r.wantNotifications(r.notifications(unschedulableGracePeriod - 1))
	r.wantNotifications(r.notifications(1), "1 missed m/flow s the run of schedule s is waiting: no node that serves the workflow m/flow has cpus=1, which it needs: S1 has none")
	r.wantNotifications(r.notifications(60_000))

}

func TestUnmetRequirements(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		resources string
		needs     state.Amounts
		requires  string
		want      string
	}{
		"all available":    {"cpu=4", state.Amounts{"cpu": 4 * state.AmountUnit}, "disk:ssd", ""},
		"exceeds capacity": {"cpu=4", state.Amounts{"cpu": 5 * state.AmountUnit}, "", "no node that serves the task m/task has cpu=5, which it needs: S1 has cpu=4"},
		"a typo":           {"cpu=4", state.Amounts{"cpus": state.AmountUnit}, "", "no node that serves the task m/task has cpus=1, which it needs: S1 has none; available: cpu"},
		"a typo in tags":   {"cpu=4", nil, "disc:ssd", "no node that serves the task m/task provides disc:ssd; available: disk:ssd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			w := r.workspace()
			r.ok(&OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n", NodeName: "S1", Boot: "1", Slots: 1, Resources: amounts(t, c.resources), Provides: tagSet("disk:ssd"),
				Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, Resources: c.needs, Requires: tagSet(c.requires)}}})
			if got := strings.Join(UnmetRequirements(r.store.View(), w, ""), "\n"); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
