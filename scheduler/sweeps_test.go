package scheduler_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

// Waiting workflow calls spawn their runs even if their combined size exceeds one log entry.
func TestResultUnblocksManyLargeCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(rig.Call("S1", root, 1)).ExecutionID
	var waiting []string
	for n := range int64(scheduler.SweepChunk) {
		c := rig.Call("S1", root, n+2)
		c.Type, c.Target, c.WaitFor = state.TypeWorkflow, "flow", []int{0}
		c.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: first}}},
			{Data: make([]byte, 2*state.MaxEntry/scheduler.SweepChunk)}}
		waiting = append(waiting, r.OK(c).ExecutionID)
	}
	r.OK(rig.ReportValue("S1", first, "1"))
	for range 20 {
		r.Step()
	}
	for _, id := range waiting {
		if got := r.Result(id); got != "spawned" {
			t.Fatalf("call %s has result %s, want spawned", id, got)
		}
	}
}
