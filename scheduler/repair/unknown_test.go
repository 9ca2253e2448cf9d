package repair_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

func callWithoutRestart(r *rig.Rig, parent string) string {
	c := rig.Call("S1", parent, 1)
	c.Once = true
	return r.OK(c).ExecutionID
}

func wantUnknownSteps(r *rig.Rig, want ...string) {
	r.Helper()
	var got []string
	for _, e := range repair.UnknownSteps(r.Store.View(), r.Workspace(), "") {
		got = append(got, e.ID().String())
	}
	if !slices.Equal(got, want) {
		r.Errorf("the unknown steps are %v, want %v", got, want)
	}
}

func dismissal(r *rig.Rig, execution string) *repair.DismissOutcome {
	return &repair.DismissOutcome{Workspace: r.Workspace(), Step: r.Execution(execution).ID().StepID().String()}
}

func wantSkippedAsUnknown(r *rig.Rig, root string) {
	r.Helper()
	r.RefusedWithDetail("skipped", repair.SkippedUnknown, &repair.RetryRun{Workspace: r.Workspace(), Run: state.ExtractRunID(root), EndedBy: r.Now, RepeatSteps: true})
}

func TestUnknownStepStaysUntilResolved(t *testing.T) {
	t.Parallel()
	for name, resolve := range map[string]func(r *rig.Rig, call string){
		"repaired": func(r *rig.Rig, call string) { r.OK(r.Repair(call, "1")) },
		"dismissed twice": func(r *rig.Rig, call string) {
			r.OK(dismissal(r, call))
			r.OK(dismissal(r, call))
		},
		"rerun until it raises": func(r *rig.Rig, call string) {
			step := dismissal(r, call).Step
			r.OK(dismissal(r, call))
			second := r.OK(r.Rerun(step)).ExecutionID
			wantUnknownSteps(r)
			r.OK(rig.ProcessDied("S1", second))
			wantUnknownSteps(r, second)
			r.FailAll(r.OK(r.Rerun(step)).ExecutionID)
			r.Refused(core.CodeBadRequest, dismissal(r, call))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root := r.StartDurableRun()
			call := callWithoutRestart(r, root)
			wantUnknownSteps(r)
			r.OK(rig.ProcessDied("S1", call))
			wantUnknownSteps(r, call)
			r.OK(rig.ReportValue("S1", root, "null"))
			r.OK(&repair.DismissRun{Workspace: r.Workspace(), Run: state.ExtractRunID(root), EndedBy: r.Now})
			wantUnknownSteps(r, call)
			resolve(r, call)
			wantUnknownSteps(r)
			if latest := r.Store.View().LatestAttempt(r.Execution(root).ID().StepID()); latest.Attempt != 1 {
				t.Errorf("the workflow was rerun as %s", latest.ID())
			}
		})
	}
}

func TestDismissedOutcomeIsNotRetried(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := callWithoutRestart(r, root)
	r.OK(r.Cancel(root))
	wantUnknownSteps(r, call)
	r.Refused(core.CodeNotFound, &repair.DismissOutcome{Workspace: r.NewWorkspace("other", "w", ""), Step: dismissal(r, call).Step})
	r.OK(dismissal(r, call))
	wantSkippedAsUnknown(r, root)
}

func TestUnknownKeyIsNotAlsoAnUnknownStep(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := callWithoutRestart(r, root)
	r.OK(r.Claim(call))
	r.OK(rig.ProcessDied("S1", call))
	r.FailAll(root)
	wantUnknownSteps(r)
	if keys := slices.Collect(r.Store.View().UnknownOnceKeys(r.Workspace())); len(keys) != 1 {
		t.Errorf("the unknown keys are %v", keys)
	}
	r.Refused(core.CodeBadRequest, dismissal(r, call))
	wantSkippedAsUnknown(r, root)
}

// A key can become unknown although its last attempt has raised an ordinary exception.
func TestRetrySkipsAnyUnknownKey(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := r.DurableCall(root, 1, "1", 0)
	r.OK(r.Claim(call))
	r.FailAll(call, root)
	key := *r.Store.View().OnceKey(r.Workspace(), "k")
	key.Status = state.OnceUnknown
	r.Write(&key)
	wantSkippedAsUnknown(r, root)
}

func TestTimedOutWaitWarnsOnlyAboutUnfinishedCalls(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	finished, cancelled, running := r.DurableCall(root, 1, "1", 0), r.DurableCall(root, 2, "2", 0), r.DurableCall(root, 3, "3", 0)
	r.FailAll(finished)
	r.OK(r.Cancel(cancelled))
	for _, awaited := range [][]string{{finished, cancelled, "invalid"}, {finished, running}} {
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{TimedOut: awaited}})
	}
	r.WantOneWarning(root, "(step "+dismissal(r, running).Step+"), and returned while that call was unfinished. ")
}
