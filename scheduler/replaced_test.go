package scheduler

import (
	"cmp"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestStrictRunRefusesReplacedSteps(t *testing.T) {
	t.Parallel()
	for _, kind := range []state.TargetType{state.TypeTask, state.TypeWorkflow} {
		r := newRig(t)
		root := r.startDurableRun()
		r.ok(&SaveCheckpoints{Session: "S1", Execution: root, Observed: &Observed{Strict: new(true)}})
		stepOf := func(id string) string { return r.execution(id).ID().StepID().String() }
		failCall := func(caller string) (step string) {
			c := call("S1", caller, 1)
			if kind == state.TypeWorkflow {
				c.Target, c.Type = "flow", kind
			}
			id := r.ok(c).ExecutionID
			id = cmp.Or(spawnedRoot(r.store.View(), r.execution(id)), r.execution(id)).ID().String()
			r.ok(failure(id, "no"))
			r.ok(reportValue("S1", caller, "1"))
			return stepOf(id)
		}
		old := failCall(root)
		replacement := failCall(r.ok(r.rerun(stepOf(root))).ExecutionID)
		value := state.Value{Data: []byte("1")}
		r.refused(CodeBadRequest, r.rerun(old))
		for _, arguments := range [][]state.Argument{nil, {{Value: value}}} {
			r.refused(CodeBadRequest, &RepairStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: old, Arguments: arguments})
		}
		r.ok(&RepairStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: old, Result: &value, Alone: true})
		r.ok(r.rerun(replacement))
	}
}
