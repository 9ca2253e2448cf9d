package core_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

func TestRetryDelays(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		retries *state.Retries
		random  float64
		want    []int64
	}{
		{rig.LimitedRetries(5, 300_000, 600_000), 0, []int64{300_000, 375_000, 450_000, 525_000, 600_000}},
		{rig.LimitedRetries(1, 500, 900), 1, []int64{500}},
		{rig.LimitedRetries(2, 500, 900), 1, []int64{500, 900}},
		{rig.LimitedRetries(3), 1, []int64{0, 0, 0}},
		{rig.LimitedRetries(4, 1000, 2000), 0, []int64{1000, 1333, 1667, 2000}},
		{rig.LimitedRetries(2, 500, 0), 0, []int64{500, 0}},
		{rig.LimitedRetries(core.MaxRetries, 0, core.MaxBackoff), 0, []int64{0, 3154}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0, []int64{100, 100}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0.5, []int64{151, 151}},
		{&state.Retries{BackoffMin: 100, BackoffMax: 201}, 0.999999, []int64{201}},
	} {
		var got []int64
		for failures := range c.want {
			got = append(got, core.RetryDelay(c.retries, failures, c.random))
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%+v random %v: %s", c.retries, c.random, diff)
		}
	}
}

func TestRetryableResults(t *testing.T) {
	t.Parallel()
	yes, no := true, false
	errorWith := func(retryable *bool) *executions.ReportResult {
		q := rig.Failed("", "", state.ResultError)
		q.Result.Error.Retryable = retryable
		return q
	}
	for name, c := range map[string]struct {
		report  *executions.ReportResult
		retried bool
	}{
		"error": {rig.Failed("", "", state.ResultError), true}, "timeout": {rig.Failed("", "", state.ResultTimeout), true},
		"abandoned": {rig.Failed("", "", state.ResultAbandoned), true}, "cancelled": {rig.Failed("", "", state.ResultCancelled), false},
		"value": {rig.ReportValue("", "", "1"), false}, "retryable": {errorWith(&yes), true}, "not retryable": {errorWith(&no), false},
	} {
		r := rig.New(t)
		id := r.CallWithRetries(r.StartRoot(), 1, rig.LimitedRetries(1))
		c.report.Session, c.report.Execution = "S1", id
		c.report.Result.Retry = 7 // an agent may not set this
		r.Now += 10
		r.OK(c.report)
		want := 0
		if c.retried {
			want = 2
		}
		if e := r.Execution(id); e.Result.Retry != want {
			t.Errorf("%s: got Result.Retry = %d, want %d", name, e.Result.Retry, want)
		}
		if !c.retried {
			continue
		}
		e := r.Execution(rig.Next(id, 1))
		if e.ExecuteAfter != r.Now || !e.Due || e.Session != "S1" || e.Tier != state.TierChild {
			t.Errorf("%s: the next attempt is %+v", name, e)
		}
		r.OK(rig.Failed("S1", rig.Next(id, 1), c.report.Result.Type))
		if e := r.Execution(rig.Next(id, 1)); e.Result.Retry != 0 {
			t.Errorf("%s: a limit of 1 allowed a third attempt", name)
		}
	}
}

