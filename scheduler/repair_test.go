package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// repair returns a request to repair an execution's step. If result is not empty, the request
// provides it as the step's result.
func (r *rig) repair(execution, result string) *RepairStep {
	r.now++
	e := r.execution(execution)
	q := &RepairStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()}
	if result != "" {
		q.Result = &state.Value{Data: []byte(result)}
	}
	return q
}

// failAll ends executions with an error, innermost first.
func (r *rig) failAll(executions ...string) {
	for _, e := range executions {
		r.ok(failed("S1", e, state.ResultError))
	}
}

func (r *rig) wantValue(execution, want string) {
	r.Helper()
	if got := Outcome(r.store.View(), r.execution(execution).ID()); got == nil || got.Value == nil || string(got.Value.Data) != want {
		r.Errorf("outcome of %s = %+v, want %s", execution, got, want)
	}
}

func TestDurableRunResumesWithProvidedResult(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	good, middle := r.durableCall(root, 1, "1", 0), r.durableCall(root, 2, "2", 0)
	bad := r.durableCall(middle, 1, "3", 0)
	r.ok(reportValue("S1", good, "10"))
	r.failAll(bad, middle, root)
	q := r.repair(bad, "30")
	q.Note = "by phone"
	token := r.ok(&CreateToken{Hash: strings.Repeat("a", 64), Role: RoleSubmit, Workspaces: []string{AllWorkspaces}}).TokenID
	r.refused(CodeForbidden, &Authenticated{By: Principal{Token: token}, Request: q})
	token = r.ok(&CreateToken{Hash: strings.Repeat("b", 64), Role: RoleOperate, Workspaces: []string{AllWorkspaces}}).TokenID
	resp := r.ok(&Authenticated{By: Principal{Token: token}, Request: q})
	if e := r.execution(resp.ExecutionID); resp.RunID != e.Run || e.CreatedBy != token || !e.Repair.ResultProvided || e.Repair.Note != "by phone" || e.Session != "" {
		t.Errorf("%+v: %+v", resp, e)
	}
	if duplicate := r.ok(q); duplicate != resp {
		t.Errorf("a duplicate request returned %+v", duplicate)
	}
	root, middle = next(root, 1), next(middle, 1)
	if got := r.durableCall(root, 1, "1", 0) + " " + r.durableCall(root, 2, "2", 0); got != good+" "+middle {
		t.Errorf("the workflow's calls resolved to %s", got)
	}
	r.wantValue(r.durableCall(middle, 1, "3", 0), "30")
}

func TestNonDurableRunReusesRepairedStepOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	good, bad := r.durableCall(root, 1, "1", 0), r.durableCall(root, 2, "2", 0)
	r.ok(reportValue("S1", good, "10"))
	r.failAll(bad, root)
	q := r.repair(bad, "")
	q.Arguments = []state.Argument{{Index: 0, Value: state.Value{Data: []byte("7")}}}
	r.refused(CodeWouldRepeat, q)
	q.Repeat, q.Check = true, true
	if r.ok(q); r.store.View().LatestAttempt(r.execution(bad).ID().StepID()).Attempt != 1 {
		t.Fatal("a dry run changed the state")
	}
	q.Check = false
	e := r.execution(r.ok(q).ExecutionID)
	if s := r.store.View().Step(e.ID().StepID()); string(s.Arguments[0].Data) != "7" || !s.Edited || string(e.Repair.OldArguments[0].Value.Data) != "2" || e.Session == "" {
		t.Errorf("execution = %+v, step = %+v", e, s)
	}
	root = next(root, 1)
	if got := r.durableCall(root, 1, "1", 0); got == good {
		t.Error("a step that is not memoized was reused")
	}
	if first, second := r.durableCall(root, 2, "2", 0), r.durableCall(root, 3, "2", 0); first != e.ID().String() || second == first {
		t.Errorf("two equal calls returned %s and %s", first, second)
	}
}

