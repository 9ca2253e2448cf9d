package calls_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// observe commits observations of an attempt, made before its request with the given number.
func observe(r *rig.Rig, execution string, request int64, list ...state.Observation) {
	r.Helper()
	for i := range list {
		list[i].Request = request
	}
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: execution, Observed: &calls.Observed{Number: request, List: list}})
}

// historyOf returns the history of an attempt, and the kinds of its observations.
func historyOf(r *rig.Rig, execution string) (*calls.History, string) {
	r.Helper()
	r.Drain()
	h := calls.HistoryOf(r.Store.View(), r.Execution(execution))
	var kinds []string
	for _, o := range h.Observations {
		kinds = append(kinds, string(o.Kind))
	}
	return h, strings.Join(kinds, " ")
}

func TestObservationsReplayedByNextAttempt(t *testing.T) {
	t.Parallel()
	rerun := func(keep *bool) func(*rig.Rig, string) {
		return func(r *rig.Rig, root string) {
			r.OK(rig.Failed("S1", root, state.ResultError))
			q := r.Rerun(strings.TrimSuffix(root, ":1"))
			q.KeepFailures = keep
			r.OK(q)
		}
	}
	const all = "done now failure sleep empty"
	for _, tt := range []struct {
		name                 string
		strict               bool
		interrupt            func(r *rig.Rig, root string)
		kinds                string
		calls                int
		wantDiscardedFailure bool
	}{
		{"a loss", false, func(r *rig.Rig, root string) { r.OK(rig.ProcessDied("S1", root)) }, all, 3, false},
		{"a sleep", false, func(r *rig.Rig, root string) {
			r.OK(&executions.Suspend{Session: "S1", Execution: root, Replays: true})
		}, all, 3, false},
		{"suspend()", false, func(r *rig.Rig, root string) { r.OK(rig.Suspend("S1", root)) }, "done", 0, false},
		{"a rerun", false, rerun(nil), "done now", 1, true},
		{"a rerun that keeps failures", false, rerun(new(true)), "done now failure sleep", 2, false},
		{"a strict rerun", true, rerun(nil), "done now failure sleep", 2, false},
		{"a strict rerun that discards failures", true, rerun(new(false)), "done now", 1, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartDurableRun()
			r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Strict: &tt.strict}})
			observe(r, root, 1, state.Observation{ID: 1, Kind: state.ObservedNow}, state.Observation{Kind: state.ObservedDone, Call: "x"})
			reserve, charge := r.OK(rig.RecordedCall(root, 1, "1")).ExecutionID, r.OK(rig.RecordedCall(root, 2, "2")).ExecutionID
			r.OK(rig.ReportValue("S1", reserve, "1"))
			r.OK(rig.Failed("S1", charge, state.ResultError))
			observe(r, root, 3, state.Observation{ID: 2, Kind: state.ObservedFailure, Key: charge, Call: "2"}, state.Observation{ID: 3, Kind: state.ObservedSleep})
			release := r.OK(rig.RecordedCall(root, 3, "3")).ExecutionID
			observe(r, root, 4, state.Observation{ID: 4, Kind: state.ObservedEmpty, Key: release, Value: 1})
			r.Now += 10
			tt.interrupt(r, root)
			h, kinds := historyOf(r, rig.Next(root, 1))
			if kinds != tt.kinds || len(h.Calls) != tt.calls || (h.DiscardedFailure != "") != tt.wantDiscardedFailure || h.NextID != 5 {
				t.Errorf("the next attempt replays %q of %+v, want %q and %d calls", kinds, h, tt.kinds, tt.calls)
			}
		})
	}
}

// Later calls of the failed task may be the rest of a map, or a fallback. They are always reported,
// but not as a reaction to the failure.
func TestDiscardedFailureDescribesLaterCalls(t *testing.T) {
	t.Parallel()
	for laterTargets, want := range map[string]string{
		"task":              "continued and called task",
		"task task":         "continued with more calls of task, possibly as part of the same map",
		"task task release": "continued and called release, task (2 times)",
		"release release":   "continued and called release (2 times)",
	} {
		r := rig.New(t)
		root := r.StartDurableRun()
		submit := func(number int, target string) string {
			c := rig.RecordedCall(root, int64(number), strconv.Itoa(number))
			c.Target = target
			return r.OK(c).ExecutionID
		}
		first := submit(1, "task")
		r.OK(rig.Failed("S1", first, state.ResultError))
		observe(r, root, 2, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: first, Call: "1"})
		for i, target := range strings.Fields(laterTargets) {
			submit(i+2, target)
		}
		if got := calls.HistoryThrough(r.Store.View(), r.Execution(root)).DiscardedFailure; !strings.HasSuffix(got, want) {
			t.Errorf("after %s: got %q, want the suffix %q", laterTargets, got, want)
		}
	}
}

