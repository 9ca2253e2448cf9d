package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// valueWithKeys returns a value with a regular key and a canonical key. An older agent leaves the
// canonical key empty.
func valueWithKeys(regular, canonical string) state.Value {
	return state.Value{Data: []byte("1"), Key: regular, Canonical: canonical}
}

func localPath(regular string) state.Value {
	v := valueWithKeys(regular, "cwd")
	v.Local = true
	return v
}

// callWithValues makes a call with each value and counts equal calls as an agent does. It returns
// the numbers of the resulting steps.
func callWithValues(r *rig.Rig, parent string, change func(*calls.SubmitStep), values ...state.Value) (steps string) {
	r.Helper()
	counts := map[string]int{}
	for i, v := range values {
		c := rig.Call("S1", parent, int64(i+1))
		c.Arguments = []state.Value{v}
		if change != nil {
			change(c)
		}
		c.Equal = counts[calls.CallKey(c)]
		counts[calls.CallKey(c)]++
		if key := calls.CanonicalCallKey(c); key != "" {
			c.CanonicalEqual = counts[key]
			counts[key]++
		}
		steps += string(rune('0' + r.Execution(r.OK(c).ExecutionID).Step))
	}
	return steps
}

func TestLaterAttemptsMatchCallsByEitherKey(t *testing.T) {
	t.Parallel()
	type values = []state.Value
	memo := func(c *calls.SubmitStep) { c.Memo = &calls.Memo{Params: query.Params{Indexes: []int{0, 3}}} }
	sameNode := func(c *calls.SubmitStep) { c.SameNode = true }
	a, b, c := valueWithKeys("a", "X"), valueWithKeys("b", "X"), valueWithKeys("c", "X")
	oldA, oldB := valueWithKeys("a", ""), valueWithKeys("b", "")
	for _, tt := range []struct {
		name          string
		durable       bool
		change        func(*calls.SubmitStep)
		first, second values
		want          string
	}{
		{"different regular keys", true, nil, values{a, a}, values{b, c, b}, "23 234"},
		{"different value", true, nil, values{a}, values{valueWithKeys("b", "Y")}, "2 3"},
		{"regular keys in a different order", true, nil, values{a, b}, values{b, a}, "23 23"},
		{"a new call has the regular key of an earlier call", true, nil, values{a}, values{b, a}, "2 23"},
		{"after an upgrade", true, nil, values{oldA, oldB, oldA}, values{a, b, a, a}, "234 2345"},
		{"on an older node", true, nil, values{a, b, a}, values{oldA, oldB, oldA}, "234 234"},
		{"different canonical key for the same bytes", true, nil, values{a}, values{valueWithKeys("a", "Y")}, "2 2"},
		{"a local path", true, nil, values{localPath("a")}, values{localPath("b")}, "2 2"},
		{"a local path with same_node", true, sameNode, values{localPath("a")}, values{localPath("b")}, "2 3"},
		{"same_node", true, sameNode, values{a}, values{b}, "2 2"},
		{"memo", false, memo, values{a, b}, values{c, oldA}, "22 22"},
		{"memo after an upgrade", false, memo, values{oldA}, values{a}, "2 2"},
		{"memo with a local path", false, memo, values{localPath("a")}, values{localPath("b")}, "2 3"},
		{"durable memo with a local path", true, memo, values{localPath("a")}, values{localPath("b")}, "2 2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartDurableRun(func(q *core.SubmitRun) { q.Durable = tt.durable })
			got := callWithValues(r, root, tt.change, tt.first...)
			r.OK(rig.Suspend("S1", root))
			r.Step()
			if got += " " + callWithValues(r, rig.Next(root, 1), tt.change, tt.second...); got != tt.want {
				t.Errorf("the calls resolved to steps %s, want %s", got, tt.want)
			}
		})
	}
}

func TestCacheMatchesEntriesByEitherKey(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name          string
		first, second state.Value
		hit           bool
	}{
		{"canonical key", valueWithKeys("a", "X"), valueWithKeys("b", "X"), true},
		{"entry from an older version", valueWithKeys("a", ""), valueWithKeys("a", "X"), true},
		{"same field names", valueWithKeys("a", "X f"), valueWithKeys("b", "X f"), true},
		{"other field names", valueWithKeys("a", "X f"), valueWithKeys("a", "X g"), false},
		{"migrated value", valueWithKeys("a", "X"), valueWithKeys("b", "X migrated-f"), false},
		{"entry without field names", valueWithKeys("a", "X"), valueWithKeys("b", "X f"), true},
		{"different value", valueWithKeys("a", "X"), valueWithKeys("b", "Y"), false},
		{"local path", localPath("a"), localPath("b"), false},
	} {
		r := rig.New(t)
		root := r.StartRoot()
		callWithValues(r, root, func(c *calls.SubmitStep) { c.Cache = &state.Cache{All: true} }, tt.first, tt.second)
		if hit := r.Execution(r.Execution(root).Run+":3:1").Result != nil; hit != tt.hit {
			t.Errorf("%s: cache hit = %t", tt.name, hit)
		}
	}
}

func TestRecordedCallsIgnoreFieldNames(t *testing.T) {
	t.Parallel()
	key := func(canonical string) string {
		return calls.CanonicalCallKey(&calls.SubmitStep{Arguments: []state.Value{valueWithKeys("a", canonical)}})
	}
	if key("X") != key("X f") {
		t.Error("a call does not match the one that an older version recorded")
	}
}

func TestQuestionsAreMatchedByAlias(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name          string
		durable       bool
		first, second state.Value
		same          bool
	}{
		{"canonical key", false, valueWithKeys("a", "X"), valueWithKeys("b", "X"), true},
		{"after an upgrade", false, valueWithKeys("a", ""), valueWithKeys("a", "X"), true},
		{"local path", false, localPath("a"), localPath("b"), false},
		{"local path in a durable run", true, localPath("a"), localPath("b"), true},
	} {
		r := rig.New(t)
		root := r.StartDurableRun(func(q *core.SubmitRun) { q.Durable = tt.durable })
		submitInput := func(number int64, key, alias string, v state.Value) string {
			q := rig.Question("S1", root, number, key)
			q.Alias, q.Placeholders[0].Value = alias, v
			return r.OK(q).InputID
		}
		if same := submitInput(1, tt.first.Key, tt.first.Canonical, tt.first) == submitInput(2, tt.second.Key, tt.second.Canonical, tt.second); same != tt.same {
			t.Errorf("%s: same question = %t", tt.name, same)
		}
		if submitInput(3, "own", "", tt.first) != submitInput(4, "own", "", tt.second) {
			t.Errorf("%s: with_key asked the question twice", tt.name)
		}
	}
}
