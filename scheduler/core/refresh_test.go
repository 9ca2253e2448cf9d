package core_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// refreshRig runs the cached tasks outer, inner and other. outer calls inner.
type refreshRig struct {
	*rig.Rig
	calls int64
}

func newRefreshRig(t *testing.T) *refreshRig {
	r := &refreshRig{Rig: rig.New(t)}
	r.serve("S1", "w")
	return r
}

func (r *refreshRig) serve(session, workspace string) string {
	targets := []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}
	for _, name := range []string{"outer", "inner", "other"} {
		targets = append(targets, state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask})
	}
	id := r.OK(&sessions.OpenSession{Session: session, Project: "p", Workspace: workspace, Node: "node-" + session, NodeName: session, Boot: "1", Slots: 100, Targets: targets}).WorkspaceID
	serves := map[state.Class]bool{}
	for _, target := range targets {
		serves[target.Class(id)] = true
	}
	r.Soft.Sessions[session] = query.SoftSession{Serves: serves}
	return id
}

func refreshOf(tasks ...string) *state.Refresh { return &state.Refresh{Tasks: tasks} }

func (r *refreshRig) submit(refresh *state.Refresh, options ...func(*core.SubmitRun)) string {
	r.Helper()
	r.Now++
	q := rig.SubmitRun(r.Workspace(), r.Now)
	q.Refresh = refresh
	for _, option := range options {
		option(q)
	}
	return r.OK(q).ExecutionID
}

func (r *refreshRig) call(parent, target string) string {
	r.Helper()
	r.Now++
	r.calls++
	q := rig.Call(r.Execution(parent).Session, parent, r.calls)
	q.Target, q.Cache = target, &state.Cache{All: true, MaxAge: rig.Age(1000)}
	if target == "flow" {
		q.Type = state.TypeWorkflow
	}
	return r.OK(q).ExecutionID
}

func (r *refreshRig) finish(executions ...string) {
	r.Helper()
	for _, e := range executions {
		r.Now++
		r.OK(rig.ReportValue(r.Execution(e).Session, e, "1"))
	}
}

// compute makes the calls of a workflow, finishes it, and returns the tasks that were no cache hits.
func (r *refreshRig) compute(root string) string {
	r.Helper()
	var computed []string
	var run func(parent, target string)
	run = func(parent, target string) {
		if e := r.call(parent, target); r.Result(e) != "cached" {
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
	if got := r.Links(e)[0]; got != "cached "+source {
		r.Errorf("%s is %q, want a hit on %s", e, got, source)
	}
}

func (r *refreshRig) archive(root string, withSources bool) {
	r.Helper()
	r.Now++
	v, q := r.Store.View(), r.PackRequest("P"+root, state.ExtractRunID(root))
	for e := range v.RunExecutions(state.ExtractRunID(root), 0) {
		if e.CacheKey != "" && e.Result.Type == state.ResultValue {
			k := packs.PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: e.ID().String(), CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: *e.Result.Value}
			if withSources {
				k.Sources = query.CacheSources(v, e.ID().StepID())
			}
			q.Runs[0].Kept = append(q.Runs[0].Kept, k)
		}
	}
	if r.OK(q); r.PackOf(state.ExtractRunID(root)) == "" {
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
			if got := r.compute(root); got != want || len(r.Execution(root).Warnings) > 0 {
				t.Errorf("%s, %+v: computed %q, want %q; warnings %q", stored, refresh, got, want, r.Execution(root).Warnings)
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
	shared := query.RefreshSince(refreshOf(), r.Now)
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
	root := r.submit(refreshOf(), func(q *core.SubmitRun) { q.Retries = rig.LimitedRetries(1) })
	inner := r.call(root, "inner")
	r.expectHit(r.call(root, "inner"), inner)
	r.finish(inner)
	r.OK(rig.Failed("S1", root, state.ResultError))
	r.expectHit(r.call(rig.Next(root, 1), "inner"), inner)
	r.OK(rig.Failed("S1", rig.Next(root, 1), state.ResultError))
	if got := r.compute(r.OK(r.Rerun(r.Execution(root).ID().StepID().String())).ExecutionID); got != "outer other" {
		t.Errorf("the rerun computed %q", got)
	}
}

func TestRefreshCoversWorkflows(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	cached := func(q *core.SubmitRun) { q.Cache = &state.Cache{All: true} }
	r.compute(r.submit(nil, cached))
	if got := r.compute(r.submit(refreshOf("inner"), cached)); got != "outer inner" {
		t.Errorf("the cached workflow computed %q", got)
	}
	called := r.Execution(r.call(r.submit(refreshOf("other")), "flow")).Result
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
		r.Now += 500
		if resumes {
			r.OK(&executions.Suspend{Session: "S1", Execution: older})
			older = rig.Next(older, 1)
		}
		r.finish(older)
		r.expectHit(r.call(plain, "inner"), refreshed)
		r.Now += 600
		if e := r.call(plain, "inner"); r.Result(e) != "none" {
			t.Errorf("after the refreshed result expired, a call is %s", r.Links(e))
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
	r.OK(rig.Failed("S1", r.call(root, "inner"), state.ResultError))
	if again := r.call(root, "inner"); r.Result(again) != "none" {
		t.Errorf("after a failure, the refresh got %s", r.Links(again))
	}
	r.OK(r.Cancel(root))
	r.expectHit(r.call(plain, "inner"), old)
}

func TestRefreshLeavesBaseWorkspaceAlone(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	r.NewWorkspace("p", "dev", r.Workspace())
	dev := r.serve("S2", "dev")
	inDev := func(q *core.SubmitRun) { q.Workspace = dev }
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
		q := rig.SubmitRun(r.Workspace(), r.Now)
		q.Refresh = refreshOf("outer", name)
		r.RefusedWithDetail("refresh", "unknown", q)
	}
	root := r.submit(refreshOf("inner", "other"))
	r.finish(r.call(root, "inner"), root)
	if got := r.Execution(root).Warnings; len(got) != 1 || !strings.Contains(got[0], "did not refresh other,") {
		t.Errorf("warnings: %q", got)
	}
}

func TestRefreshIsDeferredOnlyToAnotherRefresh(t *testing.T) {
	t.Parallel()
	r := newRefreshRig(t)
	deferred := func(q *core.SubmitRun) { q.Defer, q.Delay = &query.Params{}, 100 }
	first := r.submit(refreshOf("inner"), deferred)
	if r.submit(nil, deferred); r.Result(first) != "none" {
		t.Errorf("a run without a refresh made it %s", r.Links(first))
	}
	if last := r.submit(refreshOf(), deferred); r.Links(first)[0] != "deferred "+last {
		t.Errorf("a later refresh made it %s", r.Links(first))
	}
}
