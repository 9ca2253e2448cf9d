package scheduler

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func limitedRetries(n int, backoff ...int64) *state.Retries {
	r := &state.Retries{Limit: &n}
	if len(backoff) == 2 {
		r.BackoffMin, r.BackoffMax = backoff[0], backoff[1]
	}
	return r
}

// callWithRetries makes a call with retries, and returns its first execution.
func (r *rig) callWithRetries(parent string, number int64, retries *state.Retries) string {
	r.Helper()
	c := call("S1", parent, number)
	c.Retries = retries
	return r.ok(c).ExecutionID
}

func failed(session, execution string, kind state.ResultType) *ReportResult {
	result := state.Result{Type: kind}
	if kind == state.ResultError {
		result.Error = &state.Error{Type: "ValueError", Message: execution}
	}
	return &ReportResult{Session: session, Execution: execution, Result: result}
}

// next returns id with its attempt number increased by the given amount.
func next(id string, delta int) string {
	e, _ := state.ParseExecutionID(id)
	e.Attempt += delta
	return e.String()
}

func (r *rig) outcome(id string) string {
	e, _ := state.ParseExecutionID(id)
	if o := Outcome(r.store.View(), e); o != nil {
		return o.Type.String()
	}
	return "none"
}

func TestRetryDelays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		retries *state.Retries
		random  float64
		want    []int64
	}{
		{limitedRetries(5, 300_000, 600_000), 0, []int64{300_000, 375_000, 450_000, 525_000, 600_000}},
		{limitedRetries(1, 500, 900), 1, []int64{500}},
		{limitedRetries(2, 500, 900), 1, []int64{500, 900}},
		{limitedRetries(3), 1, []int64{0, 0, 0}},
		{limitedRetries(4, 1000, 2000), 0, []int64{1000, 1333, 1667, 2000}},
		{limitedRetries(2, 500, 0), 0, []int64{500, 0}},
		{limitedRetries(maxRetries, 0, maxBackoff), 0, []int64{0, 3154}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0, []int64{100, 100}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0.5, []int64{151, 151}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0.999999, []int64{201}},
	} {
		var got []int64
		for failures := range c.want {
			got = append(got, retryDelay(c.retries, failures, c.random))
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%+v random %v: %s", c.retries, c.random, diff)
		}
	}
}

func TestRetryableResults(t *testing.T) {
	t.Parallel()
	yes, no := true, false
	errorWith := func(retryable *bool) *ReportResult {
		q := failed("", "", state.ResultError)
		q.Result.Error.Retryable = retryable
		return q
	}
	for name, c := range map[string]struct {
		report  *ReportResult
		retried bool
	}{
		"error": {failed("", "", state.ResultError), true}, "timeout": {failed("", "", state.ResultTimeout), true},
		"abandoned": {failed("", "", state.ResultAbandoned), true}, "cancelled": {failed("", "", state.ResultCancelled), false},
		"value": {reportValue("", "", "1"), false}, "retryable": {errorWith(&yes), true}, "not retryable": {errorWith(&no), false},
	} {
		r := newRig(t)
		id := r.callWithRetries(r.startRoot(), 1, limitedRetries(1))
		c.report.Session, c.report.Execution = "S1", id
		c.report.Result.Retry = 7 // an agent may not set this
		r.now += 10
		r.ok(c.report)
		want := 0
		if c.retried {
			want = 2
		}
		if e := r.execution(id); e.Result.Retry != want {
			t.Errorf("%s: got Result.Retry = %d, want %d", name, e.Result.Retry, want)
		}
		if !c.retried {
			continue
		}
		e := r.execution(next(id, 1))
		if e.ExecuteAfter != r.now || !e.Due || e.Session != "S1" || e.Tier != state.TierChild {
			t.Errorf("%s: the next attempt is %+v", name, e)
		}
		r.ok(failed("S1", next(id, 1), c.report.Result.Type))
		if e := r.execution(next(id, 1)); e.Result.Retry != 0 {
			t.Errorf("%s: a limit of 1 allowed a third attempt", name)
		}
	}
}

