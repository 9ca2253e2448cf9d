package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/google/go-cmp/cmp"
)

// deferredCall makes a call that is due after delay milliseconds and is replaced by later calls
// with the same arguments.
func deferredCall(r *rig.Rig, parent string, number, delay int64, p query.Params, arguments ...string) string {
	r.Helper()
	c := rig.Call("S1", parent, number)
	c.Delay, c.Defer = delay, &p
	for _, a := range arguments {
		c.Arguments = append(c.Arguments, state.Value{Data: []byte(a)})
	}
	return r.OK(c).ExecutionID
}

func TestOnlyLastDeferredCallRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := deferredCall(r, root, 1, 100, query.Params{All: true}, "1", "2")
	r.Now += 50
	second := deferredCall(r, root, 2, 100, query.Params{All: true}, "1", "2")
	other := deferredCall(r, root, 3, 100, query.Params{All: true}, "1", "3")
	r.Now += 60
	if r.Drain(); r.Execution(first).Session != "" || r.Execution(second).Session != "" {
		t.Fatal("the delay was not reset")
	}
	third := deferredCall(r, root, 4, 100, query.Params{All: true}, "1", "2")
	if diff := cmp.Diff([]string{"deferred " + second, "deferred " + third, "none", "none"}, r.Links(first, second, third, other)); diff != "" {
		t.Error(diff)
	}
	r.Now += 100
	r.Drain()
	lateCall := deferredCall(r, root, 5, 0, query.Params{All: true}, "1", "2") // the third has started
	r.OK(rig.ReportValue("S1", third, "7"))
	if r.Outcome(first) != "value" || r.Outcome(second) != "value" || r.Outcome(lateCall) != "none" || r.Outcome(other) != "none" {
		t.Errorf("outcomes: %s %s %s %s", r.Outcome(first), r.Outcome(second), r.Outcome(lateCall), r.Outcome(other))
	}
}

func TestDeferKeyUsesSelectedArguments(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	a := deferredCall(r, root, 1, 100, query.Params{Indexes: []int{1}}, "1", "2")
	b := deferredCall(r, root, 2, 100, query.Params{Indexes: []int{1}}, "9", "2")
	c := deferredCall(r, root, 3, 100, query.Params{Indexes: []int{1}}, "9", "3")
	d := deferredCall(r, root, 4, 100, query.Params{Indexes: []int{5}}, "9", "3") // a missing argument
	e := deferredCall(r, root, 5, 100, query.Params{}, "1", "2")
	f := deferredCall(r, root, 6, 100, query.Params{}, "7")
	if diff := cmp.Diff([]string{"deferred " + b, "none", "none", "none", "deferred " + f, "none"}, r.Links(a, b, c, d, e, f)); diff != "" {
		t.Error(diff)
	}
	bad := rig.Call("S1", root, 7)
	bad.Defer = &query.Params{Indexes: []int{-1}}
	r.Refused(core.CodeBadRequest, bad)
}

// A call without a delay is replaced by a call that is due later. Such calls also collapse a
// backlog.
func TestCallWithLatestDueTimeSurvives(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	delayedCall := deferredCall(r, root, 1, 100, query.Params{})
	immediateCall := deferredCall(r, root, 2, 0, query.Params{})
	if diff := cmp.Diff([]string{"none", "deferred " + delayedCall}, r.Links(delayedCall, immediateCall)); diff != "" {
		t.Error(diff)
	}
	r.Now += 100
	r.Drain()
	r.Occupy("S1", 8, 1)
	a, b := deferredCall(r, root, 3, 0, query.Params{}), deferredCall(r, root, 4, 0, query.Params{})
	if diff := cmp.Diff([]string{"deferred " + b, "none"}, r.Links(a, b)); diff != "" {
		t.Error(diff)
	}
}

func TestDeferralCrossesRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	var ids []string
	for range 3 {
		s := rig.SubmitRun(w, r.Now)
		s.Delay, s.Defer = 100, &query.Params{All: true}
		ids = append(ids, r.OK(s).ExecutionID)
	}
	if diff := cmp.Diff([]string{"deferred " + ids[1], "deferred " + ids[2], "none"}, r.Links(ids...)); diff != "" {
		t.Error(diff)
	}
	r.OK(r.Cancel(ids[0])) // cancelling the first call does not cancel the last
	if r.Result(ids[2]) != "none" {
		t.Error("cancelling a deferred call cancelled its replacement")
	}
	r.OK(r.Cancel(ids[2]))
	if r.Outcome(ids[0]) != "cancelled" {
		t.Errorf("the first call has outcome %s", r.Outcome(ids[0]))
	}
}

