package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// refreshRig runs the cached tasks outer, inner and other. outer calls inner.
type refreshRig struct {
	*rig
	calls int64
}

func newRefreshRig(t *testing.T) *refreshRig {
	r := &refreshRig{rig: newRig(t)}
	r.serve("S1", "w")
	return r
}

func (r *refreshRig) serve(session, workspace string) string {
	targets := []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}
	for _, name := range []string{"outer", "inner", "other"} {
		targets = append(targets, state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask})
	}
	id := r.ok(&OpenSession{Session: session, Project: "p", Workspace: workspace, Node: "node-" + session, NodeName: session, Boot: "1", Slots: 100, Targets: targets}).WorkspaceID
	serves := map[state.Class]bool{}
	for _, target := range targets {
		serves[target.Class(id)] = true
	}
	r.soft.Sessions[session] = SoftSession{Serves: serves}
	return id
}

func refreshOf(tasks ...string) *state.Refresh { return &state.Refresh{Tasks: tasks} }

func (r *refreshRig) submit(refresh *state.Refresh, options ...func(*SubmitRun)) string {
	r.Helper()
	r.now++
	q := submitRun(r.workspace(), r.now)
	q.Refresh = refresh
	for _, option := range options {
		option(q)
	}
	return r.ok(q).ExecutionID
}

func (r *refreshRig) call(parent, target string) string {
	r.Helper()
	r.now++
	r.calls++
	q := call(r.execution(parent).Session, parent, r.calls)
	q.Target, q.Cache = target, &state.Cache{All: true, MaxAge: age(1000)}
	if target == "flow" {
		q.Type = state.TypeWorkflow
	}
	return r.ok(q).ExecutionID
}

func (r *refreshRig) finish(executions ...string) {
	r.Helper()
	for _, e := range executions {
		r.now++
		r.ok(reportValue(r.execution(e).Session, e, "1"))
	}
}

// compute makes the calls of a workflow, finishes it, and returns the tasks that were no cache hits.
func (r *refreshRig) compute(root string) string {
	r.Helper()
	var computed []string
	var run func(parent, target string)
	run = func(parent, target string) {
		if e := r.call(parent, target); r.result(e) != "cached" {
			computed = append(computed, target)
			if target == "outer" {
				run(e, "inner")
			}
			r.finish(e)
		}
	}
	for _, target := range []string{"outer", "other", "outer", "inner"} {
		run(root, target)
	}
	r.finish(root)
	return strings.Join(computed, " ")
}

func (r *refreshRig) expectHit(e, source string) {
	r.Helper()
	if got := r.links(e)[0]; got != "cached "+source {
		r.Errorf("%s is %q, want a hit on %s", e, got, source)
	}
}

func (r *refreshRig) archive(root string, withSources bool) {
	r.Helper()
	r.now++
	v, q := r.store.View(), r.packRequest("P"+root, state.ExtractRunID(root))
	for e := range v.RunExecutions(state.ExtractRunID(root), 0) {
		if e.CacheKey != "" && e.Result.Type == state.ResultValue {
			k := PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: e.ID().String(), CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}
			if withSources {
				k.Sources = CacheSources(v, e.ID().StepID())
			}
			q.Runs[0].Kept = append(q.Runs[0].Kept, k)
		}
	}
	if r.ok(q); r.packOf(state.ExtractRunID(root)) == "" {
		r.Fatal("the run was not archived")
	}
}

func TestRefreshRecomputesTasksAndTheirCallers(t *testing.T) {
	t.Parallel()
	const all = "outer inner other"
	for want, refresh := range map[string]*state.Refresh{
		"": nil, all: refreshOf(), "outer inner": refreshOf("inner"), "outer": refreshOf("m/outer"), "outer other": refreshOf("other", "outer"),
	} {
		for _, stored := range []string{"live", "archived", "archived by an older version"} {
			r := newRefreshRig(t)
			first := r.submit(nil)
			r.compute(first)
			if stored != "live" {
				r.archive(first, stored == "archived")
			}
			want := want
			if stored == "archived by an older version" && refresh != nil {
				want = all
			}
			root := r.submit(refresh)
			if got := r.compute(root); got != want || len(r.execution(root).Warnings) > 0 {
				t.Errorf("%s, %+v: computed %q, want %q; warnings %q", stored, refresh, got, want, r.execution(root).Warnings)
			}
			if got := r.compute(r.submit(nil)); got != "" {
				t.Errorf("%s, %+v: the next run computed %q", stored, refresh, got)
			}
		}
	}
}

// An entry that is newer than the refresh may still be based on an outdated one.
func TestRefreshFollowsCacheHits(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	plain := r.submit(nil)
	r.finish(r.call(plain, "inner"))
	root := r.submit(refreshOf("inner"))
	outer := r.call(plain, "outer")
	r.call(outer, "inner")
	r.finish(outer)
	if got := r.compute(root); got != "outer inner other" {
		t.Errorf("computed %q", got)
	}
}

