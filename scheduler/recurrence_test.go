package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// recurringCall makes a recurrent call with a delay, and returns its first execution.
func (r *rig) recurringCall(parent string, number, delay int64) string {
	r.Helper()
	c := call("S1", parent, number)
	c.Recurrent, c.Delay = true, delay
	return r.ok(c).ExecutionID
}

func TestNullResultRecursAfterDelay(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.recurringCall(root, 1, 50)
	if e := r.execution(first); e.Due || e.ExecuteAfter != r.now+50 {
		t.Errorf("the first attempt is not delayed: %+v", e)
	}
	id := first
	for range 5 {
		r.now += 50
		r.step()
		r.now += 7 // its running time
		r.ok(reportValue("S1", id, "null"))
		e, nextAttempt := r.execution(id), r.execution(next(id, 1))
		if e.Result.Type != state.ResultRecurred || e.Result.Retry != nextAttempt.Attempt || e.Result.Value != nil {
			t.Errorf("%s ended as %+v", id, e.Result)
		}
		if nextAttempt.ExecuteAfter != r.now+50 || nextAttempt.Due || nextAttempt.Workspace != e.Workspace {
			t.Errorf("next attempt = %+v, now = %d", nextAttempt, r.now)
		}
		if got := r.outcome(first); got != "none" {
			t.Errorf("waiters see outcome %s", got)
		}
		id = next(id, 1)
	}
	r.now += 50
	r.step()
	r.ok(reportValue("S1", id, "0"))
	if got := r.outcome(first); got != "value" {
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
		r := newRig(t)
		root := r.startRoot()
		id := r.recurringCall(root, 1, 0)
		r.ok(&ReportResult{Session: "S1", Execution: root, Result: c.root})
		r.ok(reportValue("S1", id, "null"))
		if got := r.execution(id).Result.Type.String(); got != c.want {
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
			r := newRig(t)
			id := r.recurringCall(r.startRoot(), 1, 0)
			r.ok(&ReportResult{Session: "S1", Execution: id, Result: c.result})
			if got := r.outcome(id); got != c.want {
				t.Errorf("the outcome is %s, want %s", got, c.want)
			}
		})
	}
	r := newRig(t)
	root := r.startRoot()
	plain := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(reportValue("S1", plain, "null"))
	if got := r.outcome(plain); got != "value" {
		t.Errorf("null from a non-recurrent call: %s", got)
	}
	r.refused(CodeBadRequest, &ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultRecurred}})
}

// Cancelling any attempt ends the recurrence, whether the next attempt is waiting or running.
func TestCancellingEndsRecurrence(t *testing.T) {
	t.Parallel()
	for _, delay := range []int64{0, 1_000} {
		for _, cancelIndex := range []int{0, 1, 2} {
			r := newRig(t)
			root := r.startRoot()
			id := r.recurringCall(root, 1, delay)
			for range 2 {
				r.now += delay
				r.step()
				r.ok(reportValue("S1", id, "null"))
				id = next(id, 1)
			}
			r.ok(&Cancel{Workspace: r.execution(root).Workspace, Execution: next(id, cancelIndex-2)})
			r.drain()
			if got := r.outcome(next(id, -2)); got != "cancelled" {
				t.Errorf("delay %d, cancelled attempt %d: %s", delay, cancelIndex+1, got)
			}
			r.ok(reportValue("S1", root, "1"))
			r.now += 10_000
			r.drain()
			for c := range r.store.View().Classes() {
				t.Errorf("something is still queued: %v", c)
			}
		}
	}
}

// A failure is retried first; each recurrence resets the count of consecutive failures.
func TestRecurrenceRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := call("S1", r.startRoot(), 1)
	c.Recurrent, c.Retries = true, limitedRetries(1)
	id := r.ok(c).ExecutionID
	first := id
	for range 3 {
		r.ok(failed("S1", id, state.ResultError))
		r.step()
		r.ok(reportValue("S1", next(id, 1), "null"))
		r.step()
		id = next(id, 2)
	}
	r.ok(failed("S1", id, state.ResultError))
	r.step()
	if got := r.outcome(first); got != "none" {
		t.Fatalf("the outcome is %s", got)
	}
	r.ok(failed("S1", next(id, 1), state.ResultError))
	if got := r.outcome(first); got != "error" {
		t.Errorf("the outcome is %s", got)
	}
}

// A whole run may recur, and so may a manual rerun.
func TestRecurrentRoot(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	submit := submitRun(w, r.now)
	submit.Recurrent = true
	root := r.ok(submit).ExecutionID
	r.ok(reportValue("S1", root, "null"))
	r.step()
	r.ok(reportValue("S1", next(root, 1), "1"))
	if got := r.outcome(root); got != "value" {
		t.Fatalf("the outcome is %s", got)
	}
	id, _ := state.ParseExecutionID(root)
	rerunID := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: w, Step: id.StepID().String()}).ExecutionID
	r.step()
	r.ok(reportValue("S1", rerunID, "null"))
	if e := r.execution(next(rerunID, 1)); e.Tier != state.TierRoot || e.Session != "S1" {
		t.Errorf("the rerun did not recur: %+v", e)
	}
}
