package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func TestWhyFindsCauseBelowManyWaitingCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 2*query.MaxSearch)
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	callers := r.CallMany(root, query.MaxSearch+100)
	for _, caller := range callers {
		c := rig.Call("S1", caller, 1)
		c.Target = "unserved"
		r.OK(&calls.AddDependency{Session: "S1", Execution: caller, On: []string{r.OK(c).ExecutionID}})
	}
	for batch := range slices.Chunk(callers, 100) {
		r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: batch})
	}
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(root).ID(), r.Now)
	if len(causes) != 1 || causes[0].Execution.Target != "unserved" || !causes[0].Truncated {
		t.Errorf("causes = %+v", causes)
	}
}

// The keys are rewritten with their values, in the entry that ends the run.
func TestRunWithManyUndoneKeysEnds(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	for i := range 200 {
		charge := r.OK(rig.Call("S1", root, int64(i+1))).ExecutionID
		claim := r.Claim(charge)
		claim.Key = fmt.Sprint("charge:", i)
		r.OK(claim)
		r.OK(rig.ReportValue("S1", charge, strings.Repeat("1", 4000)))
	}
	r.FailAll(root)
	r.WantOneWarning(root, "of 200 keys")
	if k := r.Store.View().OnceKey(r.Execution(root).Workspace, "charge:0"); !k.MaybeUndone || r.Result(root) != "error" {
		t.Errorf("MaybeUndone = %t, result = %s", k.MaybeUndone, r.Result(root))
	}
}