func TestCancelledCallDoesNotReplaceOthers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	other := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	for n := range int64(core.MaxSweep + 100) {
		c := rig.Call("S1", root, n+1)
		c.Delay = 1000
		r.OK(c)
	}
	cancelledCall := deferredCall(r, root, core.MaxSweep+200, 1000, query.Params{})
	r.Step(r.Cancel(root), func() core.Request { // in the same entry, before the sweep reaches it
		c := rig.Call("S1", other, 1)
		c.Delay, c.Defer = 10, &query.Params{}
		return c
	}())
	live := r.Last.Replies[1].Response.IDs().ExecutionID
	r.Drain()
	if diff := cmp.Diff([]string{"cancelled", "none"}, r.Links(cancelledCall, live)); diff != "" {
		t.Error(diff)
	}
}

func TestRetryParticipatesInDeferral(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	c := rig.Call("S1", root, 1)
	c.Retries, c.Defer = rig.LimitedRetries(2, 100, 200), &query.Params{}
	first := r.OK(c).ExecutionID
	waiting := deferredCall(r, root, 2, 50, query.Params{})
	r.OK(rig.Failed("S1", first, state.ResultError)) // retried in 100 ms, later than the call
	if diff := cmp.Diff([]string{"error", "none", "deferred " + rig.Next(first, 1)}, r.Links(first, rig.Next(first, 1), waiting)); diff != "" {
		t.Error(diff)
	}
	newer := deferredCall(r, root, 3, 500, query.Params{})
	if diff := cmp.Diff([]string{"deferred " + newer, "deferred " + rig.Next(first, 1)}, r.Links(rig.Next(first, 1), waiting)); diff != "" {
		t.Error(diff)
	}
	var chain []string
	id, _ := state.ParseExecutionID(newer)
	for e := range query.Chain(r.Store.View(), id) {
		chain = append(chain, e.ID().String())
	}
	if diff := cmp.Diff([]string{newer, rig.Next(first, 1), first, waiting}, chain); diff != "" {
		t.Error(diff)
	}
}

// A durable retry reuses the calls of its earlier attempts. If one of them had the retry's outcome,
// or waited for a call that did, the retry would wait for itself.
func TestCallIsNotDeferredToDurableRetryOfItsCaller(t *testing.T) {
	t.Parallel()
	deferred := func(r *rig.Rig, parent string, number int64) string {
		return deferredCall(r, parent, number, 10, query.Params{})
	}
	for _, c := range []struct {
		name    string
		durable bool
		// pending returns the call that is still queued when the task is retried.
		pending func(r *rig.Rig, root, task string) string
		want    string
	}{
		{"its own call", true, func(r *rig.Rig, _, task string) string { return deferred(r, task, 1) }, "none"},
		{"a call of its call", true, func(r *rig.Rig, _, task string) string {
			return deferred(r, r.DurableCall(task, 1, "1", 0), 1)
		}, "none"},
		{"a call that superseded its own", true, func(r *rig.Rig, root, task string) string {
			deferred(r, task, 1)
			return deferredCall(r, root, 2, 10, query.Params{}, "2")
		}, "none"},
		{"an unrelated call", true, func(r *rig.Rig, root, _ string) string { return deferredCall(r, root, 2, 10, query.Params{}, "2") }, "deferred"},
		{"its own call, not durable", false, func(r *rig.Rig, _, task string) string { return deferred(r, task, 1) }, "deferred"},
		{"its own call, not durable, while another call waits", false, func(r *rig.Rig, root, task string) string {
			callWaitingFor(r, root, 3, []int{0}, rig.Refs(r.OK(rig.Call("S1", root, 2)).ExecutionID))
			return deferred(r, task, 1)
		}, "deferred"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := rig.New(t)
			root := r.StartDurableRun(func(q *core.SubmitRun) { q.Durable = c.durable })
			q := rig.Call("S1", root, 1)
			q.Defer, q.Retries = &query.Params{}, &state.Retries{Limit: new(1), BackoffMin: 100, BackoffMax: 100}
			task := r.OK(q).ExecutionID
			pending := c.pending(r, root, task)
			r.OK(rig.Failed("S1", task, state.ResultError))
			if got := r.Result(pending); got != c.want {
				t.Errorf("the pending call has result %s, want %s", got, c.want)
			}
			r.Now += 100
			if r.Drain(); r.Execution(rig.Next(task, 1)).Session == "" {
				t.Error("the retry has not started")
			}
		})
	}
}
