package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func batchCall(parent string, number int64, settings string) *SubmitStep {
	c := call("S1", parent, number)
	c.Items, c.Arguments = 4, []state.Value{{Data: []byte("[7,7,8,9]")}, {Data: []byte(settings)}}
	return c
}

// finishedBatch calls a batch, and completes it if it is new.
func (r *rig) finishedBatch(parent string, number int64) string {
	r.Helper()
	batch := r.ok(batchCall(parent, number, "{}")).ExecutionID
	r.ok(reportValue("S1", batch, "{}"))
	return batch
}

func itemCall(parent string, number int64, batch string, index int) *SubmitStep {
	c := call("S1", parent, number)
	c.Type, c.Arguments = TypeItem, []state.Value{{Data: []byte("7")}}
	c.Item = &ItemCall{Batch: batch, Index: index, Failure: &state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}}
	return c
}

// submitAndCheckAssigned submits a call, and returns its execution and whether it was assigned to a
// node.
func (r *rig) submitAndCheckAssigned(c *SubmitStep) (string, bool) {
	r.Helper()
	id := r.ok(c).ExecutionID
	return id, r.execution(id).Session != ""
}

func (r *rig) rerunAfterFailure(root string) string {
	r.Helper()
	r.failAll(root)
	q := r.repair(root, "")
	return r.ok(&RerunStep{RequestID: q.RequestID, Workspace: q.Workspace, Step: q.Step}).ExecutionID
}

func TestFailedItemRunsAgainOnlyAfterRerun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	batch := r.finishedBatch(root, 1)
	withRetries := itemCall(root, 2, batch, 0)
	withRetries.Retries = &state.Retries{}
	first, ran := r.submitAndCheckAssigned(withRetries)
	if e := r.execution(first); ran || e.Result.Type != state.ResultError || e.Result.Retry != 0 || e.Node == "" {
		t.Fatalf("the item's execution = %+v", e)
	}
	r.ok(processDied("S1", root))
	root = next(root, 1)
	for index := range 2 { // one failure is known, and one is new
		if _, ran := r.submitAndCheckAssigned(itemCall(root, int64(index+1), batch, index)); ran {
			t.Errorf("item %d ran again after a crash", index)
		}
	}
	root = r.rerunAfterFailure(root)
	var steps []string
	for index := range 3 { // the items are equal, and the last one has no step yet
		id, ran := r.submitAndCheckAssigned(itemCall(root, int64(index+1), batch, index))
		if steps = append(steps, id); !ran || r.execution(id).Result != nil {
			t.Fatalf("item %d did not run again after a rerun", index)
		}
		r.ok(reportValue("S1", id, "1"))
	}
	if workflowCall := r.durableCall(root, 4, "7", 0); workflowCall == steps[0] {
		t.Error("the workflow's own call was matched with an item")
	}
	root = r.rerunAfterFailure(root)
	retried := itemCall(root, 2, batch, 2) // the task has since been given retries
	retried.Type, retried.Item.Failure, retried.Equal = state.TypeTask, nil, 1
	if a, b := r.ok(itemCall(root, 1, batch, 1)).ExecutionID, r.ok(retried).ExecutionID; a != steps[1] || b != steps[2] {
		t.Errorf("items that succeeded as %v are now %s and %s", steps[1:], a, b)
	}
	if schema := r.store.View().Schema(); schema > state.FeatureHistory.Schema {
		t.Errorf("failed items raised the schema to %d", schema)
	}
}

func TestItemFailingAfterRerunStartedIsNotRerun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	batch := r.ok(batchCall(root, 1, "{}")).ExecutionID
	root = r.rerunAfterFailure(root)
	r.now++
	r.ok(reportValue("S1", batch, "{}"))
	if _, ran := r.submitAndCheckAssigned(itemCall(root, 1, batch, 0)); ran {
		t.Error("the item ran twice")
	}
}

func TestUnrecordedItemHasStepOnlyIfItRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	batch := r.finishedBatch(root, 1)
	c := itemCall(root, 2, batch, 0)
	c.Item.Unrecorded = true
	if got := r.ok(c).ExecutionID; got != batch {
		t.Errorf("the call returned %s", got)
	}
	c.Parent = r.rerunAfterFailure(root)
	if id, ran := r.submitAndCheckAssigned(c); id == batch || !ran {
		t.Errorf("after a rerun, the call returned %s", id)
	}
}

func TestBadItemCallsAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	batch := r.finishedBatch(root, 1)
	for _, corrupt := range []func(*SubmitStep){
		func(c *SubmitStep) { c.Item = nil }, // as an older node would decode the request
		func(c *SubmitStep) { c.Item.Batch = root },
		func(c *SubmitStep) { c.Item.Batch = "nonsense" },
		func(c *SubmitStep) { c.Item.Failure = nil },
		func(c *SubmitStep) { c.Item.Failure.Type = state.ResultValue },
	} {
		c := itemCall(root, 2, batch, 0)
		corrupt(c)
		r.refused(CodeBadRequest, c)
	}
}

func TestRepairedItemIsReused(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		r := newRig(t)
		root := r.startDurableRun(func(q *SubmitRun) { q.Durable = durable })
		batch := r.finishedBatch(root, 1)
		item := r.ok(itemCall(root, 2, batch, 1)).ExecutionID
		r.failAll(root)
		q := r.repair(item, "70")
		if !durable {
			r.refused(CodeWouldRepeat, q)
			q.Repeat = true
		}
		r.ok(q)
		root = next(root, 1)
		r.wantValue(r.ok(itemCall(root, 2, r.finishedBatch(root, 1), 1)).ExecutionID, "70")
		got := Checkpoints(r.store.View(), r.execution(root))
		if durable && len(got) > 0 || !durable && (len(got) != 1 || got[0].Name != "_repaired:m/task" || string(got[0].Value.Data) != "[1]") {
			t.Errorf("durable %v: the caller has checkpoints %+v", durable, got)
		}
	}
}
