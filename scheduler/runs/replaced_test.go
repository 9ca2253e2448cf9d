package runs_test

import (
	"cmp"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func TestStrictRunRefusesReplacedSteps(t *testing.T) {
	t.Parallel()
	for _, kind := range []state.TargetType{state.TypeTask, state.TypeWorkflow} {
		r := rig.New(t)
		root := r.StartDurableRun()
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Strict: new(true)}})
		stepOf := func(id string) string { return r.Execution(id).ID().StepID().String() }
		failCall := func(caller string) (step string) {
			c := rig.Call("S1", caller, 1)
			if kind == state.TypeWorkflow {
				c.Target, c.Type = "flow", kind
			}
			id := r.OK(c).ExecutionID
			id = cmp.Or(query.SpawnedRoot(r.Store.View(), r.Execution(id)), r.Execution(id)).ID().String()
			r.OK(rig.Failure(id, "no"))
			r.OK(rig.ReportValue("S1", caller, "1"))
			return stepOf(id)
		}
		old := failCall(root)
		replacement := failCall(r.OK(r.Rerun(stepOf(root))).ExecutionID)
		value := state.Value{Data: []byte("1")}
		r.Refused(core.CodeBadRequest, r.Rerun(old))
		for _, arguments := range [][]state.Argument{nil, {{Value: value}}} {
			r.Refused(core.CodeBadRequest, &repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: old, Arguments: arguments})
		}
		r.OK(&repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: old, Result: &value, Alone: true})
		r.OK(r.Rerun(replacement))
	}
}
