package why_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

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
			r, w, serve := rig.NewUnmetRig(t, c.overlap)
			flow, task := c.flow, c.task
			if flow == nil && task == nil {
				task = typo
			}
			serve("a", flow, task)
			r.AdvanceTo("12:10:00")
			first := r.LatestRoot(w)
			if flow == nil {
				child := r.OK(rig.Call("S1", first, 1)).ExecutionID
				r.OK(&calls.AddDependency{Session: "S1", Execution: first, On: []string{child}})
			}
			r.AdvanceTo("12:20:00")
			if _, reason := why.NewExplainer(r.Store.View()).UnschedulableRun(r.Store.View().Schedule(w, "s")); !strings.Contains(reason, "has cpus=1, which it needs") {
				t.Errorf("the reason for waiting is %q", reason)
			}
			if c.flow != nil || c.task != nil {
				serve("b", nil, c.secondResources)
			}
			r.AdvanceTo("12:30:00")
			r.Drain()
			r.WantOutcomes(w, c.want)
		})
	}
}

// The fix also takes effect on nodes that load the module from local files.
func TestScheduleResumesAfterLocalFilesAreFixed(t *testing.T) {
	t.Parallel()
	r, w := rig.NewScheduleRig(t, state.Plan{Cron: "*/10 * * * *"})
	r.Soft.Holds = func(_, id string) bool { return r.Result(id) == "none" }
	setFiles := func(digest string) {
		r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Files: digest}, {Module: "m", Name: "task", Type: state.TypeTask, Files: digest}}})
	}
	setFiles("old")
	r.AdvanceTo("12:10:00")
	first, misspelled := r.LatestRoot(w), rig.Call("S1", r.LatestRoot(w), 1)
	misspelled.Requires = state.Tags{"licens": {"true"}}
	r.OK(&calls.AddDependency{Session: "S1", Execution: first, On: []string{r.OK(misspelled).ExecutionID}})
	r.AdvanceTo("12:20:00")
	setFiles("new")
	r.AdvanceTo("12:30:00")
	r.Drain()
	r.WantOutcomes(w, "12:10 run, 12:20 the previous run had not finished, 12:30 run")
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
			r := rig.New(t)
			w := r.Workspace()
			r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "n", NodeName: "S1", Boot: "1", Slots: 1, Resources: rig.Amounts(t, c.resources), Provides: rig.TagSet("disk:ssd"),
				Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, Resources: c.needs, Requires: rig.TagSet(c.requires)}}})
			if got := strings.Join(why.UnmetRequirements(r.Store.View(), w, ""), "\n"); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
