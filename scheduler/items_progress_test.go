package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// strictBatch starts a strict run, and returns the execution of a batch that it calls.
func (r *rig) strictBatch() string {
	r.Helper()
	root := r.startDurableRun()
	r.ok(&SaveCheckpoints{Session: "S1", Execution: root, Observed: &Observed{Strict: new(true)}})
	return r.ok(batchCall(root, 1, "{}")).ExecutionID
}

func (r *rig) recordItem(batch string) {
	r.Helper()
	r.ok(&SaveCheckpoints{Session: "S1", Execution: batch, Writes: []CheckpointWrite{{Name: itemProgressCheckpoint, Value: &state.Value{Data: []byte("1")}}}})
}

func (r *rig) expectItemProgress(batch string, want ItemProgress) {
	r.Helper()
	e := r.execution(batch)
	if got := ItemProgressOf(r.store.View(), r.store.View().Step(e.ID().StepID()), e); got != want {
		r.Fatalf("the ItemProgress of %s is %q, want %q", batch, got, want)
	}
}

func TestBatchWithProgressResumes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	batch := r.strictBatch()
	r.expectItemProgress(batch, ItemsStart)
	for range 2 * maxLosses {
		r.recordItem(batch)
		r.ok(processDied("S1", batch))
		batch = next(batch, 1)
		r.expectItemProgress(batch, ItemsAfterLoss)
	}
	r.recordItem(batch)
	r.ok(&ReportResult{Session: "S1", Execution: batch, Result: state.Result{Type: state.ResultTimeout}})
	batch = next(batch, 1)
	r.expectItemProgress(batch, ItemsAfterTimeout)
	r.ok(reportValue("S1", batch, "{}"))
	if left := Checkpoints(r.store.View(), r.execution(batch)); len(left) > 0 {
		t.Errorf("a completed batch has the checkpoints %v", left)
	}
}

func TestBatchThatStopsProgressingIsNotRetried(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	batch := r.strictBatch()
	r.recordItem(batch)
	for attempt := range maxLosses {
		r.ok(processDied("S1", next(batch, attempt)))
	}
	result := r.execution(next(batch, maxLosses-1)).Result
	if result.Retry != 0 || result.Error.Retryable == nil || *result.Error.Retryable {
		t.Errorf("the result is %+v, with the error %+v", result, result.Error)
	}
}

func TestBatchOfOtherRunsRecordsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	batch := r.ok(batchCall(r.startDurableRun(), 1, "{}")).ExecutionID
	r.expectItemProgress(batch, "")
	r.ok(&ReportResult{Session: "S1", Execution: batch, Result: state.Result{Type: state.ResultTimeout}})
	if result := r.execution(batch).Result; result.Retry != 0 {
		t.Errorf("a timeout is followed by attempt %d", result.Retry)
	}
}
