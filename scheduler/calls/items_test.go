package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func batchCall(parent string, number int64, settings string) *calls.SubmitStep {
	c := rig.Call("S1", parent, number)
	c.Items, c.Arguments = 4, []state.Value{{Data: []byte("[7,7,8,9]")}, {Data: []byte(settings)}}
	return c
}

// finishedBatch calls a batch, and completes it if it is new.
func finishedBatch(r *rig.Rig, parent string, number int64) string {
	r.Helper()
	batch := r.OK(batchCall(parent, number, "{}")).ExecutionID
	r.OK(rig.ReportValue("S1", batch, "{}"))
	return batch
}

func itemCall(parent string, number int64, batch string, index int) *calls.SubmitStep {
	c := rig.Call("S1", parent, number)
	c.Type, c.Arguments = calls.TypeItem, []state.Value{{Data: []byte("7")}}
	c.Item = &calls.ItemCall{Batch: batch, Index: index, Failure: &state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}}
	return c
}

// submitAndCheckAssigned submits a call, and returns its execution and whether it was assigned to a
// node.
func submitAndCheckAssigned(r *rig.Rig, c *calls.SubmitStep) (string, bool) {
	r.Helper()
	id := r.OK(c).ExecutionID
	return id, r.Execution(id).Session != ""
}

func TestFailedItemRunsAgainOnlyAfterRerun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	batch := finishedBatch(r, root, 1)
	withRetries := itemCall(root, 2, batch, 0)
	withRetries.Retries = &state.Retries{}
	first, ran := submitAndCheckAssigned(r, withRetries)
	if e := r.Execution(first); ran || e.Result.Type != state.ResultError || e.Result.Retry != 0 || e.Node == "" {
		t.Fatalf("the item's execution = %+v", e)
	}
	r.OK(rig.ProcessDied("S1", root))
	root = rig.Next(root, 1)
	for index := range 2 { // one failure is known, and one is new
		if _, ran := submitAndCheckAssigned(r, itemCall(root, int64(index+1), batch, index)); ran {
			t.Errorf("item %d ran again after a crash", index)
		}
	}
	root = r.RerunAfterFailure(root)
	var steps []string
	for index := range 3 { // the items are equal, and the last one has no step yet
		id, ran := submitAndCheckAssigned(r, itemCall(root, int64(index+1), batch, index))
		if steps = append(steps, id); !ran || r.Execution(id).Result != nil {
			t.Fatalf("item %d did not run again after a rerun", index)
		}
		r.OK(rig.ReportValue("S1", id, "1"))
	}
	if workflowCall := r.DurableCall(root, 4, "7", 0); workflowCall == steps[0] {
		t.Error("the workflow's own call was matched with an item")
	}
	root = r.RerunAfterFailure(root)
	retried := itemCall(root, 2, batch, 2) // the task has since been given retries
	retried.Type, retried.Item.Failure, retried.Equal = state.TypeTask, nil, 1
	if a, b := r.OK(itemCall(root, 1, batch, 1)).ExecutionID, r.OK(retried).ExecutionID; a != steps[1] || b != steps[2] {
		t.Errorf("items that succeeded as %v are now %s and %s", steps[1:], a, b)
	}
}

func TestItemFailingAfterRerunStartedIsNotRerun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	batch := r.OK(batchCall(root, 1, "{}")).ExecutionID
	root = r.RerunAfterFailure(root)
	r.Now++
	r.OK(rig.ReportValue("S1", batch, "{}"))
	if _, ran := submitAndCheckAssigned(r, itemCall(root, 1, batch, 0)); ran {
		t.Error("the item ran twice")
	}
}

func TestUnrecordedItemHasStepOnlyIfItRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	batch := finishedBatch(r, root, 1)
	c := itemCall(root, 2, batch, 0)
	c.Item.Unrecorded = true
	if got := r.OK(c).ExecutionID; got != batch {
		t.Errorf("the call returned %s", got)
	}
	c.Parent = r.RerunAfterFailure(root)
	if id, ran := submitAndCheckAssigned(r, c); id == batch || !ran {
		t.Errorf("after a rerun, the call returned %s", id)
	}
}

func TestBadItemCallsAreRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	batch := finishedBatch(r, root, 1)
	for _, corrupt := range []func(*calls.SubmitStep){
		func(c *calls.SubmitStep) { c.Item = nil },
		func(c *calls.SubmitStep) { c.Item.Batch = root },
		func(c *calls.SubmitStep) { c.Item.Batch = "nonsense" },
		func(c *calls.SubmitStep) { c.Item.Failure = nil },
		func(c *calls.SubmitStep) { c.Item.Failure.Type = state.ResultValue },
	} {
		c := itemCall(root, 2, batch, 0)
		corrupt(c)
		r.Refused(core.CodeBadRequest, c)
	}
}

func TestRepairedItemIsReused(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		r := rig.New(t)
		root := r.StartDurableRun(func(q *core.SubmitRun) { q.Durable = durable })
		batch := finishedBatch(r, root, 1)
		item := r.OK(itemCall(root, 2, batch, 1)).ExecutionID
		r.FailAll(root)
		q := r.Repair(item, "70")
		if !durable {
			r.Refused(repair.CodeWouldRepeat, q)
			q.Repeat = true
		}
		r.OK(q)
		root = rig.Next(root, 1)
		r.WantValue(r.OK(itemCall(root, 2, finishedBatch(r, root, 1), 1)).ExecutionID, "70")
		got := query.Checkpoints(r.Store.View(), r.Execution(root))
		if durable && len(got) > 0 || !durable && (len(got) != 1 || got[0].Name != "_repaired:m/task" || string(got[0].Value.Data) != "[1]") {
			t.Errorf("durable %v: the caller has checkpoints %+v", durable, got)
		}
	}
}
