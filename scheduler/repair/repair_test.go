package repair_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func TestDurableRunResumesWithProvidedResult(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	good, middle := r.DurableCall(root, 1, "1", 0), r.DurableCall(root, 2, "2", 0)
	bad := r.DurableCall(middle, 1, "3", 0)
	r.OK(rig.ReportValue("S1", good, "10"))
	r.FailAll(bad, middle, root)
	q := r.Repair(bad, "30")
	q.Note = "by phone"
	token := r.OK(&auth.CreateToken{Hash: strings.Repeat("a", 64), Role: core.RoleSubmit, Workspaces: []string{query.AllWorkspaces}}).TokenID
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: core.Principal{Token: token}, Request: q})
	token = r.OK(&auth.CreateToken{Hash: strings.Repeat("b", 64), Role: core.RoleOperate, Workspaces: []string{query.AllWorkspaces}}).TokenID
	resp := r.OKAs(&core.Principal{Token: token}, q)
	if e := r.Execution(resp.ExecutionID); resp.RunID != e.Run || e.CreatedBy != token || !e.Repair.ResultProvided || e.Repair.Note != "by phone" || e.Session != "" {
		t.Errorf("%+v: %+v", resp, e)
	}
	if duplicate := r.OK(q); duplicate != resp {
		t.Errorf("a duplicate request returned %+v", duplicate)
	}
	root, middle = rig.Next(root, 1), rig.Next(middle, 1)
	if got := r.DurableCall(root, 1, "1", 0) + " " + r.DurableCall(root, 2, "2", 0); got != good+" "+middle {
		t.Errorf("the workflow's calls resolved to %s", got)
	}
	r.WantValue(r.DurableCall(middle, 1, "3", 0), "30")
}

func TestNonDurableRunReusesRepairedStepOnce(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	good, bad := r.DurableCall(root, 1, "1", 0), r.DurableCall(root, 2, "2", 0)
	r.OK(rig.ReportValue("S1", good, "10"))
	r.FailAll(bad, root)
	q := r.Repair(bad, "")
	q.Arguments = []state.Argument{{Index: 0, Value: state.Value{Data: []byte("7")}}}
	r.Refused(repair.CodeWouldRepeat, q)
	q.Repeat, q.Check = true, true
	if r.OK(q); r.Store.View().LatestAttempt(r.Execution(bad).ID().StepID()).Attempt != 1 {
		t.Fatal("a dry run changed the state")
	}
	q.Check = false
	e := r.Execution(r.OK(q).ExecutionID)
	if s := r.Store.View().Step(e.ID().StepID()); string(s.Arguments[0].Data) != "7" || !s.Edited || string(e.Repair.OldArguments[0].Value.Data) != "2" || e.Session == "" {
		t.Errorf("execution = %+v, step = %+v", e, s)
	}
	root = rig.Next(root, 1)
	if got := r.DurableCall(root, 1, "1", 0); got == good {
		t.Error("a step that is not memoized was reused")
	}
	if first, second := r.DurableCall(root, 2, "2", 0), r.DurableCall(root, 3, "2", 0); first != e.ID().String() || second == first {
		t.Errorf("two equal calls returned %s and %s", first, second)
	}
}

func TestWaitingCallerGetsRepairedOutcome(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	stuck := r.DurableCall(root, 1, "1", 0)
	nested := r.DurableCall(stuck, 1, "2", 0)
	if resp := r.OK(r.Repair(stuck, "5")); resp.RunID != "" {
		t.Errorf("the workflow was rerun: %+v", resp)
	}
	r.OK(rig.ReportValue("S1", stuck, "6")) // its process reports too late
	r.Drain()
	if r.WantValue(stuck, "5"); r.Execution(root).Result != nil || r.Execution(nested).Result.Type != state.ResultCancelled {
		t.Errorf("workflow result = %+v, nested call result = %+v", r.Execution(root).Result, r.Execution(nested).Result)
	}
}

func TestRepairResumesCallingRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	outer := r.StartDurableRun()
	c := rig.Call("S1", outer, 1)
	c.Target, c.Type = "flow", state.TypeWorkflow
	callID := r.OK(c).ExecutionID
	inner := r.Execution(callID).Result.Link
	bad := r.DurableCall(inner, 1, "1", 0)
	r.Refused(core.CodeBadRequest, r.Repair(callID, "1"))
	r.FailAll(bad, inner, outer)
	if resp := r.OK(r.Repair(bad, "")); resp.ExecutionID != rig.Next(inner, 1) || resp.RunID != state.ExtractRunID(outer) {
		t.Fatalf("%+v", resp)
	}
	c.Parent = rig.Next(outer, 1)
	callID = r.OK(c).ExecutionID
	r.OK(rig.ReportValue("S1", rig.Next(inner, 1), "9"))
	r.WantValue(callID, "9")
}

func TestStepOnlyRepairIsNotCached(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	c := rig.Call("S1", root, 1)
	c.Cache = &state.Cache{All: true}
	bad := r.OK(c).ExecutionID
	r.FailAll(bad, root)
	q := r.Repair(bad, "")
	q.Arguments = []state.Argument{{Index: 1}}
	r.Refused(core.CodeBadRequest, q)
	q = r.Repair(bad, "1")
	q.Alone = true
	if resp := r.OK(q); resp.RunID != "" {
		t.Errorf("the workflow was rerun: %+v", resp)
	}
	r.Now++
	c.Parent = r.OK(rig.SubmitRun(q.Workspace, r.Now)).ExecutionID
	if got := r.Execution(r.OK(c).ExecutionID).Result; got != nil {
		t.Errorf("another run got %+v", got)
	}
}

func TestCallerSeesRepairThatAlreadyFailed(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*rig.Rig) string{"durable": func(r *rig.Rig) string { return r.StartDurableRun() }, "non-durable": func(r *rig.Rig) string { return r.StartRoot() }} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root := start(r)
			middle := r.DurableCall(root, 1, "1", 0)
			bad := r.DurableCall(middle, 1, "2", 0)
			r.FailAll(bad, middle, root)
			for _, index := range []int{1, 0} { // the first repair adds an extra argument, which the second one drops
				q := r.Repair(bad, "")
				q.Arguments = []state.Argument{{Index: index, Value: state.Value{Data: []byte("7")}}}
				bad, middle, root = r.OK(q).ExecutionID, rig.Next(middle, 1), rig.Next(root, 1)
				if s := r.Store.View().Step(r.Execution(bad).ID().StepID()); len(s.Arguments) != index+1 {
					t.Errorf("the step has %d arguments", len(s.Arguments))
				}
				r.FailAll(bad)
				if got := r.DurableCall(middle, 1, "2", 0); got != bad {
					t.Fatalf("the task got %s, want %s", got, bad)
				}
				r.FailAll(middle)
				if got := r.DurableCall(root, 1, "1", 0); got != middle {
					t.Fatalf("the workflow got %s, want %s", got, middle)
				}
				r.FailAll(root)
			}
			e := r.Execution(r.OK(r.Repair(bad, "")).ExecutionID) // the code was fixed
			if got := r.Execution(r.DurableCall(e.ID().String(), 1, "2", 0)); got.Attempt != 1 || got.Result != nil || e.Repair == nil {
				t.Errorf("%+v got %+v", e, got)
			}
		})
	}
}
