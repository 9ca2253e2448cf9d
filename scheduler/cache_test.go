package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// cachedCall makes a call that may be served from the cache.
func (r *rig) cachedCall(parent string, number int64, c state.Cache, arguments ...string) string {
	r.Helper()
	q := call("S1", parent, number)
	q.Cache = &c
	for _, a := range arguments {
		q.Arguments = append(q.Arguments, state.Value{Data: []byte(a)})
	}
	return r.ok(q).ExecutionID
}

func age(ms int64) *int64 { return &ms }

func TestCachedValueIsUsedUntilMaxAge(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	all := state.Cache{All: true, MaxAge: age(100)}
	first := r.cachedCall(root, 1, all, "1")
	r.now += 500
	r.ok(reportValue("S1", first, "7"))
	r.now += 100
	second := r.cachedCall(root, 2, all, "1")
	other := r.cachedCall(root, 3, all, "2")
	if diff := cmp.Diff([]string{"cached " + first, "none"}, r.links(second, other)); diff != "" {
		t.Error(diff)
	}
	if r.outcome(second) != "value" || r.execution(second).Session != "" {
		t.Errorf("outcome %s, session %q", r.outcome(second), r.execution(second).Session)
	}
	r.now++
	third := r.cachedCall(root, 4, all, "1")
	noMaxAge := r.cachedCall(root, 5, state.Cache{All: true}, "1")
	if diff := cmp.Diff([]string{"none", "cached " + third}, r.links(third, noMaxAge)); diff != "" {
		t.Error(diff)
	}
	zeroMaxAge := r.cachedCall(root, 6, state.Cache{All: true, MaxAge: age(0)}, "2") // matches only unfinished calls
	if diff := cmp.Diff([]string{"cached " + other}, r.links(zeroMaxAge)); diff != "" {
		t.Error(diff)
	}
	r.ok(reportValue("S1", other, "7"))
	if repeated := r.cachedCall(root, 7, state.Cache{All: true, MaxAge: age(0)}, "2"); r.result(repeated) != "none" {
		t.Error("a cached value was used with max age 0")
	}
}

func TestLinkedExecutionsShareOutcome(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	q := call("S1", root, 1)
	q.Cache, q.Retries = &state.Cache{}, limitedRetries(1)
	first := r.ok(q).ExecutionID
	second := r.cachedCall(root, 2, state.Cache{})
	r.ok(failed("S1", first, state.ResultError))
	third := r.cachedCall(root, 3, state.Cache{}) // the retry is not finished
	if diff := cmp.Diff([]string{"error", "cached " + first, "cached " + next(first, 1)}, r.links(first, second, third)); diff != "" {
		t.Error(diff)
	}
	if r.outcome(second) != "none" {
		t.Errorf("outcome %s before the retry has ended", r.outcome(second))
	}
	r.ok(failed("S1", next(first, 1), state.ResultError))
	if r.outcome(second) != "error" || r.outcome(third) != "error" {
		t.Errorf("outcomes %s and %s", r.outcome(second), r.outcome(third))
	}
	if fourth := r.cachedCall(root, 4, state.Cache{}); r.result(fourth) != "none" {
		t.Error("a failure was served from the cache")
	}
}

// Starting with the entry that records a cancellation, no descendant is used as a cache hit,
// whether or not the sweep has reached it.
func TestCancelledExecutionIsNotCacheHit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.cachedCall(child, 1, state.Cache{}, "1")
	secondCall := call("S1", root, 2)
	secondCall.Cache, secondCall.Arguments = &state.Cache{}, []state.Value{{Data: []byte("1")}}
	replies := r.step(&Cancel{Workspace: r.execution(root).Workspace, Execution: child}, secondCall)
	if replies[0].Err != nil || replies[1].Err != nil {
		t.Fatal(replies)
	}
	r.drain()
	if got := r.result(replies[1].Response.ExecutionID); got != "none" {
		t.Errorf("the new call ended as %s", got)
	}
}