func TestRunsOfOneRefreshShareResults(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	r.compute(r.submit(nil))
	shared := refreshSince(refreshOf(), r.now)
	first := r.submit(shared)
	r.compute(first)
	r.archive(first, true)
	if got := r.compute(r.submit(shared)); got != "" {
		t.Errorf("the second run computed %q", got)
	}
}

func TestRefreshComputesOnceAcrossAttempts(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	r.compute(r.submit(nil))
	root := r.submit(refreshOf(), func(q *SubmitRun) { q.Retries = limitedRetries(1) })
	inner := r.call(root, "inner")
	r.expectHit(r.call(root, "inner"), inner)
	r.finish(inner)
	r.ok(failed("S1", root, state.ResultError))
	r.expectHit(r.call(next(root, 1), "inner"), inner)
	r.ok(failed("S1", next(root, 1), state.ResultError))
	if got := r.compute(r.ok(r.rerun(r.execution(root).ID().StepID().String())).ExecutionID); got != "outer other" {
		t.Errorf("the rerun computed %q", got)
	}
}

func TestRefreshCoversWorkflows(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	cached := func(q *SubmitRun) { q.Cache = &state.Cache{All: true} }
	r.compute(r.submit(nil, cached))
	if got := r.compute(r.submit(refreshOf("inner"), cached)); got != "outer inner" {
		t.Errorf("the cached workflow computed %q", got)
	}
	called := r.execution(r.call(r.submit(refreshOf("other")), "flow")).Result
	if called.Type != state.ResultSpawned {
		t.Fatalf("the called workflow is %s", called.Type)
	}
	if got := r.compute(called.Link); got != "other" {
		t.Errorf("the called workflow computed %q", got)
	}
}

func TestOlderCallDoesNotReplaceRefreshedResult(t *testing.T) {
	t.Parallel()
	for _, resumes := range []bool{false, true} {
		r := newRefreshRig(t)
		plain := r.submit(nil)
		older := r.call(plain, "inner")
		refreshed := r.call(r.submit(refreshOf()), "inner")
		r.finish(refreshed)
		r.now += 500
		if resumes {
			r.ok(&Suspend{Session: "S1", Execution: older})
			older = next(older, 1)
		}
		r.finish(older)
		r.expectHit(r.call(plain, "inner"), refreshed)
		r.now += 600
		if e := r.call(plain, "inner"); r.result(e) != "none" {
			t.Errorf("after the refreshed result expired, a call is %s", r.links(e))
		}
	}
}

func TestUnsuccessfulRefreshKeepsEntry(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	plain := r.submit(nil)
	old := r.call(plain, "inner")
	r.finish(old)
	root := r.submit(refreshOf())
	r.ok(failed("S1", r.call(root, "inner"), state.ResultError))
	if again := r.call(root, "inner"); r.result(again) != "none" {
		t.Errorf("after a failure, the refresh got %s", r.links(again))
	}
	r.ok(r.cancel(root))
	r.expectHit(r.call(plain, "inner"), old)
}

func TestRefreshLeavesBaseWorkspaceAlone(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	r.newWorkspace("p", "dev", r.workspace())
	dev := r.serve("S2", "dev")
	inDev := func(q *SubmitRun) { q.Workspace = dev }
	plain := r.submit(nil)
	finished, running := r.call(plain, "inner"), r.call(plain, "other")
	r.finish(finished)
	root := r.submit(refreshOf(), inDev)
	inner, other := r.call(root, "inner"), r.call(root, "other")
	r.finish(inner, other, running)
	r.expectHit(r.call(plain, "inner"), finished)
	r.expectHit(r.call(plain, "other"), running)
	later := r.submit(nil, inDev)
	r.expectHit(r.call(later, "inner"), inner)
	r.expectHit(r.call(later, "other"), other)
}

func TestRefreshReportsUnmatchedNames(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	for _, name := range []string{"", "iner", "n/inner", "m/"} {
		q := submitRun(r.workspace(), r.now)
		q.Refresh = refreshOf("outer", name)
		r.refusedWithDetail("refresh", "unknown", q)
	}
	root := r.submit(refreshOf("inner", "other"))
	r.finish(r.call(root, "inner"), root)
	if got := r.execution(root).Warnings; len(got) != 1 || !strings.Contains(got[0], "did not refresh other,") {
		t.Errorf("warnings: %q", got)
	}
}

func TestRefreshIsDeferredOnlyToAnotherRefresh(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	deferred := func(q *SubmitRun) { q.Defer, q.Delay = &Params{}, 100 }
	first := r.submit(refreshOf("inner"), deferred)
	if r.submit(nil, deferred); r.result(first) != "none" {
		t.Errorf("a run without a refresh made it %s", r.links(first))
	}
	if last := r.submit(refreshOf(), deferred); r.links(first)[0] != "deferred "+last {
		t.Errorf("a later refresh made it %s", r.links(first))
	}
}
