package scheduler

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// assigned returns the assignments of the latest step, as "session execution".
func (r *rig) assigned() (out []string) {
	for _, e := range r.last.Events {
		if e.Kind == EventAssigned {
			out = append(out, e.Session+" "+e.Execution.String())
		}
	}
	return out
}

// occupy sets an agent's number of used slots and live roots.
func (r *rig) occupy(session string, running, roots int) {
	s := r.soft.Sessions[session]
	s.Running, s.Roots = running, roots
	r.soft.Sessions[session] = s
}

// A waiting caller releases its slot, so a single slot can run a recursion of any depth.
func TestOneSlotRunsDeepRecursion(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 1)
	running := r.ok(submitRun(w, r.now)).ExecutionID
	var waiting []string
	for depth := range 50 {
		r.occupy("S1", 1, 1)
		child := r.ok(call("S1", running, 1)).ExecutionID
		if e := r.execution(child); e.Session != "" {
			t.Fatalf("depth %d: a second execution was placed on the only slot", depth)
		}
		waiting = append(waiting, running)
		r.occupy("S1", 0, 1) // the caller waits
		r.step()
		if e := r.execution(child); e.Session != "S1" {
			t.Fatalf("depth %d: no progress", depth)
		}
		running = child
	}
	for i := len(waiting) - 1; i >= 0; i-- {
		r.ok(reportValue("S1", running, "1"))
		running = waiting[i]
	}
	r.ok(reportValue("S1", running, "1"))
}

func TestChildrenStartBeforeRootsOldestFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.occupy("S1", 8, 1)
	w := r.execution(root).Workspace
	var want []string
	var roots, children []string
	for i := range 3 {
		r.now++
		roots = append(roots, r.ok(submitRun(w, r.now)).ExecutionID)
		r.now++
		children = append(children, r.ok(call("S1", root, int64(i+1))).ExecutionID)
	}
	for _, id := range append(children, roots...) {
		want = append(want, "S1 "+id)
	}
	var got []string
	r.soft.Working = func() []state.ExecutionID { return nil }
	for range 6 {
		r.occupy("S1", 7, 1) // each has ended before the next one starts
		r.step()
		got = append(got, r.assigned()...)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestDelayedExecutionIsQueuedByDueTime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.occupy("S1", 8, 1)
	delayed := call("S1", root, 1)
	delayed.Delay = 10
	delayedID := r.ok(delayed).ExecutionID
	r.now += 5
	immediateID := r.ok(call("S1", root, 2)).ExecutionID
	r.now += 10
	r.occupy("S1", 6, 1)
	r.step()
	if diff := cmp.Diff([]string{"S1 " + immediateID, "S1 " + delayedID}, r.assigned()); diff != "" {
		t.Error(diff)
	}
}

func TestRootCapDoesNotApplyToDescendants(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	r.occupy("S1", 0, RootsPerSlot*8)
	cappedRoot := r.ok(submitRun(w, r.now)).ExecutionID
	if e := r.execution(cappedRoot); e.Session != "" {
		t.Error("a root was placed above the cap")
	}
	child := r.ok(call("S1", root, 1)).ExecutionID
	if diff := cmp.Diff([]string{"S1 " + child}, r.assigned()); diff != "" {
		t.Error(diff)
	}
	r.now++
	r.occupy("S1", 0, RootsPerSlot*8-1)
	second := r.ok(submitRun(w, r.now)).ExecutionID
	if diff := cmp.Diff([]string{"S1 " + cappedRoot}, r.assigned()); diff != "" {
		t.Error(diff)
	}
	r.occupy("S1", 0, RootsPerSlot*8)
	r.session("S2", 1) // another agent is not bound by the cap of the first
	r.step()
	if e := r.execution(second); e.Session != "S2" {
		t.Errorf("the second root is assigned to %q", e.Session)
	}
}

func TestLeastLoadedFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 2)
	r.session("S2", 8)
	r.session("S3", 4)
	r.occupy("S1", 1, 0) // load 1/2
	r.occupy("S2", 3, 0) // load 3/8
	r.occupy("S3", 2, 0) // load 1/2
	var batch []Request
	for range 9 {
		batch = append(batch, submitRun(w, r.now))
	}
	r.step(batch...)
	load := map[string]int{}
	for _, e := range r.last.Events {
		load[e.Session]++
	}
	if diff := cmp.Diff(map[string]int{"S1": 1, "S2": 5, "S3": 2}, load); diff != "" {
		t.Error(diff)
	}
	if first := r.last.Events[0].Session; first != "S2" {
		t.Errorf("the first execution was assigned to %s", first)
	}
}

func TestTiesAreSpreadAcrossSessions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	for i := range 4 {
		r.session(fmt.Sprint("S", i), 1)
	}
	hits := map[string]int{}
	for range 200 { // all are idle each time
		r.ok(submitRun(w, r.now))
		hits[r.last.Events[0].Session]++
	}
	for i := range 4 {
		if n := hits[fmt.Sprint("S", i)]; n < 25 {
			t.Errorf("session S%d got %d of 200", i, n)
		}
	}
}

