package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func TestNullResultRecursAfterDelay(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.RecurringCall(root, 1, 50)
	if e := r.Execution(first); e.Due || e.ExecuteAfter != r.Now+50 {
		t.Errorf("the first attempt is not delayed: %+v", e)
	}
	id := first
	for range 5 {
		r.Now += 50
		r.Step()
		r.Now += 7 // its running time
		r.OK(rig.ReportValue("S1", id, "null"))
		e, nextAttempt := r.Execution(id), r.Execution(rig.Next(id, 1))
		if e.Result.Type != state.ResultRecurred || e.Result.Retry != nextAttempt.Attempt || e.Result.Value != nil {
			t.Errorf("%s ended as %+v", id, e.Result)
		}
		if nextAttempt.ExecuteAfter != r.Now+50 || nextAttempt.Due || nextAttempt.Workspace != e.Workspace {
			t.Errorf("next attempt = %+v, now = %d", nextAttempt, r.Now)
		}
		if got := r.Outcome(first); got != "none" {
			t.Errorf("waiters see outcome %s", got)
		}
		id = rig.Next(id, 1)
	}
	r.Now += 50
	r.Step()
	r.OK(rig.ReportValue("S1", id, "0"))
	if got := r.Outcome(first); got != "value" {
		t.Errorf("the outcome is %s", got)
	}
}

// Nothing can use the value of a recurrent call whose run has failed, and the call would otherwise
// recur forever.
func TestRecurrenceEndsWhenRunFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		root state.Result
		want string
	}{
		"failed":    {state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}, "cancelled"},
		"succeeded": {state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}, "recurred"},
	} {
		r := rig.New(t)
		root := r.StartRoot()
		id := r.RecurringCall(root, 1, 0)
		r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: c.root})
		r.OK(rig.ReportValue("S1", id, "null"))
		if got := r.Execution(id).Result.Type.String(); got != c.want {
			t.Errorf("after the run %s, the recurrence ended as %s", name, got)
		}
	}
}

func TestResultsThatEndRecurrence(t *testing.T) {
	t.Parallel()
	handle := state.Value{Data: []byte("null"), References: []state.Reference{{Kind: "execution", ID: "R:1:1"}}}
	value := func(v *state.Value) state.Result { return state.Result{Type: state.ResultValue, Value: v} }
	for name, c := range map[string]struct {
		result state.Result
		want   string
	}{
		"null":                             {value(&state.Value{Data: []byte("null")}), "none"},
		"null with whitespace":             {value(&state.Value{Data: []byte(" null\n")}), "none"},
		"no value":                         {value(nil), "none"},
		"false":                            {value(&state.Value{Data: []byte("false")}), "value"},
		"zero":                             {value(&state.Value{Data: []byte("0")}), "value"},
		"an empty string":                  {value(&state.Value{Data: []byte(`""`)}), "value"},
		"a list of null":                   {value(&state.Value{Data: []byte("[null]")}), "value"},
		"null with references":             {value(&handle), "value"},
		"a blob":                           {value(&state.Value{BlobKey: "ab", Size: 4}), "value"},
		"an error":                         {state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}, "error"},
		"a timeout":                        {state.Result{Type: state.ResultTimeout}, "timeout"},
		"abandoned":                        {state.Result{Type: state.ResultAbandoned}, "abandoned"},
		"cancelled, reported by the agent": {state.Result{Type: state.ResultCancelled}, "cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			id := r.RecurringCall(r.StartRoot(), 1, 0)
			r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: c.result})
			if got := r.Outcome(id); got != c.want {
				t.Errorf("the outcome is %s, want %s", got, c.want)
			}
		})
	}
	r := rig.New(t)
	root := r.StartRoot()
	plain := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", plain, "null"))
	if got := r.Outcome(plain); got != "value" {
		t.Errorf("null from a non-recurrent call: %s", got)
	}
	r.Refused(core.CodeBadRequest, &executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultRecurred}})
}

// Cancelling any attempt ends the recurrence, whether the next attempt is waiting or running.
func TestCancellingEndsRecurrence(t *testing.T) {
	t.Parallel()
	for _, delay := range []int64{0, 1_000} {
		for _, cancelIndex := range []int{0, 1, 2} {
			r := rig.New(t)
			root := r.StartRoot()
			id := r.RecurringCall(root, 1, delay)
			for range 2 {
				r.Now += delay
				r.Step()
				r.OK(rig.ReportValue("S1", id, "null"))
				id = rig.Next(id, 1)
			}
			r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: rig.Next(id, cancelIndex-2)})
			r.Drain()
			if got := r.Outcome(rig.Next(id, -2)); got != "cancelled" {
				t.Errorf("delay %d, cancelled attempt %d: %s", delay, cancelIndex+1, got)
			}
			r.OK(rig.ReportValue("S1", root, "1"))
			r.Now += 10_000
			r.Drain()
			for c := range r.Store.View().Classes() {
				t.Errorf("something is still queued: %v", c)
			}
		}
	}
}

// A failure is retried first; each recurrence resets the count of consecutive failures.
func TestRecurrenceRetries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	c := rig.Call("S1", r.StartRoot(), 1)
	c.Recurrent, c.Retries = true, rig.LimitedRetries(1)
	id := r.OK(c).ExecutionID
	first := id
	for range 3 {
		r.OK(rig.Failed("S1", id, state.ResultError))
		r.Step()
		r.OK(rig.ReportValue("S1", rig.Next(id, 1), "null"))
		r.Step()
		id = rig.Next(id, 2)
	}
	r.OK(rig.Failed("S1", id, state.ResultError))
	r.Step()
	if got := r.Outcome(first); got != "none" {
		t.Fatalf("the outcome is %s", got)
	}
	r.OK(rig.Failed("S1", rig.Next(id, 1), state.ResultError))
	if got := r.Outcome(first); got != "error" {
		t.Errorf("the outcome is %s", got)
	}
}

// A whole run may recur, and so may a manual rerun.
func TestRecurrentRoot(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	submit := rig.SubmitRun(w, r.Now)
	submit.Recurrent = true
	root := r.OK(submit).ExecutionID
	r.OK(rig.ReportValue("S1", root, "null"))
	r.Step()
	r.OK(rig.ReportValue("S1", rig.Next(root, 1), "1"))
	if got := r.Outcome(root); got != "value" {
		t.Fatalf("the outcome is %s", got)
	}
	id, _ := state.ParseExecutionID(root)
	rerunID := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: id.StepID().String()}).ExecutionID
	r.Step()
	r.OK(rig.ReportValue("S1", rerunID, "null"))
	if e := r.Execution(rig.Next(rerunID, 1)); e.Tier != state.TierRoot || e.Session != "S1" {
		t.Errorf("the rerun did not recur: %+v", e)
	}
}
