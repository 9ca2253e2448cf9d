package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func continueWith(execution, argument string) *ReportResult {
	q := reportValue("S1", execution, "null")
	q.Continue = &ContinueAsNew{Arguments: []state.Value{{Data: []byte(argument)}}}
	return q
}

// continueAsNew continues the run of a root execution, and returns the root of the next run.
func (r *rig) continueAsNew(root string) string {
	r.Helper()
	r.ok(continueWith(root, "7"))
	return r.store.View().Run(state.ExtractRunID(root)).Continuation.Next + ":1:1"
}

func rootStep(execution string) string { return state.ExtractRunID(execution) + ":1" }

func TestContinuedRunsShareTheFinalOutcome(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	called := r.ok(workflowCall(r.startDurableRun(), 1)).ExecutionID
	first := r.spawnedRoot(called)
	root, calls := first, map[string]bool{}
	for range 3 {
		task := r.durableCall(root, 1, "1", 0)
		if calls[task] {
			t.Errorf("%s reuses the call %s of an earlier run", root, task)
		}
		calls[task] = true
		r.ok(reportValue("S1", task, "1"))
		ended := root
		root = r.continueAsNew(ended)
		r.ok(continueWith(ended, "8")) // a duplicate
		e := r.execution(root)
		if step := r.store.View().Step(e.ID().StepID()); e.Session != "S1" || !step.Durable || string(step.Arguments[0].Data) != "7" {
			t.Errorf("the next run has the root %+v and the step %+v", e, step)
		}
		if got := r.outcome(called); got != "none" {
			t.Fatalf("the caller sees the outcome %s", got)
		}
	}
	r.ok(processDied("S1", root))
	r.ok(reportValue("S1", next(root, 1), "42"))
	r.wantValue(first, "42")
	r.wantValue(called, "42")
	if latest := r.store.View().LatestAttempt(r.execution(first).ID().StepID()); latest.Attempt != 2 {
		t.Errorf("the first run has %d attempts, want 2", latest.Attempt)
	}
}

func TestContinuedRunsAreArchived(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := r.startDurableRun()
	root := r.continueAsNew(first)
	for range 3 {
		run := state.ExtractRunID(root)
		root = r.continueAsNew(root)
		r.ok(r.packRequest("P"+run, run, state.ExtractRunID(first)))
		if v := r.store.View(); v.Run(run) != nil || v.Run(state.ExtractRunID(first)) == nil {
			t.Fatalf("run %s must be archived, and the first run must not", run)
		}
	}
	r.failAll(root)
	r.ok(r.packRequest("first", state.ExtractRunID(first)))
	r.refused(CodePacked, r.rerun(rootStep(root)))
}

func TestCancellingAnyContinuedRunCancelsAll(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"caller", "first", "middle", "latest"} {
		r := newRig(t)
		caller := r.startDurableRun()
		roots := []string{caller, r.spawnedRoot(r.ok(workflowCall(caller, 1)).ExecutionID)}
		var calls []string
		for range 2 {
			calls = append(calls, r.durableCall(roots[len(roots)-1], 1, "1", 0))
			roots = append(roots, r.continueAsNew(roots[len(roots)-1]))
		}
		r.wantResults(calls, "none", "none")
		r.ok(r.cancel(roots[i]))
		r.drain()
		for _, id := range append(calls, roots[1], roots[3]) {
			if got := r.outcome(id); got != "cancelled" {
				t.Errorf("after cancelling the %s run, %s is %s", name, id, got)
			}
		}
	}
}

func TestOnlyTheLatestRunRunsAgain(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]func(r *rig, caller, latest string){
		"rerun": func(r *rig, _, latest string) { r.ok(r.rerun(rootStep(latest))) },
		"repair": func(r *rig, _, latest string) {
			r.ok(&RepairStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: rootStep(latest), Alone: true})
		},
		"rerun of the caller": func(r *rig, caller, _ string) {
			q := workflowCall(r.ok(r.rerun(rootStep(caller))).ExecutionID, 1)
			q.Replay.Call = "call"
			r.ok(q)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			caller := r.startDurableRun()
			first := r.spawnedRoot(r.ok(workflowCall(caller, 1)).ExecutionID)
			middle := r.continueAsNew(first)
			latest := r.continueAsNew(middle)
			r.failAll(latest, caller)
			for _, root := range []string{first, middle} {
				r.refused(CodeBadRequest, r.repair(root, "1"))
				if err := r.step(r.rerun(rootStep(root)))[0].Err; err == nil || !strings.Contains(err.Hint, "repair "+state.ExtractRunID(latest)) {
					t.Errorf("the rerun of %s returned %v", root, err)
				}
			}
			again(r, caller, latest)
			r.ok(reportValue("S1", r.continueAsNew(next(latest, 1)), "42"))
			r.wantValue(next(first, 2), "42")
		})
	}
}

func TestRerunKeepsTheCallsOfEarlierRuns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := r.startDurableRun()
	task := r.durableCall(first, 1, "1", 0)
	r.ok(r.rerun(rootStep(r.continueAsNew(first))))
	r.drain()
	r.wantResults([]string{task}, "none")
}

func TestContinueAsNewRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	r.refused(CodeBadRequest, continueWith(r.durableCall(root, 1, "1", 0), "1"))
	r.refused(CodeTooLarge, continueWith(root, strings.Repeat("1", maxSpawnArguments)))
	unserved := func(root string) {
		q := call("S1", root, 1)
		q.Target = "unserved"
		r.ok(q)
	}
	for range maxBusyRuns + 1 {
		root = r.continueAsNew(root)
		unserved(root)
	}
	r.refused(CodeTooLarge, continueWith(root, "1"))
}

func TestOnlyTheLastContinuedRunAlerts(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered}})
	r.ok(failure(r.continueAsNew(r.ok(submitRun(w, r.now)).ExecutionID), "no"))
	r.wantNotifications(append(r.notifications(1), r.notifications(alertBatchWindow)...), "1 failed m/flow ValueError: no")
	root := r.continueAsNew(r.continueAsNew(r.ok(submitRun(w, r.now)).ExecutionID))
	r.wantNotifications(r.notifications(alertBatchWindow))
	r.ok(reportValue("S1", root, "1"))
	r.wantNotifications(r.notifications(alertBatchWindow), "1 recovered m/flow")
}

func TestOnlyTheLastContinuedRunFiresTriggers(t *testing.T) {
	t.Parallel()
	r := newTriggerRig(t, dropSource)
	r.markReady("S1", r.w)
	r.ok(r.registration("good", "next", &state.Source{Kind: state.SourceFinished, What: []string{"m/flow"}}))
	root := r.ok(submitRun(r.w, r.now)).ExecutionID
	r.ok(reportValue("S1", r.continueAsNew(r.continueAsNew(root)), `"1"`))
	if got := r.runArguments("good"); got != "1" {
		t.Errorf("the trigger started runs for %q", got)
	}
}
