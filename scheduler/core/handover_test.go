package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestStopAfterProgressUsesNoRetry(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	stop := func(id string, progressed bool) (continues bool) {
		report := rig.Failed("S1", id, state.ResultAbandoned)
		report.Progressed = progressed
		r.OK(report)
		return r.Execution(id).Result.Retry != 0
	}
	id := r.CallWithRetries(root, 1, rig.LimitedRetries(1))
	for i, progressed := range []bool{true, true, false, true, true} {
		if !stop(id, progressed) {
			t.Fatalf("attempt %d was the last", i+1)
		}
		id = rig.Next(id, 1)
	}
	if stop(id, false) || stop(r.CallWithRetries(root, 2, nil), true) {
		t.Error("a step without retries left has continued")
	}
}

func TestEarlyPreemptionsDoNotEndTraining(t *testing.T) {
	t.Parallel()
	for runsFor, want := range map[int64]int{1000: core.MaxExcusedLosses + core.MaxLosses, rig.Hour: core.MaxLosses} {
		r := rig.New(t)
		id := r.StartDurableRun()
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: id, Writes: []query.CheckpointWrite{{Name: "epoch", Value: &state.Value{Data: []byte("1")}}}})
		r.OK(&sessions.LoseSession{Session: "S1"})
		for r.Execution(id).Result.Retry != 0 && r.Execution(id).Attempt <= want {
			id = rig.Next(id, 1)
			r.MarkReady(id, r.OK(rig.OpenRequest(id, core.WorkerPrefix+id, "1")).WorkspaceID)
			r.OK(&sessions.RecordContact{Session: id})
			r.Now += runsFor
			r.OK(&sessions.UpdateSession{Session: id, Draining: true})
			r.OK(rig.Failed(id, id, state.ResultAbandoned))
			r.OK(&sessions.LoseSession{Session: id})
		}
		if got := r.Execution(id).Attempt; got != want {
			t.Errorf("jobs of %d ms: %d attempts, want %d", runsFor, got, want)
		}
	}
}

func TestReturnAfterSIGTERMIsNotCached(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, cache := r.StartRoot(), state.Cache{All: true}
	task := r.CachedCall(root, 1, cache, "1")
	waiter := r.CachedCall(root, 2, cache, "2")
	if hit := r.CachedCall(waiter, 1, cache, "1"); r.Execution(hit).Result == nil {
		t.Fatal("the second call does not share the first")
	}
	report := rig.ReportValue("S1", task, "7")
	report.AfterSIGTERM = true
	r.OK(report)
	r.OK(rig.ReportValue("S1", waiter, "8"))
	for i, argument := range []string{"1", "2"} {
		if id := r.CachedCall(root, int64(3+i), cache, argument); r.Execution(id).Result != nil {
			t.Errorf("the call with %s is a cache hit", argument)
		}
	}
	if r.Execution(task).Result.Type != state.ResultValue || len(r.Execution(root).Warnings) != 1 {
		t.Errorf("result %s, warnings %q", r.Result(task), r.Execution(root).Warnings)
	}
}

func TestLeaseOfWorker(t *testing.T) {
	t.Parallel()
	const workers = 600_000
	for name, tt := range map[string]struct {
		retries   int
		own, want int64
	}{"restartable": {1, 0, workers}, "not restartable": {0, 0, query.LongLease}, "lease=": {1, 20_000, 20_000}} {
		r := rig.New(t)
		call := rig.Call("S1", r.StartRoot(), 1)
		call.Retries, call.Lease = rig.LimitedRetries(tt.retries), tt.own
		if got := r.OK(&sessions.ExtendLease{Session: "S1", Execution: r.OK(call).ExecutionID, AtLeast: workers}).Lease; got != tt.want {
			t.Errorf("%s: the lease is %d ms, want %d", name, got, tt.want)
		}
	}
}
