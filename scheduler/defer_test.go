package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// deferredCall makes a call that is due after delay milliseconds and is replaced by later calls
// with the same arguments.
func (r *rig) deferredCall(parent string, number, delay int64, p Params, arguments ...string) string {
	r.Helper()
	c := call("S1", parent, number)
	c.Delay, c.Defer = delay, &p
	for _, a := range arguments {
		c.Arguments = append(c.Arguments, state.Value{Data: []byte(a)})
	}
	return r.ok(c).ExecutionID
}

// links returns the results of executions, with the executions that they link to.
func (r *rig) links(ids ...string) (out []string) {
	for _, id := range ids {
		text := r.result(id)
		if e := r.execution(id); e.Result != nil && e.Result.Link != "" {
			text += " " + e.Result.Link
		}
		out = append(out, text)
	}
	return out
}

func TestOnlyLastDeferredCallRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.deferredCall(root, 1, 100, Params{All: true}, "1", "2")
	r.now += 50
	second := r.deferredCall(root, 2, 100, Params{All: true}, "1", "2")
	other := r.deferredCall(root, 3, 100, Params{All: true}, "1", "3")
	r.now += 60
	if r.drain(); r.execution(first).Session != "" || r.execution(second).Session != "" {
		t.Fatal("the delay was not reset")
	}
	third := r.deferredCall(root, 4, 100, Params{All: true}, "1", "2")
	if diff := cmp.Diff([]string{"deferred " + second, "deferred " + third, "none", "none"}, r.links(first, second, third, other)); diff != "" {
		t.Error(diff)
	}
	r.now += 100
	r.drain()
	lateCall := r.deferredCall(root, 5, 0, Params{All: true}, "1", "2") // the third has started
	r.ok(reportValue("S1", third, "7"))
	if r.outcome(first) != "value" || r.outcome(second) != "value" || r.outcome(lateCall) != "none" || r.outcome(other) != "none" {
		t.Errorf("outcomes: %s %s %s %s", r.outcome(first), r.outcome(second), r.outcome(lateCall), r.outcome(other))
	}
}

func TestDeferKeyUsesSelectedArguments(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	a := r.deferredCall(root, 1, 100, Params{Indexes: []int{1}}, "1", "2")
	b := r.deferredCall(root, 2, 100, Params{Indexes: []int{1}}, "9", "2")
	c := r.deferredCall(root, 3, 100, Params{Indexes: []int{1}}, "9", "3")
	d := r.deferredCall(root, 4, 100, Params{Indexes: []int{5}}, "9", "3") // a missing argument
	e := r.deferredCall(root, 5, 100, Params{}, "1", "2")
	f := r.deferredCall(root, 6, 100, Params{}, "7")
	if diff := cmp.Diff([]string{"deferred " + b, "none", "none", "none", "deferred " + f, "none"}, r.links(a, b, c, d, e, f)); diff != "" {
		t.Error(diff)
	}
	bad := call("S1", root, 7)
	bad.Defer = &Params{Indexes: []int{-1}}
	r.refused(CodeBadRequest, bad)
}

// A call without a delay is replaced by a call that is due later. Such calls also collapse a
// backlog.
func TestCallWithLatestDueTimeSurvives(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	delayedCall := r.deferredCall(root, 1, 100, Params{})
	immediateCall := r.deferredCall(root, 2, 0, Params{})
	if diff := cmp.Diff([]string{"none", "deferred " + delayedCall}, r.links(delayedCall, immediateCall)); diff != "" {
		t.Error(diff)
	}
	r.now += 100
	r.drain()
	r.occupy("S1", 8, 1)
	a, b := r.deferredCall(root, 3, 0, Params{}), r.deferredCall(root, 4, 0, Params{})
	if diff := cmp.Diff([]string{"deferred " + b, "none"}, r.links(a, b)); diff != "" {
		t.Error(diff)
	}
}

func TestDeferralCrossesRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	var ids []string
	for range 3 {
		s := submitRun(w, r.now)
		s.Delay, s.Defer = 100, &Params{All: true}
		ids = append(ids, r.ok(s).ExecutionID)
	}
	if diff := cmp.Diff([]string{"deferred " + ids[1], "deferred " + ids[2], "none"}, r.links(ids...)); diff != "" {
		t.Error(diff)
	}
	r.ok(r.cancel(ids[0])) // cancelling the first call does not cancel the last
	if r.result(ids[2]) != "none" {
		t.Error("cancelling a deferred call cancelled its replacement")
	}
	r.ok(r.cancel(ids[2]))
	if r.outcome(ids[0]) != "cancelled" {
		t.Errorf("the first call has outcome %s", r.outcome(ids[0]))
	}
}

func TestCancelledCallDoesNotReplaceOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	other := r.ok(submitRun(r.workspace(), r.now)).ExecutionID
	for n := range int64(maxSweep + 100) {
		c := call("S1", root, n+1)
		c.Delay = 1000
		r.ok(c)
	}
	cancelledCall := r.deferredCall(root, maxSweep+200, 1000, Params{})
	r.step(r.cancel(root), func() Request { // in the same entry, before the sweep reaches it
		c := call("S1", other, 1)
		c.Delay, c.Defer = 10, &Params{}
		return c
	}())
	live := r.last.Replies[1].Response.ExecutionID
	r.drain()
	if diff := cmp.Diff([]string{"cancelled", "none"}, r.links(cancelledCall, live)); diff != "" {
		t.Error(diff)
	}
}

func TestRetryParticipatesInDeferral(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	c := call("S1", root, 1)
	c.Retries, c.Defer = limitedRetries(2, 100, 200), &Params{}
	first := r.ok(c).ExecutionID
	waiting := r.deferredCall(root, 2, 50, Params{})
	r.ok(failed("S1", first, state.ResultError)) // retried in 100 ms, later than the call
	if diff := cmp.Diff([]string{"error", "none", "deferred " + next(first, 1)}, r.links(first, next(first, 1), waiting)); diff != "" {
		t.Error(diff)
	}
	newer := r.deferredCall(root, 3, 500, Params{})
	if diff := cmp.Diff([]string{"deferred " + newer, "deferred " + next(first, 1)}, r.links(next(first, 1), waiting)); diff != "" {
		t.Error(diff)
	}
	var chain []string
	id, _ := state.ParseExecutionID(newer)
	for e := range Chain(r.store.View(), id) {
		chain = append(chain, e.ID().String())
	}
	if diff := cmp.Diff([]string{newer, next(first, 1), first, waiting}, chain); diff != "" {
		t.Error(diff)
	}
}

// A durable retry reuses the calls of its earlier attempts. If one of them had the retry's outcome,
// or waited for a call that did, the retry would wait for itself.
func TestCallIsNotDeferredToDurableRetryOfItsCaller(t *testing.T) {
	t.Parallel()
	deferred := func(r *rig, parent string, number int64) string { return r.deferredCall(parent, number, 10, Params{}) }
	for _, c := range []struct {
		name    string
		durable bool
		// pending returns the call that is still queued when the task is retried.
		pending func(r *rig, root, task string) string
		want    string
	}{
		{"its own call", true, func(r *rig, _, task string) string { return deferred(r, task, 1) }, "none"},
		{"a call of its call", true, func(r *rig, _, task string) string {
			return deferred(r, r.durableCall(task, 1, "1", 0), 1)
		}, "none"},
		{"a call that superseded its own", true, func(r *rig, root, task string) string {
			deferred(r, task, 1)
			return r.deferredCall(root, 2, 10, Params{}, "2")
		}, "none"},
		{"an unrelated call", true, func(r *rig, root, _ string) string { return r.deferredCall(root, 2, 10, Params{}, "2") }, "deferred"},
		{"its own call, not durable", false, func(r *rig, _, task string) string { return deferred(r, task, 1) }, "deferred"},
		{"its own call, not durable, while another call waits", false, func(r *rig, root, task string) string {
			r.callWaitingFor(root, 3, []int{0}, refs(r.ok(call("S1", root, 2)).ExecutionID))
			return deferred(r, task, 1)
		}, "deferred"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			root := r.startDurableRun(func(q *SubmitRun) { q.Durable = c.durable })
			q := call("S1", root, 1)
			q.Defer, q.Retries = &Params{}, &state.Retries{Limit: new(1), BackoffMin: 100, BackoffMax: 100}
			task := r.ok(q).ExecutionID
			pending := c.pending(r, root, task)
			r.ok(failed("S1", task, state.ResultError))
			if got := r.result(pending); got != c.want {
				t.Errorf("the pending call has result %s, want %s", got, c.want)
			}
			r.now += 100
			if r.drain(); r.execution(next(task, 1)).Session == "" {
				t.Error("the retry has not started")
			}
		})
	}
}