func TestUnlimitedRetriesStayWithinBackoffBounds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.callWithRetries(r.startRoot(), 1, &state.Retries{BackoffMin: 100, BackoffMax: 300})
	seen := map[int64]bool{}
	for range 50 {
		r.ok(failed("S1", id, state.ResultError))
		id = next(id, 1)
		e := r.execution(id)
		wait := e.ExecuteAfter - r.now
		if wait < 100 || wait > 300 || e.Due || e.Session != "" {
			t.Fatalf("delay is %d ms: %+v", wait, e)
		}
		seen[wait] = true
		r.now += wait - 1
		if r.step(); r.execution(id).Session != "" {
			t.Fatal("started before it was due")
		}
		r.now++
		if r.drain(); r.execution(id).Session != "S1" {
			t.Fatal("not started when due")
		}
	}
	if len(seen) < 20 {
		t.Errorf("only %d distinct delays out of 50", len(seen))
	}
}

// The retry count is the number of consecutive failures before the current one, however the
// attempts were created.
func TestRerunsAndRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id := r.callWithRetries(root, 1, limitedRetries(1))
	step, _ := state.ParseStepID(id[:len(id)-2])
	r.ok(failed("S1", id, state.ResultError))
	r.ok(failed("S1", next(id, 1), state.ResultError))
	if r.outcome(id) != "error" {
		t.Fatalf("outcome %s", r.outcome(id))
	}
	rerunID := r.ok(r.rerun(step.String())).ExecutionID
	r.ok(failed("S1", rerunID, state.ResultError))
	if e := r.execution(rerunID); e.Result.Retry != 0 {
		t.Error("a rerun after exhausted retries was retried")
	}
	succeededID := r.ok(r.rerun(step.String())).ExecutionID
	r.ok(reportValue("S1", succeededID, "1"))
	rerunAfterSuccess := r.ok(r.rerun(step.String())).ExecutionID
	r.ok(failed("S1", rerunAfterSuccess, state.ResultError))
	if e := r.execution(rerunAfterSuccess); e.Result.Retry == 0 {
		t.Error("a success did not reset the count")
	}
	r.ok(r.rerun(step.String())) // cancels the retry
	if r.result(next(rerunAfterSuccess, 1)) != "cancelled" || r.outcome(rerunAfterSuccess) != "cancelled" || r.outcome(id) != "error" {
		t.Errorf("retry %s, outcome %s, outcome of the old handle %s", r.result(next(rerunAfterSuccess, 1)), r.outcome(rerunAfterSuccess), r.outcome(id))
	}
}

func TestWorkOfLostSessionIsRetriedElsewhere(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	submit := submitRun(w, r.now)
	submit.Retries = limitedRetries(1)
	root := r.ok(submit).ExecutionID
	r.session("S2", 8)
	delete(r.soft.Sessions, "S1")
	r.ok(&LoseSession{Session: "S1", Reason: "lost"})
	if e := r.execution(next(root, 1)); r.result(root) != "abandoned" || e.Session != "S2" || r.outcome(root) != "none" {
		t.Fatalf("%s, then %+v", r.result(root), e)
	}
	r.ok(reportValue("S2", next(root, 1), "1"))
	if r.outcome(root) != "value" {
		t.Errorf("waiters see %s", r.outcome(root))
	}
}

func TestRetryPrefersAnotherNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id := r.callWithRetries(root, 1, limitedRetries(3))
	r.session("S2", 1)
	r.ok(failed("S1", id, state.ResultError))
	if e := r.execution(next(id, 1)); e.Session != "S2" {
		t.Errorf("the retry was assigned to %s", e.Session)
	}
	r.occupy("S1", 7, 1) // busy, but a different node
	r.ok(failed("S2", next(id, 1), state.ResultError))
	if e := r.execution(next(id, 2)); e.Session != "S1" {
		t.Errorf("the second retry was assigned to %s", e.Session)
	}
	r.occupy("S2", 1, 1) // full
	r.ok(failed("S1", next(id, 2), state.ResultError))
	if e := r.execution(next(id, 3)); e.Session != "S1" {
		t.Errorf("with no other node free, the retry was assigned to %q", e.Session)
	}
}