func TestUnlimitedRetriesStayWithinBackoffBounds(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := r.CallWithRetries(r.StartRoot(), 1, &state.Retries{BackoffMin: 100, BackoffMax: 300})
	seen := map[int64]bool{}
	for range 50 {
		r.OK(rig.Failed("S1", id, state.ResultError))
		id = rig.Next(id, 1)
		e := r.Execution(id)
		wait := e.ExecuteAfter - r.Now
		if wait < 100 || wait > 300 || e.Due || e.Session != "" {
			t.Fatalf("delay is %d ms: %+v", wait, e)
		}
		seen[wait] = true
		r.Now += wait - 1
		if r.Step(); r.Execution(id).Session != "" {
			t.Fatal("started before it was due")
		}
		r.Now++
		if r.Drain(); r.Execution(id).Session != "S1" {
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
	r := rig.New(t)
	root := r.StartRoot()
	id := r.CallWithRetries(root, 1, rig.LimitedRetries(1))
	step, _ := state.ParseStepID(id[:len(id)-2])
	r.OK(rig.Failed("S1", id, state.ResultError))
	r.OK(rig.Failed("S1", rig.Next(id, 1), state.ResultError))
	if r.Outcome(id) != "error" {
		t.Fatalf("outcome %s", r.Outcome(id))
	}
	rerunID := r.OK(r.Rerun(step.String())).ExecutionID
	r.OK(rig.Failed("S1", rerunID, state.ResultError))
	if e := r.Execution(rerunID); e.Result.Retry != 0 {
		t.Error("a rerun after exhausted retries was retried")
	}
	succeededID := r.OK(r.Rerun(step.String())).ExecutionID
	r.OK(rig.ReportValue("S1", succeededID, "1"))
	rerunAfterSuccess := r.OK(r.Rerun(step.String())).ExecutionID
	r.OK(rig.Failed("S1", rerunAfterSuccess, state.ResultError))
	if e := r.Execution(rerunAfterSuccess); e.Result.Retry == 0 {
		t.Error("a success did not reset the count")
	}
	r.OK(r.Rerun(step.String())) // cancels the retry
	if r.Result(rig.Next(rerunAfterSuccess, 1)) != "cancelled" || r.Outcome(rerunAfterSuccess) != "cancelled" || r.Outcome(id) != "error" {
		t.Errorf("retry %s, outcome %s, outcome of the old handle %s", r.Result(rig.Next(rerunAfterSuccess, 1)), r.Outcome(rerunAfterSuccess), r.Outcome(id))
	}
}

func TestWorkOfLostSessionIsRetriedElsewhere(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	submit := rig.SubmitRun(w, r.Now)
	submit.Retries = rig.LimitedRetries(1)
	root := r.OK(submit).ExecutionID
	r.Session("S2", 8)
	delete(r.Soft.Sessions, "S1")
	r.OK(&sessions.LoseSession{Session: "S1", Reason: "lost"})
	if e := r.Execution(rig.Next(root, 1)); r.Result(root) != "abandoned" || e.Session != "S2" || r.Outcome(root) != "none" {
		t.Fatalf("%s, then %+v", r.Result(root), e)
	}
	r.OK(rig.ReportValue("S2", rig.Next(root, 1), "1"))
	if r.Outcome(root) != "value" {
		t.Errorf("waiters see %s", r.Outcome(root))
	}
}

func TestRetryPrefersAnotherNode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	id := r.CallWithRetries(root, 1, rig.LimitedRetries(3))
	r.Session("S2", 1)
	r.OK(rig.Failed("S1", id, state.ResultError))
	if e := r.Execution(rig.Next(id, 1)); e.Session != "S2" {
		t.Errorf("the retry was assigned to %s", e.Session)
	}
	r.Occupy("S1", 7, 1) // busy, but a different node
	r.OK(rig.Failed("S2", rig.Next(id, 1), state.ResultError))
	if e := r.Execution(rig.Next(id, 2)); e.Session != "S1" {
		t.Errorf("the second retry was assigned to %s", e.Session)
	}
	r.Occupy("S2", 1, 1) // full
	r.OK(rig.Failed("S1", rig.Next(id, 2), state.ResultError))
	if e := r.Execution(rig.Next(id, 3)); e.Session != "S1" {
		t.Errorf("with no other node free, the retry was assigned to %q", e.Session)
	}
}

func TestCancellingAnyAttemptEndsTheCall(t *testing.T) {
	t.Parallel()
	for name, attemptIndex := range map[string]int{"first attempt": 0, "last attempt": 1} {
		r := rig.New(t)
		root := r.StartRoot()
		id := r.CallWithRetries(root, 1, rig.LimitedRetries(1))
		firstAttemptChild := r.OK(rig.Call("S1", id, 1)).ExecutionID
		r.OK(rig.Failed("S1", id, state.ResultError))
		retryChild := r.OK(rig.Call("S1", rig.Next(id, 1), 1)).ExecutionID
		if r.Result(firstAttemptChild) != "none" {
			t.Fatalf("%s: an error cancelled the calls made by its execution", name)
		}
		r.OK(r.Cancel(rig.Next(id, attemptIndex)))
		r.Refused(core.CodeFenced, rig.Call("S1", rig.Next(id, 1), 2))
		r.Drain()
		got := fmt.Sprint(r.Result(id), r.Result(rig.Next(id, 1)), r.Result(firstAttemptChild), r.Result(retryChild), r.Outcome(id), r.Result(root))
		if got != fmt.Sprint("error", "cancelled", "cancelled", "cancelled", "cancelled", "none") {
			t.Errorf("%s: %s", name, got)
		}
		for e := range r.Store.View().Attempts(r.Execution(id).ID().StepID()) {
			if e.Attempt > 2 {
				t.Errorf("%s: a cancelled call continued with attempt %d", name, e.Attempt)
			}
		}
	}
}

func TestTimeoutCancelsOnlyCallsOfThatAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := r.CallWithRetries(r.StartRoot(), 1, rig.LimitedRetries(1))
	firstAttemptChild := r.OK(rig.Call("S1", id, 1)).ExecutionID
	r.OK(rig.Failed("S1", id, state.ResultTimeout))
	retryChild := r.OK(rig.Call("S1", rig.Next(id, 1), 1)).ExecutionID
	r.Drain()
	if r.Result(firstAttemptChild) != "cancelled" || r.Result(retryChild) != "none" || r.Result(rig.Next(id, 1)) != "none" {
		t.Errorf("child of the first attempt %s, child of the retry %s, retry %s", r.Result(firstAttemptChild), r.Result(retryChild), r.Result(rig.Next(id, 1)))
	}
}

