package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// These tests exceed limits that refuse nothing, and check that users learn of it.

func (r *rig) wantOneWarning(execution, want string) {
	r.Helper()
	if got := r.execution(execution).Warnings; len(got) != 1 || !strings.Contains(got[0], want) {
		r.Errorf("warnings = %q, want one with %q", got, want)
	}
}

func TestDroppedWarningsAreMentioned(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	for i := range maxWarnings + 3 {
		r.ok(&SaveCheckpoints{Session: "S1", Execution: root, Observed: &Observed{Warning: fmt.Sprint(i, strings.Repeat("é", maxWarningLen))}})
	}
	got := r.execution(root).Warnings
	if len(got) != maxWarnings+1 || got[maxWarnings] != moreWarnings || !strings.HasSuffix(got[0], "é…") {
		t.Errorf("warnings = %.40q", got)
	}
}

func TestIncompleteSearchForMovedCallsWarns(t *testing.T) {
	t.Parallel()
	for _, children := range []int{maxComparedRuns, maxComparedRuns + 1} {
		r := newRig(t)
		root := r.startDurableRun()
		for i := range children {
			c := call("S1", root, int64(i+1))
			c.Type, c.Target, c.Arguments = state.TypeWorkflow, "unserved", intArgs(i)
			r.ok(c)
		}
		next := r.rerunAfterFailure(root)
		r.setCode(root, "shop@old")
		r.durableCall(next, 1, "1", 0)
		r.durableCall(next, 2, "2", 0)
		if children > maxComparedRuns {
			r.wantOneWarning(next, "covers only 200 child workflows")
		} else if got := r.execution(next).Warnings; len(got) > 0 {
			t.Errorf("a complete search has the warnings %q", got)
		}
	}
}

func TestWhyFindsCauseBelowManyWaitingCalls(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 2*maxSearch)
	root := r.ok(submitRun(w, r.now)).ExecutionID
	callers := r.callMany(root, maxSearch+100)
	for _, caller := range callers {
		c := call("S1", caller, 1)
		c.Target = "unserved"
		r.ok(&AddDependency{Session: "S1", Execution: caller, On: []string{r.ok(c).ExecutionID}})
	}
	for batch := range slices.Chunk(callers, 100) {
		r.ok(&AddDependency{Session: "S1", Execution: root, On: batch})
	}
	causes := NewExplainer(r.store.View()).Causes(r.execution(root).ID(), r.now)
	if len(causes) != 1 || causes[0].Execution.Target != "unserved" || !causes[0].Truncated {
		t.Errorf("causes = %+v", causes)
	}
}

// The keys are rewritten with their values, in the entry that ends the run.
func TestRunWithManyUndoneKeysEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	for i := range 200 {
		charge := r.ok(call("S1", root, int64(i+1))).ExecutionID
		claim := r.claim(charge)
		claim.Key = fmt.Sprint("charge:", i)
		r.ok(claim)
		r.ok(reportValue("S1", charge, strings.Repeat("1", 4000)))
	}
	r.failAll(root)
	r.wantOneWarning(root, "of 200 keys")
	if k := r.store.View().OnceKey(r.execution(root).Workspace, "charge:0"); !k.MaybeUndone || r.result(root) != "error" {
		t.Errorf("MaybeUndone = %t, result = %s", k.MaybeUndone, r.result(root))
	}
}
