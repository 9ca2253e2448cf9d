package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// strictBatch starts a strict run, and returns the execution of a batch that it calls.
func strictBatch(r *rig.Rig) string {
	r.Helper()
	root := r.StartDurableRun()
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Strict: new(true)}})
	return r.OK(batchCall(root, 1, "{}")).ExecutionID
}

func recordItem(r *rig.Rig, batch string) {
	r.Helper()
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: batch, Writes: []query.CheckpointWrite{{Name: query.ItemProgressCheckpoint, Value: &state.Value{Data: []byte("1")}}}})
}

func expectItemProgress(r *rig.Rig, batch string, want query.ItemProgress) {
	r.Helper()
	e := r.Execution(batch)
	if got := query.ItemProgressOf(r.Store.View(), r.Store.View().Step(e.ID().StepID()), e); got != want {
		r.Fatalf("the ItemProgress of %s is %q, want %q", batch, got, want)
	}
}

func TestBatchWithProgressResumes(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	batch := strictBatch(r)
	expectItemProgress(r, batch, query.ItemsStart)
	for range 2 * core.MaxLosses {
		recordItem(r, batch)
		r.OK(rig.ProcessDied("S1", batch))
		batch = rig.Next(batch, 1)
		expectItemProgress(r, batch, query.ItemsAfterLoss)
	}
	recordItem(r, batch)
	r.OK(&executions.ReportResult{Session: "S1", Execution: batch, Result: state.Result{Type: state.ResultTimeout}})
	batch = rig.Next(batch, 1)
	expectItemProgress(r, batch, query.ItemsAfterTimeout)
	r.OK(rig.ReportValue("S1", batch, "{}"))
	if left := query.Checkpoints(r.Store.View(), r.Execution(batch)); len(left) > 0 {
		t.Errorf("a completed batch has the checkpoints %v", left)
	}
}

func TestBatchThatStopsProgressingIsNotRetried(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	batch := strictBatch(r)
	recordItem(r, batch)
	for attempt := range core.MaxLosses {
		r.OK(rig.ProcessDied("S1", rig.Next(batch, attempt)))
	}
	result := r.Execution(rig.Next(batch, core.MaxLosses-1)).Result
	if result.Retry != 0 || result.Error.Retryable == nil || *result.Error.Retryable {
		t.Errorf("the result is %+v, with the error %+v", result, result.Error)
	}
}

func TestBatchOfOtherRunsRecordsNothing(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	batch := r.OK(batchCall(r.StartDurableRun(), 1, "{}")).ExecutionID
	expectItemProgress(r, batch, "")
	r.OK(&executions.ReportResult{Session: "S1", Execution: batch, Result: state.Result{Type: state.ResultTimeout}})
	if result := r.Execution(batch).Result; result.Retry != 0 {
		t.Errorf("a timeout is followed by attempt %d", result.Retry)
	}
}