func TestChain(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := r.CallWithRetries(r.StartRoot(), 1, rig.LimitedRetries(1))
	r.OK(rig.Failed("S1", id, state.ResultError))
	r.OK(rig.Failed("S1", rig.Next(id, 1), state.ResultError))
	step, _ := state.ParseStepID(id[:len(id)-2])
	r.OK(r.Rerun(step.String()))
	for attempt, want := range map[int][]string{0: {id}, 1: {rig.Next(id, 1), id}, 2: {rig.Next(id, 2)}} {
		var got []string
		from, _ := state.ParseExecutionID(rig.Next(id, attempt))
		for e := range query.Chain(r.Store.View(), from) {
			got = append(got, e.ID().String())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	if query.Last(r.Store.View(), state.ExecutionID{Run: "Rnone", Step: 1, Attempt: 1}) != nil {
		t.Error("a nonexistent execution has a last attempt")
	}
}

func TestInvalidRetries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	for i, bad := range []*state.Retries{rig.LimitedRetries(-1), rig.LimitedRetries(core.MaxRetries + 1), {BackoffMin: -1}, {BackoffMax: core.MaxBackoff + 1}, exponentialRetries(0, 5), exponentialRetries(5, 5)} {
		c := rig.Call("S1", root, int64(i+1))
		c.Retries = bad
		r.Refused(core.CodeBadRequest, c)
		s := rig.SubmitRun(r.Workspace(), r.Now)
		s.Retries = bad
		r.Refused(core.CodeBadRequest, s)
	}
	id := r.CallWithRetries(root, 9, rig.LimitedRetries(0, 1, 2))
	if s := r.Store.View().Step(r.Execution(id).ID().StepID()); s.Retries != nil {
		t.Errorf("zero retries are stored as %+v", s.Retries)
	}
}
