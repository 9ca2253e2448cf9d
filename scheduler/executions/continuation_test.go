package executions_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func continueWith(execution, argument string) *executions.ReportResult {
	q := rig.ReportValue("S1", execution, "null")
	q.Continue = &executions.ContinueAsNew{Arguments: []state.Value{{Data: []byte(argument)}}}
	return q
}

// continueAsNew continues the run of a root execution, and returns the root of the next run.
func continueAsNew(r *rig.Rig, root string) string {
	r.Helper()
	r.OK(continueWith(root, "7"))
	return r.Store.View().Run(state.ExtractRunID(root)).Continuation.Next + ":1:1"
}

func rootStep(execution string) string { return state.ExtractRunID(execution) + ":1" }

func TestContinuedRunsShareTheFinalOutcome(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	called := r.OK(rig.WorkflowCall(r.StartDurableRun(), 1)).ExecutionID
	first := r.SpawnedRoot(called)
	root, calls := first, map[string]bool{}
	for range 3 {
		task := r.DurableCall(root, 1, "1", 0)
		if calls[task] {
			t.Errorf("%s reuses the call %s of an earlier run", root, task)
		}
		calls[task] = true
		r.OK(rig.ReportValue("S1", task, "1"))
		ended := root
		root = continueAsNew(r, ended)
		r.OK(continueWith(ended, "8")) // a duplicate
		e := r.Execution(root)
		if step := r.Store.View().Step(e.ID().StepID()); e.Session != "S1" || !step.Durable || string(step.Arguments[0].Data) != "7" {
			t.Errorf("the next run has the root %+v and the step %+v", e, step)
		}
		if got := r.Outcome(called); got != "none" {
			t.Fatalf("the caller sees the outcome %s", got)
		}
	}
	r.OK(rig.ProcessDied("S1", root))
	r.OK(rig.ReportValue("S1", rig.Next(root, 1), "42"))
	r.WantValue(first, "42")
	r.WantValue(called, "42")
	if latest := r.Store.View().LatestAttempt(r.Execution(first).ID().StepID()); latest.Attempt != 2 {
		t.Errorf("the first run has %d attempts, want 2", latest.Attempt)
	}
}

func TestContinuedRunsAreArchived(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	first := r.StartDurableRun()
	root := continueAsNew(r, first)
	for range 3 {
		run := state.ExtractRunID(root)
		root = continueAsNew(r, root)
		r.OK(r.PackRequest("P"+run, run, state.ExtractRunID(first)))
		if v := r.Store.View(); v.Run(run) != nil || v.Run(state.ExtractRunID(first)) == nil {
			t.Fatalf("run %s must be archived, and the first run must not", run)
		}
	}
	r.FailAll(root)
	r.OK(r.PackRequest("first", state.ExtractRunID(first)))
	r.Refused(core.CodePacked, r.Rerun(rootStep(root)))
}

func TestCancellingAnyContinuedRunCancelsAll(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"caller", "first", "middle", "latest"} {
		r := rig.New(t)
		caller := r.StartDurableRun()
		roots := []string{caller, r.SpawnedRoot(r.OK(rig.WorkflowCall(caller, 1)).ExecutionID)}
		var calls []string
		for range 2 {
			calls = append(calls, r.DurableCall(roots[len(roots)-1], 1, "1", 0))
			roots = append(roots, continueAsNew(r, roots[len(roots)-1]))
		}
		r.WantResults(calls, "none", "none")
		r.OK(r.Cancel(roots[i]))
		r.Drain()
		for _, id := range append(calls, roots[1], roots[3]) {
			if got := r.Outcome(id); got != "cancelled" {
				t.Errorf("after cancelling the %s run, %s is %s", name, id, got)
			}
		}
	}
}

func TestOnlyTheLatestRunRunsAgain(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]func(r *rig.Rig, caller, latest string){
		"rerun": func(r *rig.Rig, _, latest string) { r.OK(r.Rerun(rootStep(latest))) },
		"repair": func(r *rig.Rig, _, latest string) {
			r.OK(&repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: rootStep(latest), Alone: true})
		},
		"rerun of the caller": func(r *rig.Rig, caller, _ string) {
			q := rig.WorkflowCall(r.OK(r.Rerun(rootStep(caller))).ExecutionID, 1)
			q.Replay.Call = "call"
			r.OK(q)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			caller := r.StartDurableRun()
			first := r.SpawnedRoot(r.OK(rig.WorkflowCall(caller, 1)).ExecutionID)
			middle := continueAsNew(r, first)
			latest := continueAsNew(r, middle)
			r.FailAll(latest, caller)
			for _, root := range []string{first, middle} {
				r.Refused(core.CodeBadRequest, r.Repair(root, "1"))
				if err := r.Step(r.Rerun(rootStep(root)))[0].Err; err == nil || !strings.Contains(err.Hint, "repair "+state.ExtractRunID(latest)) {
					t.Errorf("the rerun of %s returned %v", root, err)
				}
			}
			again(r, caller, latest)
			r.OK(rig.ReportValue("S1", continueAsNew(r, rig.Next(latest, 1)), "42"))
			r.WantValue(rig.Next(first, 2), "42")
		})
	}
}

func TestRerunKeepsTheCallsOfEarlierRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	first := r.StartDurableRun()
	task := r.DurableCall(first, 1, "1", 0)
	r.OK(r.Rerun(rootStep(continueAsNew(r, first))))
	r.Drain()
	r.WantResults([]string{task}, "none")
}

func TestContinueAsNewRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	r.Refused(core.CodeBadRequest, continueWith(r.DurableCall(root, 1, "1", 0), "1"))
	r.Refused(core.CodeTooLarge, continueWith(root, strings.Repeat("1", core.MaxSpawnArguments)))
	unserved := func(root string) {
		q := rig.Call("S1", root, 1)
		q.Target = "unserved"
		r.OK(q)
	}
	for range executions.MaxBusyRuns + 1 {
		root = continueAsNew(r, root)
		unserved(root)
	}
	r.Refused(core.CodeTooLarge, continueWith(root, "1"))
}

func TestOnlyTheLastContinuedRunAlerts(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered}})
	r.OK(rig.Failure(continueAsNew(r, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID), "no"))
	r.WantNotifications(append(r.Notifications(1), r.Notifications(alerts.AlertBatchWindow)...), "1 failed m/flow ValueError: no")
	root := continueAsNew(r, continueAsNew(r, r.OK(rig.SubmitRun(w, r.Now)).ExecutionID))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))
	r.OK(rig.ReportValue("S1", root, "1"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 recovered m/flow")
}

func TestOnlyTheLastContinuedRunFiresTriggers(t *testing.T) {
	t.Parallel()
	r := rig.NewTriggerRig(t, rig.DropSource)
	r.MarkReady("S1", r.W)
	r.OK(r.Registration("good", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	root := r.OK(rig.SubmitRun(r.W, r.Now)).ExecutionID
	r.OK(rig.ReportValue("S1", continueAsNew(r.Rig, continueAsNew(r.Rig, root)), `"1"`))
	if got := r.RunArguments("good"); got != "1" {
		t.Errorf("the trigger started runs for %q", got)
	}
}
