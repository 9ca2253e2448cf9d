package placement_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/google/go-cmp/cmp"
)

// A waiting caller releases its slot, so a single slot can run a recursion of any depth.
func TestOneSlotRunsDeepRecursion(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 1)
	running := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	var waiting []string
	for depth := range 50 {
		r.Occupy("S1", 1, 1)
		child := r.OK(rig.Call("S1", running, 1)).ExecutionID
		if e := r.Execution(child); e.Session != "" {
			t.Fatalf("depth %d: a second execution was placed on the only slot", depth)
		}
		waiting = append(waiting, running)
		r.Occupy("S1", 0, 1) // the caller waits
		r.Step()
		if e := r.Execution(child); e.Session != "S1" {
			t.Fatalf("depth %d: no progress", depth)
		}
		running = child
	}
	for i := len(waiting) - 1; i >= 0; i-- {
		r.OK(rig.ReportValue("S1", running, "1"))
		running = waiting[i]
	}
	r.OK(rig.ReportValue("S1", running, "1"))
}

func TestChildrenStartBeforeRootsOldestFirst(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Occupy("S1", 8, 1)
	w := r.Execution(root).Workspace
	var want []string
	var roots, children []string
	for i := range 3 {
		r.Now++
		roots = append(roots, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
		r.Now++
		children = append(children, r.OK(rig.Call("S1", root, int64(i+1))).ExecutionID)
	}
	for _, id := range append(children, roots...) {
		want = append(want, "S1 "+id)
	}
	var got []string
	r.Soft.Working = func() []state.ExecutionID { return nil }
	for range 6 {
		r.Occupy("S1", 7, 1) // each has ended before the next one starts
		r.Step()
		got = append(got, r.Assigned()...)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestDelayedExecutionIsQueuedByDueTime(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Occupy("S1", 8, 1)
	delayed := rig.Call("S1", root, 1)
	delayed.Delay = 10
	delayedID := r.OK(delayed).ExecutionID
	r.Now += 5
	immediateID := r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.Now += 10
	r.Occupy("S1", 6, 1)
	r.Step()
	if diff := cmp.Diff([]string{"S1 " + immediateID, "S1 " + delayedID}, r.Assigned()); diff != "" {
		t.Error(diff)
	}
}

func TestRootCapDoesNotApplyToDescendants(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	r.Occupy("S1", 0, query.RootsPerSlot*8)
	cappedRoot := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	if e := r.Execution(cappedRoot); e.Session != "" {
		t.Error("a root was placed above the cap")
	}
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	if diff := cmp.Diff([]string{"S1 " + child}, r.Assigned()); diff != "" {
		t.Error(diff)
	}
	r.Now++
	r.Occupy("S1", 0, query.RootsPerSlot*8-1)
	second := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	if diff := cmp.Diff([]string{"S1 " + cappedRoot}, r.Assigned()); diff != "" {
		t.Error(diff)
	}
	r.Occupy("S1", 0, query.RootsPerSlot*8)
	r.Session("S2", 1) // another agent is not bound by the cap of the first
	r.Step()
	if e := r.Execution(second); e.Session != "S2" {
		t.Errorf("the second root is assigned to %q", e.Session)
	}
}

func TestLeastLoadedFirst(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 2)
	r.Session("S2", 8)
	r.Session("S3", 4)
	r.Occupy("S1", 1, 0) // load 1/2
	r.Occupy("S2", 3, 0) // load 3/8
	r.Occupy("S3", 2, 0) // load 1/2
	var batch []core.Request
	for range 9 {
		batch = append(batch, rig.SubmitRun(w, r.Now))
	}
	r.Step(batch...)
	load := map[string]int{}
	for _, e := range r.Last.Events {
		load[e.Session]++
	}
	if diff := cmp.Diff(map[string]int{"S1": 1, "S2": 5, "S3": 2}, load); diff != "" {
		t.Error(diff)
	}
	if first := r.Last.Events[0].Session; first != "S2" {
		t.Errorf("the first execution was assigned to %s", first)
	}
}

func TestTiesAreSpreadAcrossSessions(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	for i := range 4 {
		r.Session(fmt.Sprint("S", i), 1)
	}
	hits := map[string]int{}
	for range 200 { // all are idle each time
		r.OK(rig.SubmitRun(w, r.Now))
		hits[r.Last.Events[0].Session]++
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
		change func(r *rig.Rig)
		placed bool
	}{
		"ready":                                  {func(*rig.Rig) {}, true},
		"row without a stream":                   {func(r *rig.Rig) { delete(r.Soft.Sessions, "S1") }, false},
		"stream without a row":                   {func(r *rig.Rig) { r.Soft.Sessions["S9"] = r.Soft.Sessions["S1"]; delete(r.Soft.Sessions, "S1") }, false},
		"lost":                                   {func(r *rig.Rig) { r.Step(&sessions.LoseSession{Session: "S1"}) }, false},
		"draining":                               {func(r *rig.Rig) { r.Step(&sessions.UpdateSession{Session: "S1", Draining: true}) }, false},
		"no free slot":                           {func(r *rig.Rig) { r.Occupy("S1", 2, 0) }, false},
		"oversubscribed":                         {func(r *rig.Rig) { r.Occupy("S1", 3, 0) }, false},
		"one free slot":                          {func(r *rig.Rig) { r.Occupy("S1", 1, 0) }, true},
		"serves nothing":                         {func(r *rig.Rig) { r.Soft.Sessions["S1"] = query.SoftSession{} }, false},
		"serves the target in another workspace": {func(r *rig.Rig) { r.MarkReady("S1", "Wother") }, false},
		"serves the target as another type":      {func(r *rig.Rig) { serveOnly(r, state.Class{Module: "m", Target: "flow", Type: state.TypeTask}) }, false},
		"serves another target":                  {func(r *rig.Rig) { serveOnly(r, state.Class{Module: "m", Target: "x", Type: state.TypeWorkflow}) }, false},
		"serves the target in another module":    {func(r *rig.Rig) { serveOnly(r, state.Class{Module: "x", Target: "flow", Type: state.TypeWorkflow}) }, false},
		"serves only the target":                 {func(r *rig.Rig) { serveOnly(r, state.Class{Module: "m", Target: "flow", Type: state.TypeWorkflow}) }, true},
		"two streams, one of them lost":          {func(r *rig.Rig) { r.Session("S2", 1); r.Step(&sessions.LoseSession{Session: "S1"}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			w := r.Workspace()
			r.Session("S1", 2)
			c.change(r)
			id := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
			if got := r.Execution(id).Session != ""; got != c.placed {
				t.Errorf("placed %v, want %v", got, c.placed)
			}
			if r.Last.More {
				t.Error("the leader would spin")
			}
		})
	}
}

func serveOnly(r *rig.Rig, c state.Class) {
	c.Workspace = r.Store.View().WorkspaceByName("p", "w").ID
	r.Soft.Sessions["S1"] = query.SoftSession{Serves: map[state.Class]bool{c: true}}
}

// Rules 2.2: the cost is proportional to the number of executions placed, not to the backlog. A
// class that no agent serves costs one seek, and only the head of a served class is read.
func TestPlacementDoesNotReadTheBacklog(t *testing.T) { // not parallel: it counts allocations
	allocsPerStep := func(backlog int) float64 {
		r := rig.New(t)
		root := r.StartRoot()
		ready := r.Soft
		r.Soft = query.Soft{}
		for n := 0; n < backlog; n += 100 {
			var batch []core.Request
			for i := range 100 {
				c := rig.Call("S1", root, int64(n+i+1))
				c.Target = []string{"task", "unserved"}[i%2]
				batch = append(batch, c)
			}
			r.Step(batch...)
		}
		r.Soft = ready
		r.Occupy("S1", 7, 1)
		return testing.AllocsPerRun(20, func() {
			scratch := r.Store.Scratch()
			out := scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft})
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
	r := rig.New(t)
	root := r.StartRoot()
	ready := r.Soft
	r.Soft = query.Soft{}
	r.CreateDescendants(root, 1_200, false)
	r.Soft = ready
	r.Occupy("S1", -100_000, 1)
	placed := 0
	for r.Last.More = true; r.Last.More; {
		r.Step()
		if n := len(r.Assigned()); n > placement.MaxPlace || n == 0 {
			t.Fatalf("%d placed in one batch", n)
		}
		placed += len(r.Assigned())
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
			r := rig.New(t)
			w := r.Workspace()
			indexByRun := map[string]int{}
			for i, run := range c.runs {
				r.Now = rig.Start + run.at
				q := rig.SubmitRun(w, r.Now)
				q.Target, q.Priority = run.target, &run.priority
				indexByRun[r.OK(q).RunID] = i
			}
			r.Now = rig.Start + 20*minute
			r.Session("S1", 1)
			r.Soft.Sessions["S1"] = query.SoftSession{Serves: map[state.Class]bool{
				{Workspace: w, Module: "m", Target: "flow", Type: state.TypeWorkflow}:  true,
				{Workspace: w, Module: "m", Target: "other", Type: state.TypeWorkflow}: true,
			}}
			order := ""
			for range c.runs {
				r.Now += minute
				r.Step()
				for _, e := range r.Last.Events {
					order += fmt.Sprint(indexByRun[e.Execution.Run])
				}
			}
			if order != c.want {
				t.Errorf("started %s, want %s", order, c.want)
			}
		})
	}
	r := rig.New(t)
	q, tooHigh := rig.SubmitRun(r.Workspace(), r.Now), 10
	q.Priority = &tooHigh
	r.Refused(core.CodeBadRequest, q)
}

// A new run yields to the calls of runs that have nothing running, but not forever, and not if its
// priority is higher.
func TestManyCallsDoNotStarveNewRun(t *testing.T) {
	t.Parallel()
	for priority, want := range map[int]int{state.NormalPriority: state.NewRunDelay / 10_000, state.NormalPriority + 1: 0} {
		r := rig.New(t)
		root := r.StartRoot()
		r.Soft.Working = func() []state.ExecutionID { return nil }
		soft := r.Soft.Sessions["S1"]
		soft.Running = 8
		r.Soft.Sessions["S1"] = soft
		for n := range 30 {
			r.OK(rig.Call("S1", root, int64(n+1)))
		}
		q := rig.SubmitRun(r.Execution(root).Workspace, r.Now)
		q.Priority = &priority
		newRoot := r.OK(q).ExecutionID
		soft.Running = 7
		r.Soft.Sessions["S1"] = soft
		steps := 0
		for ; r.Execution(newRoot).Queued(); steps++ {
			r.Step()
			r.Now += 10_000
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
	r := rig.New(t)
	w, workflowPriority, lowPriority := r.Workspace(), 8, 1
	r.Session("S1", 9)
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{
		{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte(`{}`), Options: state.Options{Priority: &workflowPriority}}}}}})
	wantPriority := func(desc, id string, priority int) {
		t.Helper()
		if got := r.Execution(id).Priority + state.NormalPriority; got != priority {
			t.Errorf("%s has priority %d, want %d", desc, got, priority)
		}
	}
	wantPriority("a run without an explicit priority", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, 8)
	q := rig.SubmitRun(w, r.Now)
	q.Priority = &lowPriority
	low := r.OK(q).ExecutionID
	wantPriority("a run with an explicit priority", low, 1)
	wantPriority("its step", r.OK(rig.Call("S1", low, 1)).ExecutionID, 1)
	c := rig.Call("S1", low, 2)
	c.Target, c.Type = "flow", state.TypeWorkflow
	wantPriority("the workflow that it calls", r.Execution(r.OK(c).ExecutionID).Result.Link, 1)
	for _, p := range []*int{nil, &lowPriority} {
		r.Now++
		name := fmt.Sprint("s", p != nil)
		r.OK(&schedules.PutSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: name, Create: true, Plan: state.Plan{Module: "m", Target: "flow", Cron: "@daily", Priority: p}})
		r.Now++
		run := r.OK(&schedules.RunSchedule{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: name}).RunID
		wantPriority("a scheduled run", run+":1:1", map[bool]int{true: 8, false: 1}[p == nil])
	}
}

