package placement_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/google/go-cmp/cmp"
)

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
			r := rig.New(t)
			ids := r.CallWithInts(r.StartWithLimits(9, c.limits...), 1, c.arguments...)
			if diff := cmp.Diff(c.want, r.AssignedIndexes(ids)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// An execution holds its limits until its process has exited, not just until its result is known.
func TestLimitIsHeldUntilProcessExits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "db", Max: 1})
	ids := r.CallWithInts(root, 1, 1, 2, 3)
	alive := map[string]bool{ids[0]: true}
	r.Soft.Holds = func(_, execution string) bool { return alive[execution] }
	r.OK(rig.ReportValue("S1", ids[0], "1"))
	if got := r.AssignedIndexes(ids); len(got) != 1 {
		t.Errorf("started %v although the first call's process is alive", got)
	}
	delete(alive, ids[0])
	r.Step()
	if got := r.AssignedIndexes(ids); len(got) != 2 {
		t.Errorf("started %v after the first call's process exited", got)
	}
	// A leader that has had no contact with the agent waits for the leases of its executions to
	// expire.
	silence := int64(0)
	r.Soft.Sessions, r.Soft.LastMessageAge = map[string]query.SoftSession{}, func(string) int64 { return silence }
	r.OK(rig.ReportValue("S1", ids[1], "1"))
	r.OpenWithLimits("S2", 9, state.DeclaredLimit{Name: "db", Max: 1})
	r.MarkReady("S2", r.Execution(root).Workspace)
	r.Step()
	if got := r.AssignedIndexes(ids); len(got) != 2 {
		t.Errorf("started %v although the second call's process may be alive", got)
	}
	silence = query.ShortLease
	r.Step()
	if got := r.AssignedIndexes(ids); len(got) != 3 {
		t.Errorf("started %v after the second call's lease expired", got)
	}
}

// The lowest of several declared limits applies, unless a user has set another.
func TestLimitPrecedence(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(99, state.DeclaredLimit{Name: "db", Max: 4})
	w := r.Execution(root).Workspace
	r.OpenWithLimits("S2", 9, state.DeclaredLimit{Name: "db", Max: 2})
	ids := r.CallWithInts(root, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9)
	for _, c := range []struct {
		change core.Request
		want   int
	}{
		{&settings.SetLimit{Workspace: w, Name: "db", Most: 3}, 3},
		{&settings.SetLimit{Workspace: w, Name: "d{x}", Most: 9}, 3}, // db has its own limit
		{&settings.SetLimit{Workspace: w, Name: "db", Clear: true}, 9},
	} {
		if c.want == 3 && len(r.AssignedIndexes(ids)) < 2 {
			t.Fatalf("%d have started, want the lowest declared limit", len(r.AssignedIndexes(ids)))
		}
		r.Accepted(c.change)
		if got := len(r.AssignedIndexes(ids)); got != c.want {
			t.Errorf("%d have started after %+v, want %d", got, c.change, c.want)
		}
	}
	r.Refused(core.CodeNotFound, &settings.SetLimit{Workspace: w, Name: "db", Clear: true})
	r.Refused(core.CodeBadRequest, &settings.SetLimit{Workspace: w, Name: "db", Most: -1})
	r.Refused(core.CodeBadRequest, &settings.SetLimit{Workspace: w, Name: "a\nb", Most: 1})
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
			if query.Covers(template, name) != want {
				t.Errorf("Covers(%q, %q) = %v", template, name, !want)
			}
		}
	}
}

// Other work is placed immediately, however large the backlog behind a full limit.
func TestBacklogBehindLimitBlocksNothing(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}})
	var batch []core.Request
	for n := range 2000 {
		c := rig.Call("S1", root, int64(n+1))
		c.Arguments = rig.IntArgs(7)
		batch = append(batch, c)
	}
	for chunk := range slices.Chunk(batch, 250) {
		r.Step(chunk...)
	}
	r.Now++
	if other := r.OK(rig.SubmitRun(r.Execution(root).Workspace, r.Now)).ExecutionID; r.Execution(other).Session == "" {
		t.Error("another target was blocked")
	}
	r.Drain()
	if other := r.CallWithInts(root, 3000, 8); len(r.AssignedIndexes(other)) == 0 {
		t.Error("another customer was blocked")
	}
	v := r.Store.View()
	blocked := 0
	for e := range v.Unfinished(r.Execution(root).Workspace) {
		if e.BlockedBy == "customer:7" {
			blocked++
		}
	}
	if blocked != 1999 {
		t.Errorf("%d are waiting behind the limit, want all but the running call", blocked)
	}
}

func TestSentCodeIsLimited(t *testing.T) {
	t.Parallel()
	perArgument := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}}
	for name, tt := range map[string]struct {
		declared      state.Declaration
		before, after []int // the calls that are assigned before and after the first has finished
		wait          int64
	}{
		"needs":        {declared: state.Declaration{Resources: state.Amounts{"cpu": 2 * state.AmountUnit}}, before: []int{0, 1}, after: []int{0, 1, 2}},
		"concurrency":  {declared: state.Declaration{Limits: []state.DeclaredLimit{{Name: "db", Max: 1}}}, before: []int{0}, after: []int{0, 1}},
		"rate":         {declared: state.Declaration{Limits: []state.DeclaredLimit{rig.RateLimit("api", 1, 1000)}}, before: []int{0}, after: []int{0, 1}, wait: 2000},
		"per argument": {declared: state.Declaration{Limits: []state.DeclaredLimit{perArgument}}, before: []int{0, 3}, after: []int{0, 1, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.OpenRuntime("S1", 8, func(q *sessions.OpenSession) { q.Resources = state.Amounts{"cpu": 4 * state.AmountUnit} })
			var steps []*calls.SubmitStep
			for _, customer := range []int{1, 1, 1, 2} {
				steps = append(steps, rig.SentTask(rig.WithSentDeclaration(tt.declared), func(q *calls.SubmitStep) { q.Arguments = rig.IntArgs(customer) }))
			}
			ids := r.Connect().Submit(steps...)
			r.Drain()
			r.WantAssigned(ids, tt.before...)
			r.OK(rig.ReportValue("S1", ids[0], "1"))
			r.OK(&sessions.EndLease{Session: "S1", Execution: ids[0]})
			r.Now += tt.wait
			r.Drain()
			r.WantAssigned(ids, tt.after...)
		})
	}
}

// The limits of sent code exist only while it has unfinished calls, and a change rewrites every
// affected gate.
func TestFingerprintCoversOnlyOverlappingLimits(t *testing.T) {
	t.Parallel()
	for name, affects := range map[string]bool{"db": false, "order:{id}": false, "customer": false, "customer:7": true, "customer:{other}": true, "{any}": true} {
		r := rig.New(t)
		r.Workspace()
		r.OpenWithLimits("S1", 8, state.DeclaredLimit{Name: "customer:{id}", Max: 2, Params: []state.LimitParam{{Index: 0}}})
		class := state.Class{Workspace: r.Workspace(), Module: "m", Target: "task", Type: state.TypeTask}
		before := placement.NewLimits(r.Store.View(), r.Now).Fingerprint(class)
		r.Connect().Submit(rig.SentTask(rig.LimitedBy(state.DeclaredLimit{Name: name, Max: 1})))
		if changed := placement.NewLimits(r.Store.View(), r.Now).Fingerprint(class) != before; changed != affects {
			t.Errorf("limit %s: fingerprint changed = %v, want %v", name, changed, affects)
		}
	}
}
