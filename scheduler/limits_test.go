package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// startWithLimits opens a session whose task is subject to limits, and starts a run's root on it.
// Agents are reported as holding every execution that is assigned to them.
func (r *rig) startWithLimits(slots int, limits ...state.DeclaredLimit) (root string) {
	r.Helper()
	w := r.workspace()
	r.openWithLimits("S1", slots, limits...)
	r.markReady("S1", w)
	r.soft.Holds = func(string, string) bool { return true }
	return r.ok(submitRun(w, r.now)).ExecutionID
}

func (r *rig) openWithLimits(session string, slots int, limits ...state.DeclaredLimit) {
	r.Helper()
	r.ok(&OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: slots,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "task", Type: state.TypeTask, Limits: limits}}})
}

func intArgs(n int) []state.Value { return []state.Value{{Data: fmt.Append(nil, n)}} }

// callWithInts calls the task from root once per argument, and returns the execution IDs.
func (r *rig) callWithInts(root string, firstNumber int64, arguments ...int) (ids []string) {
	r.Helper()
	for i, a := range arguments {
		c := call("S1", root, firstNumber+int64(i))
		c.Arguments = intArgs(a)
		ids = append(ids, r.ok(c).ExecutionID)
	}
	return ids
}

// assignedIndexes returns the indexes in ids of the executions that were assigned to a session.
func (r *rig) assignedIndexes(ids []string) (out []int) {
	r.Helper()
	for i, id := range ids {
		if r.execution(id).Session != "" {
			out = append(out, i)
		}
	}
	return out
}