// Projects unrelated to the work being placed add no cost, whatever their backlog.
func TestManyProjectsAddNoOverhead(t *testing.T) { // not parallel: it counts allocations
	r := rig.New(t)
	var batch []core.Request
	const projects = 500
	for i := range projects {
		batch = append(batch, &workspaces.CreateWorkspace{Project: fmt.Sprint("p", i), Name: "w"})
	}
	var ids []string
	for remaining := batch; len(remaining) > 0; {
		replies := r.Step(remaining...)
		for _, reply := range replies {
			ids = append(ids, reply.Response.IDs().WorkspaceID)
		}
		remaining = remaining[len(replies):]
	}
	batch = batch[:0]
	for _, id := range ids {
		batch = append(batch, rig.SubmitRun(id, r.Now))
	}
	for remaining := batch; len(remaining) > 0; {
		remaining = remaining[len(r.Step(remaining...)):]
	}
	r.Session("S1", 4) // in project p
	w := r.Store.View().Session("S1").Workspace
	allocs := testing.AllocsPerRun(5, func() { placement.NewPlacer(r.Store.View(), r.Soft, r.Now) })
	if e := r.Execution(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID); e.Session != "S1" {
		t.Errorf("not placed: %+v", e)
	}
	if allocs > 200 {
		t.Errorf("reading the queue made %.0f allocations: it scans the other projects", allocs)
	}
}