func TestOnlyReadySessionsServingTargetAreEligible(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(r *rig)
		placed bool
	}{
		"ready":                                  {func(*rig) {}, true},
		"row without a stream":                   {func(r *rig) { delete(r.soft.Sessions, "S1") }, false},
		"stream without a row":                   {func(r *rig) { r.soft.Sessions["S9"] = r.soft.Sessions["S1"]; delete(r.soft.Sessions, "S1") }, false},
		"lost":                                   {func(r *rig) { r.step(&LoseSession{Session: "S1"}) }, false},
		"draining":                               {func(r *rig) { r.step(&UpdateSession{Session: "S1", Draining: true}) }, false},
		"no free slot":                           {func(r *rig) { r.occupy("S1", 2, 0) }, false},
		"oversubscribed":                         {func(r *rig) { r.occupy("S1", 3, 0) }, false},
		"one free slot":                          {func(r *rig) { r.occupy("S1", 1, 0) }, true},
		"serves nothing":                         {func(r *rig) { r.soft.Sessions["S1"] = SoftSession{} }, false},
		"serves the target in another workspace": {func(r *rig) { r.markReady("S1", "Wother") }, false},
		"serves the target as another type":      {func(r *rig) { r.serveOnly(state.Class{Module: "m", Target: "flow", Type: state.TypeTask}) }, false},
		"serves another target":                  {func(r *rig) { r.serveOnly(state.Class{Module: "m", Target: "x", Type: state.TypeWorkflow}) }, false},
		"serves the target in another module":    {func(r *rig) { r.serveOnly(state.Class{Module: "x", Target: "flow", Type: state.TypeWorkflow}) }, false},
		"serves only the target":                 {func(r *rig) { r.serveOnly(state.Class{Module: "m", Target: "flow", Type: state.TypeWorkflow}) }, true},
		"two streams, one of them lost":          {func(r *rig) { r.session("S2", 1); r.step(&LoseSession{Session: "S1"}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			w := r.workspace()
			r.session("S1", 2)
			c.change(r)
			id := r.ok(submitRun(w, r.now)).ExecutionID
			if got := r.execution(id).Session != ""; got != c.placed {
				t.Errorf("placed %v, want %v", got, c.placed)
			}
			if r.last.More {
				t.Error("the leader would spin")
			}
		})
	}
}

func (r *rig) serveOnly(c state.Class) {
	c.Workspace = r.store.View().WorkspaceByName("p", "w").ID
	r.soft.Sessions["S1"] = SoftSession{Serves: map[state.Class]bool{c: true}}
}

// Rules 2.2: the cost is proportional to the number of executions placed, not to the backlog. A
// class that no agent serves costs one seek, and only the head of a served class is read.
func TestPlacementDoesNotReadTheBacklog(t *testing.T) { // not parallel: it counts allocations
	allocsPerStep := func(backlog int) float64 {
		r := newRig(t)
		root := r.startRoot()
		ready := r.soft
		r.soft = Soft{}
		for n := 0; n < backlog; n += 100 {
			var batch []Request
			for i := range 100 {
				c := call("S1", root, int64(n+i+1))
				c.Target = []string{"task", "unserved"}[i%2]
				batch = append(batch, c)
			}
			r.step(batch...)
		}
		r.soft = ready
		r.occupy("S1", 7, 1)
		return testing.AllocsPerRun(20, func() {
			scratch := r.store.Scratch()
			out := Step(scratch, Input{Now: r.now, Random: r.ids, Soft: r.soft})
			if len(out.Events) != 1 {
				t.Errorf("%d placed, want 1", len(out.Events))
			}
		})
	}
	smallBacklogAllocs, largeBacklogAllocs := allocsPerStep(100), allocsPerStep(5_000)
	if largeBacklogAllocs > 2*smallBacklogAllocs {
		t.Errorf("placing one of 5,000 takes %.0f allocations, one of 100 takes %.0f", largeBacklogAllocs, smallBacklogAllocs)
	}
}

func TestLargePlacementIsSpreadOverBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	ready := r.soft
	r.soft = Soft{}
	r.createDescendants(root, 1_200, false)
	r.soft = ready
	r.occupy("S1", -100_000, 1)
	placed := 0
	for r.last.More = true; r.last.More; {
		r.step()
		if n := len(r.assigned()); n > maxPlace || n == 0 {
			t.Fatalf("%d placed in one batch", n)
		}
		placed += len(r.assigned())
	}
	if placed != 1_200 {
		t.Errorf("%d placed, want 1200", placed)
	}
}

