package triggers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

func TestTriggerWaitsForAllWorkflows(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	target := "next"
	declare := func(upstream ...string) {
		r.OK(r.Registration("down", target, &state.Source{Kind: state.SourceFinished, What: upstream, All: true, Name: "join"}))
	}
	submit := func(name string) core.ExecutionResponse {
		r.Now++
		q := rig.SubmitRun(r.W, r.Now)
		q.Target = name
		return r.OK(q)
	}
	succeed := func(name string) (run string) {
		root := submit(name)
		r.OK(&repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.W, Step: root.StepID, Result: &state.Value{Data: []byte("1")}})
		return state.ExtractRunID(root.ExecutionID)
	}
	expect := func(when string, started int64, awaited ...string) {
		t.Helper()
		trigger := r.Store.View().Trigger(r.W, "down/"+target)
		if got := triggers.AwaitedWorkflows(trigger); trigger.Started != started || !slices.Equal(got, awaited) {
			t.Fatalf("%s: started %d runs and waits for %v, want %d and %v", when, trigger.Started, got, started, awaited)
		}
	}

	declare("m/a", "m/b")
	succeed("a")
	latest := succeed("a")
	r.OK(&runs.Cancel{Workspace: r.W, Execution: submit("b").ExecutionID})
	expect("after one workflow", 0, "m/b")
	last := succeed("b")
	expect("after both", 1, "m/a", "m/b")
	if got, want := r.RunArguments("down"), fmt.Sprintf(`["m/a",%q,"m/b",%q]`, latest, last); !strings.Contains(got, want) {
		t.Errorf("the argument is %s, want the items %s", got, want)
	}
	succeed("b")
	expect("in the next round", 1, "m/a")

	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "down/next"})
	succeed("a")
	succeed("b")
	expect("during a pause", 1, "m/a")
	r.OK(&triggers.PauseTrigger{Workspace: r.W, Name: "down/next", Resume: true})
	expect("after a pause", 2, "m/a")

	target = "renamed"
	declare("m/a", "m/b", "m/c")
	expect("after a rename", 2, "m/a", "m/c")
	declare("m/a", "m/c")
	declare("m/a", "m/b")
	expect("after a workflow was removed and added", 2, "m/a", "m/b")

	succeed("a")
	r.OK(&triggers.ResetTrigger{Workspace: r.W, Name: "down/renamed"})
	expect("after a reset", 2, "m/a", "m/b")
}
