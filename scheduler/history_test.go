package scheduler

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// observe commits observations of an attempt, made before its request with the given number.
func (r *rig) observe(execution string, request int64, list ...state.Observation) {
	r.Helper()
	for i := range list {
		list[i].Request = request
	}
	r.ok(&SaveCheckpoints{Session: "S1", Execution: execution, Observed: &Observed{Number: request, List: list}})
}

// recordedCall returns a call as made by an agent that records a history.
func recordedCall(parent string, number int64, argument string) *SubmitStep {
	c := call("S1", parent, number)
	c.Arguments, c.Replay.Call = []state.Value{{Data: []byte(argument)}}, argument
	return c
}

// historyOf returns the history of an attempt, and the kinds of its observations.
func (r *rig) historyOf(execution string) (*History, string) {
	r.Helper()
	r.drain()
	h := HistoryOf(r.store.View(), r.execution(execution))
	var kinds []string
	for _, o := range h.Observations {
		kinds = append(kinds, string(o.Kind))
	}
	return h, strings.Join(kinds, " ")
}

func TestObservationsReplayedByNextAttempt(t *testing.T) {
	t.Parallel()
	rerun := func(keep *bool) func(*rig, string) {
		return func(r *rig, root string) {
			r.ok(failed("S1", root, state.ResultError))
			q := r.rerun(strings.TrimSuffix(root, ":1"))
			q.KeepFailures = keep
			r.ok(q)
		}
	}
	const all = "done now failure sleep empty"
	for _, tt := range []struct {
		name                 string
		strict               bool
		interrupt            func(r *rig, root string)
		kinds                string
		calls                int
		wantDiscardedFailure bool
	}{
		{"a loss", false, func(r *rig, root string) { r.ok(processDied("S1", root)) }, all, 3, false},
		{"a sleep", false, func(r *rig, root string) { r.ok(&Suspend{Session: "S1", Execution: root, Replays: true}) }, all, 3, false},
		{"suspend()", false, func(r *rig, root string) { r.ok(suspend("S1", root)) }, "done", 0, false},
		{"a rerun", false, rerun(nil), "done now", 1, true},
		{"a rerun that keeps failures", false, rerun(new(true)), "done now failure sleep", 2, false},
		{"a strict rerun", true, rerun(nil), "done now failure sleep", 2, false},
		{"a strict rerun that discards failures", true, rerun(new(false)), "done now", 1, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startDurableRun()
			r.ok(&SaveCheckpoints{Session: "S1", Execution: root, Observed: &Observed{Strict: &tt.strict}})
			r.observe(root, 1, state.Observation{ID: 1, Kind: state.ObservedNow}, state.Observation{Kind: state.ObservedDone, Call: "x"})
			reserve, charge := r.ok(recordedCall(root, 1, "1")).ExecutionID, r.ok(recordedCall(root, 2, "2")).ExecutionID
			r.ok(reportValue("S1", reserve, "1"))
			r.ok(failed("S1", charge, state.ResultError))
			r.observe(root, 3, state.Observation{ID: 2, Kind: state.ObservedFailure, Key: charge, Call: "2"}, state.Observation{ID: 3, Kind: state.ObservedSleep})
			release := r.ok(recordedCall(root, 3, "3")).ExecutionID
			r.observe(root, 4, state.Observation{ID: 4, Kind: state.ObservedEmpty, Key: release, Value: 1})
			r.now += 10
			tt.interrupt(r, root)
			h, kinds := r.historyOf(next(root, 1))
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
		r := newRig(t)
		root := r.startDurableRun()
		submit := func(number int, target string) string {
			c := recordedCall(root, int64(number), strconv.Itoa(number))
			c.Target = target
			return r.ok(c).ExecutionID
		}
		first := submit(1, "task")
		r.ok(failed("S1", first, state.ResultError))
		r.observe(root, 2, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: first, Call: "1"})
		for i, target := range strings.Fields(laterTargets) {
			submit(i+2, target)
		}
		if got := HistoryThrough(r.store.View(), r.execution(root)).DiscardedFailure; !strings.HasSuffix(got, want) {
			t.Errorf("after %s: got %q, want the suffix %q", laterTargets, got, want)
		}
	}
}