func TestCancellingAnyAttemptEndsTheCall(t *testing.T) {
	t.Parallel()
	for name, attemptIndex := range map[string]int{"first attempt": 0, "last attempt": 1} {
		r := newRig(t)
		root := r.startRoot()
		id := r.callWithRetries(root, 1, limitedRetries(1))
		firstAttemptChild := r.ok(call("S1", id, 1)).ExecutionID
		r.ok(failed("S1", id, state.ResultError))
		retryChild := r.ok(call("S1", next(id, 1), 1)).ExecutionID
		if r.result(firstAttemptChild) != "none" {
			t.Fatalf("%s: an error cancelled the calls made by its execution", name)
		}
		r.ok(r.cancel(next(id, attemptIndex)))
		r.refused(CodeFenced, call("S1", next(id, 1), 2))
		r.drain()
		got := fmt.Sprint(r.result(id), r.result(next(id, 1)), r.result(firstAttemptChild), r.result(retryChild), r.outcome(id), r.result(root))
		if got != fmt.Sprint("error", "cancelled", "cancelled", "cancelled", "cancelled", "none") {
			t.Errorf("%s: %s", name, got)
		}
		for e := range r.store.View().Attempts(r.execution(id).ID().StepID()) {
			if e.Attempt > 2 {
				t.Errorf("%s: a cancelled call continued with attempt %d", name, e.Attempt)
			}
		}
	}
}

func TestTimeoutCancelsOnlyCallsOfThatAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.callWithRetries(r.startRoot(), 1, limitedRetries(1))
	firstAttemptChild := r.ok(call("S1", id, 1)).ExecutionID
	r.ok(failed("S1", id, state.ResultTimeout))
	retryChild := r.ok(call("S1", next(id, 1), 1)).ExecutionID
	r.drain()
	if r.result(firstAttemptChild) != "cancelled" || r.result(retryChild) != "none" || r.result(next(id, 1)) != "none" {
		t.Errorf("child of the first attempt %s, child of the retry %s, retry %s", r.result(firstAttemptChild), r.result(retryChild), r.result(next(id, 1)))
	}
}

func TestChain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.callWithRetries(r.startRoot(), 1, limitedRetries(1))
	r.ok(failed("S1", id, state.ResultError))
	r.ok(failed("S1", next(id, 1), state.ResultError))
	step, _ := state.ParseStepID(id[:len(id)-2])
	r.ok(r.rerun(step.String()))
	for attempt, want := range map[int][]string{0: {id}, 1: {next(id, 1), id}, 2: {next(id, 2)}} {
		var got []string
		from, _ := state.ParseExecutionID(next(id, attempt))
		for e := range Chain(r.store.View(), from) {
			got = append(got, e.ID().String())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	if Last(r.store.View(), state.ExecutionID{Run: "Rnone", Step: 1, Attempt: 1}) != nil {
		t.Error("a nonexistent execution has a last attempt")
	}
}

func TestInvalidRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	for i, bad := range []*state.Retries{limitedRetries(-1), limitedRetries(maxRetries + 1), {BackoffMin: -1}, {BackoffMax: maxBackoff + 1}, exponentialRetries(0, 5), exponentialRetries(5, 5)} {
		c := call("S1", root, int64(i+1))
		c.Retries = bad
		r.refused(CodeBadRequest, c)
		s := submitRun(r.workspace(), r.now)
		s.Retries = bad
		r.refused(CodeBadRequest, s)
	}
	id := r.callWithRetries(root, 9, limitedRetries(0, 1, 2))
	if s := r.store.View().Step(r.execution(id).ID().StepID()); s.Retries != nil {
		t.Errorf("zero retries are stored as %+v", s.Retries)
	}
}