// The records of a completed iteration must not count unless its checkpoint was committed too.
func TestIncompleteObservationBatchIsIgnored(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	observe(r, root, 1, state.Observation{ID: 1, Kind: state.ObservedNow}, state.Observation{ID: 2, Kind: state.ObservedSleep})
	observe(r, root, 2, state.Observation{Kind: state.ObservedSkip, Value: 1})
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Number: 3, More: true, List: []state.Observation{{Kind: state.ObservedSkip, Value: 2}}}})
	r.OK(rig.ProcessDied("S1", root))
	if _, kinds := historyOf(r, rig.Next(root, 1)); kinds != "sleep" {
		t.Errorf("the next attempt replays %q, want the sleep", kinds)
	}
	if !slices.ContainsFunc(slices.Collect(r.Store.View().RunRows(state.ExtractRunID(root))), func(row state.Row) bool { _, ok := row.(*state.ObservationBatch); return ok }) {
		t.Error("the history is not archived with its run")
	}
}

func TestOnlyRecordedRefusesNewCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	old := r.OK(rig.RecordedCall(root, 1, "1")).ExecutionID
	r.OK(rig.ProcessDied("S1", root))
	r.Drain()
	newCall, recorded := rig.RecordedCall(rig.Next(root, 1), 1, "2"), rig.RecordedCall(rig.Next(root, 1), 2, "1")
	newCall.Replay.OnlyRecorded, recorded.Replay.OnlyRecorded = true, true
	r.Refused(calls.CodeNewCall, newCall)
	if got := r.OK(recorded); got.ExecutionID != old || got.New {
		t.Errorf("the recorded call returned %+v, want %s", got, old)
	}
	newCall.Replay.OnlyRecorded = false
	if got := r.OK(newCall); !got.New {
		t.Errorf("without OnlyRecorded, the new call returned %+v, want a new step", got)
	}
}

func TestRerunResumesTaskThatMadeCalls(t *testing.T) {
	t.Parallel()
	for _, compensates := range []bool{false, true} {
		r := rig.New(t)
		root := r.StartDurableRun()
		task := r.OK(rig.RecordedCall(root, 1, "1")).ExecutionID
		succeededCall, failedCall := r.OK(rig.RecordedCall(task, 1, "2")).ExecutionID, r.OK(rig.RecordedCall(task, 2, "3")).ExecutionID
		r.OK(rig.ReportValue("S1", succeededCall, "1"))
		r.OK(rig.Failed("S1", failedCall, state.ResultError))
		if compensates {
			observe(r, task, 3, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: failedCall})
			r.OK(rig.ReportValue("S1", r.OK(rig.RecordedCall(task, 3, "4")).ExecutionID, "1"))
		}
		r.OK(rig.Failed("S1", task, state.ResultError))
		r.OK(rig.Failed("S1", root, state.ResultError))
		r.Now += 10
		root = r.OK(r.Rerun(strings.TrimSuffix(root, ":1"))).ExecutionID
		r.Drain()
		retriedTask := r.OK(rig.RecordedCall(root, 1, "1")).ExecutionID
		r.Drain()
		reused := r.OK(rig.RecordedCall(retriedTask, 1, "2")).ExecutionID == succeededCall
		if warned := len(r.Execution(root).Warnings) > 0; reused == compensates || warned != compensates {
			t.Errorf("compensates=%v: %s reused its completed call = %v, warned = %v", compensates, retriedTask, reused, warned)
		}
		r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: root})
		if r.Drain(); r.Result(retriedTask) != "cancelled" {
			t.Errorf("compensates=%v: after the run was cancelled, %s is %s", compensates, retriedTask, r.Result(retriedTask))
		}
	}
}
