package runs_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// Runs may start, and even finish, between the listing of a backlog and its cancellation.
func TestCancelOnlyQueued(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	started := r.StartWithLimits(1)
	r.Occupy("S1", 1, 1)
	w := r.Execution(started).Workspace
	cancel := &runs.Cancel{Workspace: w, Execution: started, OnlyQueued: true}
	r.Refused(core.CodeNotQueued, cancel)
	r.OK(rig.ReportValue("S1", started, "1"))
	r.Refused(core.CodeNotQueued, cancel)

	cancel.Execution = r.OK(rig.SubmitRun(w, r.Now+1)).ExecutionID
	r.OK(cancel)
	r.OK(cancel) // after a lost reply
	if result := r.Execution(cancel.Execution).Result; result == nil || result.Type != state.ResultCancelled {
		t.Errorf("the queued run has the result %+v", result)
	}
}