// Runs start in order of priority and time, round-robin between workflows.
func TestPriorities(t *testing.T) {
	t.Parallel()
	const minute = 60_000
	type run struct {
		target   string
		priority int
		at       int64
	}
	for name, c := range map[string]struct {
		runs []run
		want string // start order, as indexes into runs
	}{
		"oldest first":                {[]run{{"flow", 5, 0}, {"flow", 5, 1}, {"flow", 5, 2}}, "012"},
		"by priority":                 {[]run{{"flow", 0, 0}, {"flow", 5, 1}, {"flow", 9, 2}}, "210"},
		"a long wait raises priority": {[]run{{"flow", 4, 0}, {"flow", 5, 11 * minute}}, "01"},
		"a shorter wait does not":     {[]run{{"flow", 4, 0}, {"flow", 5, 9 * minute}}, "10"},
		"many runs of one workflow do not block another": {[]run{{"flow", 5, 0}, {"flow", 5, 1}, {"flow", 5, 2}, {"other", 5, 5 * minute}, {"other", 5, 6 * minute}}, "03142"},
		"priority applies across workflows":              {[]run{{"flow", 9, 0}, {"flow", 9, 1}, {"other", 5, 0}}, "012"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			w := r.workspace()
			indexByRun := map[string]int{}
			for i, run := range c.runs {
				r.now = start + run.at
				q := submitRun(w, r.now)
				q.Target, q.Priority = run.target, &run.priority
				indexByRun[r.ok(q).RunID] = i
			}
			r.now = start + 20*minute
			r.session("S1", 1)
			r.soft.Sessions["S1"] = SoftSession{Serves: map[state.Class]bool{
				{Workspace: w, Module: "m", Target: "flow", Type: state.TypeWorkflow}:  true,
				{Workspace: w, Module: "m", Target: "other", Type: state.TypeWorkflow}: true,
			}}
			order := ""
			for range c.runs {
				r.now += minute
				r.step()
				for _, e := range r.last.Events {
					order += fmt.Sprint(indexByRun[e.Execution.Run])
				}
			}
			if order != c.want {
				t.Errorf("started %s, want %s", order, c.want)
			}
		})
	}
	r := newRig(t)
	q, tooHigh := submitRun(r.workspace(), r.now), 10
	q.Priority = &tooHigh
	r.refused(CodeBadRequest, q)
}

// A new run yields to the calls of runs that have nothing running, but not forever, and not if its
// priority is higher.
func TestManyCallsDoNotStarveNewRun(t *testing.T) {
	t.Parallel()
	for priority, want := range map[int]int{state.NormalPriority: state.NewRunDelay / 10_000, state.NormalPriority + 1: 0} {
		r := newRig(t)
		root := r.startRoot()
		r.soft.Working = func() []state.ExecutionID { return nil }
		soft := r.soft.Sessions["S1"]
		soft.Running = 8
		r.soft.Sessions["S1"] = soft
		for n := range 30 {
			r.ok(call("S1", root, int64(n+1)))
		}
		q := submitRun(r.execution(root).Workspace, r.now)
		q.Priority = &priority
		newRoot := r.ok(q).ExecutionID
		soft.Running = 7
		r.soft.Sessions["S1"] = soft
		steps := 0
		for ; r.execution(newRoot).Queued(); steps++ {
			r.step()
			r.now += 10_000
		}
		if steps-1 < want || steps-1 > want+2 {
			t.Errorf("a run of priority %d started after %d calls, want about %d", priority, steps-1, want)
		}
	}
}

// A run takes its priority from its submission or schedule, or else from its workflow. Its calls
// inherit that priority.
func TestPriorityInheritance(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w, workflowPriority, lowPriority := r.workspace(), 8, 1
	r.session("S1", 9)
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{
		{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Definition: []byte(`{}`), Options: state.Options{Priority: &workflowPriority}}}}}})
	wantPriority := func(desc, id string, priority int) {
		t.Helper()
		if got := r.execution(id).Priority + state.NormalPriority; got != priority {
			t.Errorf("%s has priority %d, want %d", desc, got, priority)
		}
	}
	wantPriority("a run without an explicit priority", r.ok(submitRun(w, r.now)).ExecutionID, 8)
	q := submitRun(w, r.now)
	q.Priority = &lowPriority
	low := r.ok(q).ExecutionID
	wantPriority("a run with an explicit priority", low, 1)
	wantPriority("its step", r.ok(call("S1", low, 1)).ExecutionID, 1)
	c := call("S1", low, 2)
	c.Target, c.Type = "flow", state.TypeWorkflow
	wantPriority("the workflow that it calls", r.execution(r.ok(c).ExecutionID).Result.Link, 1)
	for _, p := range []*int{nil, &lowPriority} {
		r.now++
		name := fmt.Sprint("s", p != nil)
		r.ok(&PutSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@daily", Priority: p}})
		r.now++
		run := r.ok(&RunSchedule{RequestID: ulidAt(r.now), Workspace: w, Name: name}).RunID
		wantPriority("a scheduled run", run+":1:1", map[bool]int{true: 8, false: 1}[p == nil])
	}
}