func TestCacheKeyIncludesNamespaceVersionAndParams(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.cachedCall(root, 1, state.Cache{Params: []int{0}, Namespace: "n", Version: "1"}, "1", "2")
	r.ok(reportValue("S1", first, "7"))
	n := int64(1)
	for name, c := range map[string]struct {
		cache     state.Cache
		arguments []string
		hit       bool
	}{
		"same key":            {state.Cache{Params: []int{0}, Namespace: "n", Version: "1"}, []string{"1", "9"}, true},
		"different version":   {state.Cache{Params: []int{0}, Namespace: "n", Version: "2"}, []string{"1", "2"}, false},
		"different namespace": {state.Cache{Params: []int{0}, Version: "1"}, []string{"1", "2"}, false},
		"different argument":  {state.Cache{Params: []int{0}, Namespace: "n", Version: "1"}, []string{"3", "2"}, false},
		"different params":    {state.Cache{Params: []int{0, 1}, Namespace: "n", Version: "1"}, []string{"1", "2"}, false},
	} {
		n++
		if got := r.result(r.cachedCall(root, n, c.cache, c.arguments...)); (got == "cached") != c.hit {
			t.Errorf("%s: %s", name, got)
		}
	}
	for _, bad := range []state.Cache{{Params: []int{-1}}, {MaxAge: age(-1)}, {Namespace: string(make([]byte, 201))}} {
		q := call("S1", root, 99)
		q.Cache = &bad
		r.refused(CodeBadRequest, q)
	}
}

// A call would wait forever if it had the key of its caller, or of the caller of an execution that
// is linked to it.
func TestCacheLinksDoNotDeadlock(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 20)
	flow := func(namespace string) string {
		s := submitRun(w, r.now)
		s.Cache = &state.Cache{Namespace: namespace}
		return r.ok(s).ExecutionID
	}
	a, b := flow("a"), flow("b")
	selfCall := r.cachedCall(a, 1, state.Cache{Namespace: "a"})
	if r.result(selfCall) != "none" {
		t.Error("a call is linked to its caller")
	}
	r.ok(r.cancel(selfCall)) // it could be a cache hit for the calls below
	child := r.cachedCall(b, 1, state.Cache{Namespace: "c"})
	toA := r.cachedCall(child, 1, state.Cache{Namespace: "a"}) // b waits for a, through its child
	toB := r.cachedCall(a, 2, state.Cache{Namespace: "b"})
	if diff := cmp.Diff([]string{"cached " + a, "none"}, r.links(toA, toB)); diff != "" {
		t.Error(diff)
	}
}

func TestCacheWithDelaysRerunsAndDeferrals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.cachedCall(root, 1, state.Cache{})
	q := call("S1", root, 2)
	q.Cache, q.Delay, q.Defer = &state.Cache{}, 100, &Params{}
	replaced := r.ok(q).ExecutionID
	p := *q
	p.Number = 3
	last := r.ok(&p).ExecutionID
	r.ok(reportValue("S1", first, "7"))
	if diff := cmp.Diff([]string{"deferred " + last, "none"}, r.links(replaced, last)); diff != "" {
		t.Error(diff)
	}
	r.now += 100
	r.drain() // the last call is now due
	if diff := cmp.Diff([]string{"cached " + first}, r.links(last)); diff != "" || r.outcome(replaced) != "value" {
		t.Error(diff, r.outcome(replaced))
	}
	id, _ := state.ParseExecutionID(first)
	rerunID := r.ok(r.rerun(id.StepID().String())).ExecutionID
	if r.result(rerunID) != "none" {
		t.Error("a rerun used the cache")
	}
	if newest := r.cachedCall(root, 4, state.Cache{}); r.execution(newest).Result == nil || r.execution(newest).Result.Link != rerunID {
		t.Errorf("the call is not linked to the newest execution: %v", r.links(newest))
	}
	r.ok(r.cancel(last)) // a linked execution cannot cancel its cache source
	if r.result(rerunID) != "none" {
		t.Error("a linked execution cancelled its cache source")
	}
}