func TestLimits(t *testing.T) {
	t.Parallel()
	customer := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	for name, c := range map[string]struct {
		limits    []state.DeclaredLimit
		arguments []int
		want      []int
	}{
		"none":              {nil, []int{1, 1, 1}, []int{0, 1, 2}},
		"per target":        {[]state.DeclaredLimit{{Name: "db", Max: 2}}, []int{1, 2, 3, 4}, []int{0, 1}},
		"nothing may start": {[]state.DeclaredLimit{{Name: "db"}}, []int{1}, nil},
		"per argument":      {[]state.DeclaredLimit{customer}, []int{1, 1, 2, 1, 3}, []int{0, 2, 4}},
		"both":              {[]state.DeclaredLimit{customer, {Name: "db", Max: 2}}, []int{1, 1, 2, 1, 3}, []int{0, 2}},
		"an omitted argument uses its default": {[]state.DeclaredLimit{{Name: "{x}", Max: 1, Params: []state.LimitParam{{Index: 1, Default: `"a"`}}}},
			[]int{1, 2}, []int{0}},
		"an empty argument": {[]state.DeclaredLimit{{Name: "{x}", Max: 1, Params: []state.LimitParam{{Index: 1, Default: `""`}}}}, []int{1, 2}, []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			ids := r.callWithInts(r.startWithLimits(9, c.limits...), 1, c.arguments...)
			if diff := cmp.Diff(c.want, r.assignedIndexes(ids)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// An execution holds its limits until its process has exited, not just until its result is known.
func TestLimitIsHeldUntilProcessExits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startWithLimits(9, state.DeclaredLimit{Name: "db", Max: 1})
	ids := r.callWithInts(root, 1, 1, 2, 3)
	alive := map[string]bool{ids[0]: true}
	r.soft.Holds = func(_, execution string) bool { return alive[execution] }
	r.ok(reportValue("S1", ids[0], "1"))
	if got := r.assignedIndexes(ids); len(got) != 1 {
		t.Errorf("started %v although the first call's process is alive", got)
	}
	delete(alive, ids[0])
	r.step()
	if got := r.assignedIndexes(ids); len(got) != 2 {
		t.Errorf("started %v after the first call's process exited", got)
	}
	// A leader that has had no contact with the agent waits for the leases of its executions to
	// expire.
	silence := int64(0)
	r.soft.Sessions, r.soft.LastMessageAge = map[string]SoftSession{}, func(string) int64 { return silence }
	r.ok(reportValue("S1", ids[1], "1"))
	r.openWithLimits("S2", 9, state.DeclaredLimit{Name: "db", Max: 1})
	r.markReady("S2", r.execution(root).Workspace)
	r.step()
	if got := r.assignedIndexes(ids); len(got) != 2 {
		t.Errorf("started %v although the second call's process may be alive", got)
	}
	silence = ShortLease
	r.step()
	if got := r.assignedIndexes(ids); len(got) != 3 {
		t.Errorf("started %v after the second call's lease expired", got)
	}
}

// The lowest of several declared limits applies, unless a user has set another.
func TestLimitPrecedence(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startWithLimits(99, state.DeclaredLimit{Name: "db", Max: 4})
	w := r.execution(root).Workspace
	r.openWithLimits("S2", 9, state.DeclaredLimit{Name: "db", Max: 2})
	ids := r.callWithInts(root, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9)
	for _, c := range []struct {
		change Request
		want   int
	}{
		{&SetLimit{Workspace: w, Name: "db", Most: 3}, 3},
		{&SetLimit{Workspace: w, Name: "d{x}", Most: 9}, 3}, // db has its own limit
		{&SetLimit{Workspace: w, Name: "db", Clear: true}, 9},
	} {
		if c.want == 3 && len(r.assignedIndexes(ids)) < 2 {
			t.Fatalf("%d have started, want the lowest declared limit", len(r.assignedIndexes(ids)))
		}
		r.ok(c.change)
		if got := len(r.assignedIndexes(ids)); got != c.want {
			t.Errorf("%d have started after %+v, want %d", got, c.change, c.want)
		}
	}
	r.refused(CodeNotFound, &SetLimit{Workspace: w, Name: "db", Clear: true})
	r.refused(CodeBadRequest, &SetLimit{Workspace: w, Name: "db", Most: -1})
	r.refused(CodeBadRequest, &SetLimit{Workspace: w, Name: "a\nb", Most: 1})
}

func TestCovers(t *testing.T) {
	t.Parallel()
	for template, names := range map[string][]string{
		"a":       {"a", "!b", "!ab"},
		"a:{x}":   {"a:", "a:1", "!a", "!b:1"},
		"{x}/{y}": {"1/2", "/", "!1"},
		"a{x}b":   {"ab", "a1b", "!a1"},
		"a{x}a":   {"aa", "!a"},
	} {
		for _, name := range names {
			want := name[0] != '!'
			if !want {
				name = name[1:]
			}
			if Covers(template, name) != want {
				t.Errorf("Covers(%q, %q) = %v", template, name, !want)
			}
		}
	}
}

func TestLimitNamePart(t *testing.T) {
	t.Parallel()
	long := `"` + string(slices.Repeat([]byte("a"), 99)) + `"`
	for data, want := range map[string]string{`"a b"`: "a b", "1": "1", "null": "null", `[1,"a"]`: `[1,"a"]`, `"a\nb"`: "", long: ""} {
		got := limitNamePart(state.Value{Data: []byte(data)})
		if want == "" && len(got) != 16 || want != "" && got != want {
			t.Errorf("limitNamePart(%s) = %q, want %q", data, got, want)
		}
	}
}

// Other work is placed immediately, however large the backlog behind a full limit.
func TestBacklogBehindLimitBlocksNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startWithLimits(9, state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}})
	var batch []Request
	for n := range 2000 {
		c := call("S1", root, int64(n+1))
		c.Arguments = intArgs(7)
		batch = append(batch, c)
	}
	for chunk := range slices.Chunk(batch, 250) {
		r.step(chunk...)
	}
	r.now++
	if other := r.ok(submitRun(r.execution(root).Workspace, r.now)).ExecutionID; r.execution(other).Session == "" {
		t.Error("another target was blocked")
	}
	r.drain()
	if other := r.callWithInts(root, 3000, 8); len(r.assignedIndexes(other)) == 0 {
		t.Error("another customer was blocked")
	}
	v := r.store.View()
	blocked := 0
	for e := range v.Unfinished(r.execution(root).Workspace) {
		if e.BlockedBy == "customer:7" {
			blocked++
		}
	}
	if blocked != 1999 {
		t.Errorf("%d are waiting behind the limit, want all but the running call", blocked)
	}
}
