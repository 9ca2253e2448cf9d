package executions_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

var withCodeHash = state.Cache{All: true, Version: "+0123456789abcdef"}

// inputsRig makes the same cached call from one new run after another.
type inputsRig struct {
	*rig.Rig
	workspace string
}

func newInputsRig(t *testing.T) *inputsRig {
	t.Helper()
	r := &inputsRig{Rig: rig.New(t)}
	r.workspace = r.Workspace()
	r.Session("S1", 1000)
	return r
}

func (r *inputsRig) call(cache state.Cache) string {
	r.Helper()
	r.Now += 10
	root := r.OK(rig.SubmitRun(r.workspace, r.Now)).ExecutionID
	return r.CachedCall(root, 1, cache, "1")
}

func (r *inputsRig) finish(execution string, variables []string, checks ...state.CacheCheck) {
	r.Helper()
	r.Now += 10
	report := rig.ReportValue("S1", execution, "7")
	report.Inputs = &state.CacheInputs{Variables: variables, Checks: checks}
	r.OK(report)
}

func (r *inputsRig) wantHit(execution, source string) {
	r.Helper()
	if got := r.Links(execution)[0]; got != "cached "+source {
		r.Errorf("%s has the result %q, want that of %s", execution, got, source)
	}
}

// wantRunning also compares the entries that its process has to check.
func (r *inputsRig) wantRunning(execution string, unchecked ...string) {
	r.Helper()
	e := r.Execution(execution)
	var got []string
	for _, entry := range query.UncheckedEntries(r.Store.View(), e) {
		got = append(got, entry.Execution)
	}
	if e.Result != nil || e.Session == "" || !slices.Equal(got, unchecked) {
		r.Fatalf("%s has the result %+v and checks %v, want it to check %v", execution, e.Result, got, unchecked)
	}
}

func fileCheck(kind string) state.CacheCheck {
	return state.CacheCheck{Kind: kind, Method: "file", Name: "a.sql", Digest: "1"}
}

func TestCacheComparesTheVariablesThatWereRead(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"VAT", "V*"} {
		r := newInputsRig(t)
		r.OK(rig.SetEnv(r.workspace, "VAT", "19"))
		first := r.call(withCodeHash)
		r.finish(first, []string{name})
		r.OK(rig.SetEnv(r.workspace, "OTHER", "1"))
		r.wantHit(r.call(withCodeHash), first)

		r.OK(rig.SetEnv(r.workspace, "VAT", "21"))
		second := r.call(withCodeHash)
		r.wantRunning(second)
		r.finish(second, []string{name})
		r.OK(rig.SetEnv(r.workspace, "VAT", "19"))
		r.wantHit(r.call(withCodeHash), first)
	}
}

func TestCacheIncludesTheInputsOfCalls(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	child := r.OK(rig.Call("S1", first, 1)).ExecutionID
	grandchild := r.OK(rig.Call("S1", child, 1)).ExecutionID
	r.finish(grandchild, []string{"VAT"}, fileCheck(state.CheckOwn))
	r.finish(child, nil)
	r.finish(first, nil)
	r.OK(rig.SetEnv(r.workspace, "OTHER", "1"))
	r.wantHit(r.call(withCodeHash), first)
	r.OK(rig.SetEnv(r.workspace, "VAT", "21"))
	r.wantRunning(r.call(withCodeHash))
}

func TestCacheWithAnUnfinishedCallDependsOnAllVariables(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	r.OK(rig.Call("S1", first, 1))
	r.finish(first, nil)
	r.wantHit(r.call(withCodeHash), first)
	r.OK(rig.SetEnv(r.workspace, "OTHER", "1"))
	r.wantRunning(r.call(withCodeHash))
}

func TestProcessChecksFiles(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	r.finish(first, nil, fileCheck(state.CheckProject))
	second := r.call(withCodeHash)
	r.wantRunning(second, first)
	r.OK(&executions.ReportResult{Session: "S1", Execution: second, Reused: first})
	r.wantHit(second, first)
	if origin := r.Execution(second).Origin; origin == nil || origin.At != r.Execution(first).CompletedAt {
		t.Errorf("the origin is %+v", origin)
	}

	withoutCode := r.call(state.Cache{All: true})
	r.finish(withoutCode, nil, fileCheck(state.CheckProject))
	r.wantHit(r.call(state.Cache{All: true}), withoutCode)
}

func TestInputThatChangedDuringTheCallIsNeverReused(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	r.finish(r.call(withCodeHash), nil, state.CacheCheck{Kind: state.CheckArgument, Name: "/a"})
	r.wantRunning(r.call(withCodeHash))
}

func TestJoinedCallsCompareInputs(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	same := r.call(withCodeHash)
	r.OK(rig.SetEnv(r.workspace, "VAT", "21"))
	changed := r.call(withCodeHash)
	alsoChanged := r.call(withCodeHash)
	r.wantHit(changed, first)
	r.finish(first, []string{"VAT"})
	r.wantHit(same, first)
	running := query.Last(r.Store.View(), r.Execution(changed).ID())
	if other := query.Last(r.Store.View(), r.Execution(alsoChanged).ID()); other.ID() != running.ID() {
		t.Errorf("equal calls wait for %s and %s", running.ID(), other.ID())
	}
	r.wantRunning(running.ID().String())
	r.finish(running.ID().String(), []string{"VAT"})
	if r.Outcome(changed) != "value" || r.Outcome(alsoChanged) != "value" {
		t.Errorf("the outcomes are %s and %s", r.Outcome(changed), r.Outcome(alsoChanged))
	}
}

func TestAnyNumberOfJoinedCallsCompareInputs(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	r.OK(rig.SetEnv(r.workspace, "VAT", "21"))
	var later []string
	for range 520 {
		later = append(later, r.call(withCodeHash))
	}
	r.finish(first, []string{"VAT"})
	r.Drain()
	running := query.Last(r.Store.View(), r.Execution(later[0]).ID())
	r.finish(running.ID().String(), []string{"VAT"})
	r.Drain()
	for _, call := range later {
		if last := query.Last(r.Store.View(), r.Execution(call).ID()); last.ID() != running.ID() {
			t.Fatalf("%s has the result of %s, want that of %s", call, last.ID(), running.ID())
		}
	}
}

func TestJoinedCallChecksFiles(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	joined := r.call(withCodeHash)
	r.finish(first, nil, fileCheck(state.CheckArgument))
	r.wantRunning(rig.Next(joined, 1), first)
}

func TestArchivedResultKeepsItsInputs(t *testing.T) {
	t.Parallel()
	r := newInputsRig(t)
	first := r.call(withCodeHash)
	r.finish(first, []string{"VAT"}, fileCheck(state.CheckArgument))
	e := r.Execution(first)
	r.OK(rig.ReportValue("S1", e.Run+":1:1", "7"))
	r.Now += 10
	pack := r.PackRequest("P1", e.Run)
	pack.Runs[0].Kept = []packs.PackedCacheEntry{{
		Workspace: e.Workspace, Key: e.CacheKey, Execution: first, CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt,
		Value: *e.Result.Value, Inputs: e.Inputs,
	}}
	r.OK(pack)
	if r.PackOf(e.Run) != "P1" {
		t.Fatal("the run was not archived")
	}
	second := r.call(withCodeHash)
	r.wantRunning(second, first)
	r.OK(&executions.ReportResult{Session: "S1", Execution: second, Reused: first})
	r.WantValue(second, "7")
	r.OK(rig.SetEnv(r.workspace, "VAT", "21"))
	r.wantRunning(r.call(withCodeHash))
}
