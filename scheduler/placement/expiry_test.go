package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// expiringRun submits a run that expires after three seconds, while no slot is free.
func expiringRun(r *rig.Rig, workspace string, delay int64) string {
	r.Occupy("S1", 1, 0)
	request := rig.SubmitRun(workspace, r.Now)
	request.Expires, request.Delay, request.Retries = 3000, delay, rig.LimitedRetries(1)
	return r.OK(request).ExecutionID
}

func TestRunExpiresAfterItIsDue(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	workspace := r.Workspace()
	r.Session("S1", 1)
	id := expiringRun(r, workspace, 5000)
	r.Now += 7999
	if r.Step(); r.Execution(id).Result != nil || scheduler.NextWakeup(r.Store.View(), false) != r.Now+1 {
		t.Fatal("the run must wait for another millisecond")
	}
	r.CheckWaitReason(id, "It expires unless it starts by "+query.FormatUTCTime(r.Now+1))
	r.Now++
	r.Step()
	if got := r.Execution(id).Result; got == nil || got.Type != state.ResultCancelled || got.Retry != 0 || got.ReasonCode() != state.ReasonExpired {
		t.Errorf("result = %+v, want an expiry without a retry", got)
	}
}

// One batch cannot expire all of them.
func TestNoneOfManyExpiredRunsStarts(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	workspace := r.Workspace()
	r.Session("S1", 1)
	var ids []string
	for range 600 {
		ids = append(ids, expiringRun(r, workspace, 0))
	}
	r.Now += 3000
	r.Occupy("S1", 0, 0)
	for r.Step(); r.Last.More; {
		r.Step()
	}
	for _, id := range ids {
		if e := r.Execution(id); e.Session != "" || e.Result == nil {
			t.Fatalf("%s has not expired", id)
		}
	}
}

func TestStartedRunDoesNotExpire(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	workspace := r.Workspace()
	r.Session("S1", 1)
	id := expiringRun(r, workspace, 0)
	if query.MayPrefetch(r.Store.View(), r.Execution(id)) {
		t.Error("a prefetched run could start too late")
	}
	r.Occupy("S1", 0, 0)
	r.Step()
	r.Now += 4000
	r.Occupy("S1", 1, 0)
	r.OK(rig.Failed("S1", id, state.ResultError))
	r.Now += 4000
	if r.Step(); r.Execution(rig.Next(id, 1)).Result != nil {
		t.Error("the retry has expired")
	}
}

func TestCalledWorkflowExpires(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	call := rig.Call("S1", r.StartRoot(), 1)
	call.Type, call.Target, call.Expires = state.TypeWorkflow, "unserved", 3000
	root := r.SpawnedRoot(r.OK(call).ExecutionID)
	r.Now += 3000
	if r.Step(); r.Execution(root).Result == nil {
		t.Error("the called run has not expired")
	}
}
