package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestIncompleteSearchForMovedCallsWarns(t *testing.T) {
	t.Parallel()
	for _, children := range []int{calls.MaxComparedRuns, calls.MaxComparedRuns + 1} {
		r := rig.New(t)
		root := r.StartDurableRun()
		for i := range children {
			c := rig.Call("S1", root, int64(i+1))
			c.Type, c.Target, c.Arguments = state.TypeWorkflow, "unserved", rig.IntArgs(i)
			r.OK(c)
		}
		next := r.RerunAfterFailure(root)
		setCode(r, root, "shop@old")
		r.DurableCall(next, 1, "1", 0)
		r.DurableCall(next, 2, "2", 0)
		if children > calls.MaxComparedRuns {
			r.WantOneWarning(next, "covers only 200 child workflows")
		} else if got := r.Execution(next).Warnings; len(got) > 0 {
			t.Errorf("a complete search has the warnings %q", got)
		}
	}
}