func TestWaitingCallerGetsRepairedOutcome(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	stuck := r.durableCall(root, 1, "1", 0)
	nested := r.durableCall(stuck, 1, "2", 0)
	if resp := r.ok(r.repair(stuck, "5")); resp.RunID != "" {
		t.Errorf("the workflow was rerun: %+v", resp)
	}
	r.ok(reportValue("S1", stuck, "6")) // its process reports too late
	r.drain()
	if r.wantValue(stuck, "5"); r.execution(root).Result != nil || r.execution(nested).Result.Type != state.ResultCancelled {
		t.Errorf("workflow result = %+v, nested call result = %+v", r.execution(root).Result, r.execution(nested).Result)
	}
}

func TestRepairResumesCallingRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	outer := r.startDurableRun()
	c := call("S1", outer, 1)
	c.Target, c.Type = "flow", state.TypeWorkflow
	callID := r.ok(c).ExecutionID
	inner := r.execution(callID).Result.Link
	bad := r.durableCall(inner, 1, "1", 0)
	r.refused(CodeBadRequest, r.repair(callID, "1"))
	r.failAll(bad, inner, outer)
	if resp := r.ok(r.repair(bad, "")); resp.ExecutionID != next(inner, 1) || resp.RunID != state.ExtractRunID(outer) {
		t.Fatalf("%+v", resp)
	}
	c.Parent = next(outer, 1)
	callID = r.ok(c).ExecutionID
	r.ok(reportValue("S1", next(inner, 1), "9"))
	r.wantValue(callID, "9")
}

func TestStepOnlyRepairIsNotCached(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	c := call("S1", root, 1)
	c.Cache = &state.Cache{All: true}
	bad := r.ok(c).ExecutionID
	r.failAll(bad, root)
	q := r.repair(bad, "")
	q.Arguments = []state.Argument{{Index: 1}}
	r.refused(CodeBadRequest, q)
	q = r.repair(bad, "1")
	q.Alone = true
	if resp := r.ok(q); resp.RunID != "" {
		t.Errorf("the workflow was rerun: %+v", resp)
	}
	r.now++
	c.Parent = r.ok(submitRun(q.Workspace, r.now)).ExecutionID
	if got := r.execution(r.ok(c).ExecutionID).Result; got != nil {
		t.Errorf("another run got %+v", got)
	}
}

func TestCallerSeesRepairThatAlreadyFailed(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*rig) string{"durable": func(r *rig) string { return r.startDurableRun() }, "non-durable": func(r *rig) string { return r.startRoot() }} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			root := start(r)
			middle := r.durableCall(root, 1, "1", 0)
			bad := r.durableCall(middle, 1, "2", 0)
			r.failAll(bad, middle, root)
			for _, index := range []int{1, 0} { // the first repair adds an extra argument, which the second one drops
				q := r.repair(bad, "")
				q.Arguments = []state.Argument{{Index: index, Value: state.Value{Data: []byte("7")}}}
				bad, middle, root = r.ok(q).ExecutionID, next(middle, 1), next(root, 1)
				if s := r.store.View().Step(r.execution(bad).ID().StepID()); len(s.Arguments) != index+1 {
					t.Errorf("the step has %d arguments", len(s.Arguments))
				}
				r.failAll(bad)
				if got := r.durableCall(middle, 1, "2", 0); got != bad {
					t.Fatalf("the task got %s, want %s", got, bad)
				}
				r.failAll(middle)
				if got := r.durableCall(root, 1, "1", 0); got != middle {
					t.Fatalf("the workflow got %s, want %s", got, middle)
				}
				r.failAll(root)
			}
			e := r.execution(r.ok(r.repair(bad, "")).ExecutionID) // the code was fixed
			if got := r.execution(r.durableCall(e.ID().String(), 1, "2", 0)); got.Attempt != 1 || got.Result != nil || e.Repair == nil {
				t.Errorf("%+v got %+v", e, got)
			}
		})
	}
}
