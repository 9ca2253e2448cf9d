package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
)

func TestCachedValueIsUsedUntilMaxAge(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	all := state.Cache{All: true, MaxAge: rig.Age(100)}
	first := r.CachedCall(root, 1, all, "1")
	r.Now += 500
	r.OK(rig.ReportValue("S1", first, "7"))
	r.Now += 100
	second := r.CachedCall(root, 2, all, "1")
	other := r.CachedCall(root, 3, all, "2")
	if diff := cmp.Diff([]string{"cached " + first, "none"}, r.Links(second, other)); diff != "" {
		t.Error(diff)
	}
	if r.Outcome(second) != "value" || r.Execution(second).Session != "" {
		t.Errorf("outcome %s, session %q", r.Outcome(second), r.Execution(second).Session)
	}
	r.Now++
	third := r.CachedCall(root, 4, all, "1")
	noMaxAge := r.CachedCall(root, 5, state.Cache{All: true}, "1")
	if diff := cmp.Diff([]string{"none", "cached " + third}, r.Links(third, noMaxAge)); diff != "" {
		t.Error(diff)
	}
	zeroMaxAge := r.CachedCall(root, 6, state.Cache{All: true, MaxAge: rig.Age(0)}, "2") // matches only unfinished calls
	if diff := cmp.Diff([]string{"cached " + other}, r.Links(zeroMaxAge)); diff != "" {
		t.Error(diff)
	}
	r.OK(rig.ReportValue("S1", other, "7"))
	if repeated := r.CachedCall(root, 7, state.Cache{All: true, MaxAge: rig.Age(0)}, "2"); r.Result(repeated) != "none" {
		t.Error("a cached value was used with max age 0")
	}
}

func TestLinkedExecutionsShareOutcome(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	q := rig.Call("S1", root, 1)
	q.Cache, q.Retries = &state.Cache{}, rig.LimitedRetries(1)
	first := r.OK(q).ExecutionID
	second := r.CachedCall(root, 2, state.Cache{})
	r.OK(rig.Failed("S1", first, state.ResultError))
	third := r.CachedCall(root, 3, state.Cache{}) // the retry is not finished
	if diff := cmp.Diff([]string{"error", "cached " + first, "cached " + rig.Next(first, 1)}, r.Links(first, second, third)); diff != "" {
		t.Error(diff)
	}
	if r.Outcome(second) != "none" {
		t.Errorf("outcome %s before the retry has ended", r.Outcome(second))
	}
	r.OK(rig.Failed("S1", rig.Next(first, 1), state.ResultError))
	if r.Outcome(second) != "error" || r.Outcome(third) != "error" {
		t.Errorf("outcomes %s and %s", r.Outcome(second), r.Outcome(third))
	}
	if fourth := r.CachedCall(root, 4, state.Cache{}); r.Result(fourth) != "none" {
		t.Error("a failure was served from the cache")
	}
}

// Starting with the entry that records a cancellation, no descendant is used as a cache hit,
// whether or not the sweep has reached it.
func TestCancelledExecutionIsNotCacheHit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.CachedCall(child, 1, state.Cache{}, "1")
	secondCall := rig.Call("S1", root, 2)
	secondCall.Cache, secondCall.Arguments = &state.Cache{}, []state.Value{{Data: []byte("1")}}
	replies := r.Step(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: child}, secondCall)
	if replies[0].Err != nil || replies[1].Err != nil {
		t.Fatal(replies)
	}
	r.Drain()
	if got := r.Result(replies[1].Response.IDs().ExecutionID); got != "none" {
		t.Errorf("the new call ended as %s", got)
	}
}

func TestCacheKeyIncludesNamespaceVersionAndParams(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.CachedCall(root, 1, state.Cache{Params: []int{0}, Namespace: "n", Version: "1"}, "1", "2")
	r.OK(rig.ReportValue("S1", first, "7"))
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
		if got := r.Result(r.CachedCall(root, n, c.cache, c.arguments...)); (got == "cached") != c.hit {
			t.Errorf("%s: %s", name, got)
		}
	}
	for _, bad := range []state.Cache{{Params: []int{-1}}, {MaxAge: rig.Age(-1)}, {Namespace: string(make([]byte, 201))}} {
		q := rig.Call("S1", root, 99)
		q.Cache = &bad
		r.Refused(core.CodeBadRequest, q)
	}
}

// A call would wait forever if it had the key of its caller, or of the caller of an execution that
// is linked to it.
func TestCacheLinksDoNotDeadlock(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 20)
	flow := func(namespace string) string {
		s := rig.SubmitRun(w, r.Now)
		s.Cache = &state.Cache{Namespace: namespace}
		return r.OK(s).ExecutionID
	}
	a, b := flow("a"), flow("b")
	selfCall := r.CachedCall(a, 1, state.Cache{Namespace: "a"})
	if r.Result(selfCall) != "none" {
		t.Error("a call is linked to its caller")
	}
	r.OK(r.Cancel(selfCall)) // it could be a cache hit for the calls below
	child := r.CachedCall(b, 1, state.Cache{Namespace: "c"})
	toA := r.CachedCall(child, 1, state.Cache{Namespace: "a"}) // b waits for a, through its child
	toB := r.CachedCall(a, 2, state.Cache{Namespace: "b"})
	if diff := cmp.Diff([]string{"cached " + a, "none"}, r.Links(toA, toB)); diff != "" {
		t.Error(diff)
	}
}

func TestCacheWithDelaysRerunsAndDeferrals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.CachedCall(root, 1, state.Cache{})
	q := rig.Call("S1", root, 2)
	q.Cache, q.Delay, q.Defer = &state.Cache{}, 100, &query.Params{}
	replaced := r.OK(q).ExecutionID
	p := *q
	p.Number = 3
	last := r.OK(&p).ExecutionID
	r.OK(rig.ReportValue("S1", first, "7"))
	if diff := cmp.Diff([]string{"deferred " + last, "none"}, r.Links(replaced, last)); diff != "" {
		t.Error(diff)
	}
	r.Now += 100
	r.Drain() // the last call is now due
	if diff := cmp.Diff([]string{"cached " + first}, r.Links(last)); diff != "" || r.Outcome(replaced) != "value" {
		t.Error(diff, r.Outcome(replaced))
	}
	id, _ := state.ParseExecutionID(first)
	rerunID := r.OK(r.Rerun(id.StepID().String())).ExecutionID
	if r.Result(rerunID) != "none" {
		t.Error("a rerun used the cache")
	}
	if newest := r.CachedCall(root, 4, state.Cache{}); r.Execution(newest).Result == nil || r.Execution(newest).Result.Link != rerunID {
		t.Errorf("the call is not linked to the newest execution: %v", r.Links(newest))
	}
	r.OK(r.Cancel(last)) // a linked execution cannot cancel its cache source
	if r.Result(rerunID) != "none" {
		t.Error("a linked execution cancelled its cache source")
	}
}