// The records of a completed iteration must not count unless its checkpoint was committed too.
func TestIncompleteObservationBatchIsIgnored(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	r.observe(root, 1, state.Observation{ID: 1, Kind: state.ObservedNow}, state.Observation{ID: 2, Kind: state.ObservedSleep})
	r.observe(root, 2, state.Observation{Kind: state.ObservedSkip, Value: 1})
	r.ok(&SaveCheckpoints{Session: "S1", Execution: root, Observed: &Observed{Number: 3, More: true, List: []state.Observation{{Kind: state.ObservedSkip, Value: 2}}}})
	r.ok(processDied("S1", root))
	if _, kinds := r.historyOf(next(root, 1)); kinds != "sleep" {
		t.Errorf("the next attempt replays %q, want the sleep", kinds)
	}
	if !slices.ContainsFunc(slices.Collect(r.store.View().RunRows(state.ExtractRunID(root))), func(row state.Row) bool { _, ok := row.(*state.ObservationBatch); return ok }) {
		t.Error("the history is not archived with its run")
	}
}

func TestOnlyRecordedRefusesNewCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	old := r.ok(recordedCall(root, 1, "1")).ExecutionID
	r.ok(processDied("S1", root))
	r.drain()
	newCall, recorded := recordedCall(next(root, 1), 1, "2"), recordedCall(next(root, 1), 2, "1")
	newCall.Replay.OnlyRecorded, recorded.Replay.OnlyRecorded = true, true
	r.refused(CodeNewCall, newCall)
	if got := r.ok(recorded); got.ExecutionID != old || got.New {
		t.Errorf("the recorded call returned %+v, want %s", got, old)
	}
	newCall.Replay.OnlyRecorded = false
	if got := r.ok(newCall); !got.New {
		t.Errorf("without OnlyRecorded, the new call returned %+v, want a new step", got)
	}
}

func TestRerunResumesTaskThatMadeCalls(t *testing.T) {
	t.Parallel()
	for _, compensates := range []bool{false, true} {
		r := newRig(t)
		root := r.startDurableRun()
		task := r.ok(recordedCall(root, 1, "1")).ExecutionID
		succeededCall, failedCall := r.ok(recordedCall(task, 1, "2")).ExecutionID, r.ok(recordedCall(task, 2, "3")).ExecutionID
		r.ok(reportValue("S1", succeededCall, "1"))
		r.ok(failed("S1", failedCall, state.ResultError))
		if compensates {
			r.observe(task, 3, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: failedCall})
			r.ok(reportValue("S1", r.ok(recordedCall(task, 3, "4")).ExecutionID, "1"))
		}
		r.ok(failed("S1", task, state.ResultError))
		r.ok(failed("S1", root, state.ResultError))
		r.now += 10
		root = r.ok(r.rerun(strings.TrimSuffix(root, ":1"))).ExecutionID
		r.drain()
		retriedTask := r.ok(recordedCall(root, 1, "1")).ExecutionID
		r.drain()
		reused := r.ok(recordedCall(retriedTask, 1, "2")).ExecutionID == succeededCall
		if warned := len(r.execution(root).Warnings) > 0; reused == compensates || warned != compensates {
			t.Errorf("compensates=%v: %s reused its completed call = %v, warned = %v", compensates, retriedTask, reused, warned)
		}
		r.ok(&Cancel{Workspace: r.execution(root).Workspace, Execution: root})
		if r.drain(); r.result(retriedTask) != "cancelled" {
			t.Errorf("compensates=%v: after the run was cancelled, %s is %s", compensates, retriedTask, r.result(retriedTask))
		}
	}
}
