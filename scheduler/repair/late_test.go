package repair_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func stoppingClaim(r *rig.Rig, call string) *once.ClaimOnce {
	claim := r.Claim(call)
	claim.StopsCallers = true
	return claim
}

func abandon(r *rig.Rig, call string) {
	r.Now++
	r.OK(&sessions.EndLease{Session: "S1", Execution: call, Reason: "silent"})
}

// abandonClaim returns a run that is not durable, whose call has been abandoned after it has claimed a key.
func abandonClaim(r *rig.Rig) (root, call string) {
	root = r.StartRoot()
	call = r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(stoppingClaim(r, call))
	abandon(r, call)
	return root, call
}

func stop(r *rig.Rig, root string) {
	q := rig.Failed("S1", root, state.ResultError)
	q.Result.Reason = state.ReasonUnknownCall.Text()
	r.OK(q)
}

// deliverTwice delivers a late result, and then repeats it, as after a lost reply.
func deliverTwice(r *rig.Rig, call string) {
	for range 2 {
		r.Now++
		r.OK(rig.ReportValue("S1", call, "7"))
	}
}

func wantAttempts(r *rig.Rig, execution string, want int) {
	r.Helper()
	if e := r.Store.View().LatestAttempt(r.Execution(execution).ID().StepID()); e.Attempt != want {
		r.Errorf("the latest attempt is %s, want number %d; warnings: %q", e.ID(), want, e.Warnings)
	}
}

func wantKey(r *rig.Rig, want state.OnceStatus) {
	r.Helper()
	if k := r.Store.View().OnceKey(r.Workspace(), "k"); k.Status != want {
		r.Errorf("the key is %s, want %s", k.Status, want)
	}
}

func TestAbandonedClaimDoesNotSuggestRetries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	_, call := abandonClaim(r)
	if reason := r.Execution(call).Result.Reason; reason != "silent" {
		t.Errorf("the reason is %q", reason)
	}
}

func TestRerunDoesNotRepeatAdviceOfItsError(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := r.DurableCall(root, 1, "1", 0)
	r.OK(stoppingClaim(r, call))
	r.OK(rig.Failed("S1", call, state.ResultTimeout))
	rerun := r.RerunAfterFailure(root)
	r.DurableCall(rerun, 1, "1", 0)
	warnings := strings.Join(r.Execution(rerun).Warnings, " ")
	if warnings != "" {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestLateResultContinuesOnlyStoppedRuns(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		before, after func(r *rig.Rig, root string)
		attempts      int
	}{
		"stopped":         {before: stop, attempts: 2},
		"about to stop":   {after: stop, attempts: 2},
		"not yet waiting": {attempts: 1},
		"cancelled":       {before: func(r *rig.Rig, root string) { r.OK(r.Cancel(root)) }, attempts: 1},
		"failed":          {before: func(r *rig.Rig, root string) { r.FailAll(root) }, attempts: 1},
		"dismissed": {attempts: 1, before: func(r *rig.Rig, root string) {
			stop(r, root)
			r.OK(&repair.DismissRun{Workspace: r.Workspace(), Run: state.ExtractRunID(root), EndedBy: r.Now})
		}},
		"would repeat another call": {attempts: 1, before: func(r *rig.Rig, root string) {
			r.OK(rig.ReportValue("S1", r.OK(rig.Call("S1", root, 2)).ExecutionID, "1"))
			stop(r, root)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root, call := abandonClaim(r)
			wantKey(r, state.OnceUnknown)
			if tt.before != nil {
				tt.before(r, root)
			}
			deliverTwice(r, call)
			if tt.after != nil {
				tt.after(r, root)
			}
			wantKey(r, state.OnceSucceeded)
			r.WantValue(call, "7") // a caller that asks now must not handle a failure
			wantAttempts(r, call, 2)
			wantAttempts(r, root, tt.attempts)
			wantUnknownSteps(r)
		})
	}
}

func TestLateResultContinuesOtherRuns(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	_, call := abandonClaim(r)
	other := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	refused := r.OK(rig.Call("S1", other, 1)).ExecutionID
	if r.OK(stoppingClaim(r, refused)).Once.Refusal == nil {
		t.Fatal("the second call may run")
	}
	r.FailAll(refused)
	stop(r, other)
	deliverTwice(r, call)
	wantAttempts(r, other, 2)
}

func TestLateResultAsksForArchivedRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, call := abandonClaim(r)
	stop(r, root)
	r.OK(r.PackRequest("pack", state.ExtractRunID(root)))
	r.Drain()
	r.Refused(core.CodePacked, rig.ReportValue("S1", call, "7"))
}

func TestLateResultNeedsItsNode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	_, call := abandonClaim(r)
	r.Session("S2", 1)
	r.Refused(core.CodeFenced, rig.ReportValue("S2", call, "7"))
	wantKey(r, state.OnceUnknown)
	r.OK(&sessions.OpenSession{Session: "S3", Project: "p", Workspace: "w", Node: "node-S1", Boot: "1"})
	r.OK(rig.ReportValue("S3", call, "7"))
	wantKey(r, state.OnceSucceeded)
}

func TestDecisionOutranksLateResult(t *testing.T) {
	t.Parallel()
	record := func(value *state.Value) func(r *rig.Rig, call string) core.Request {
		return func(r *rig.Rig, _ string) core.Request {
			keys := []once.RecordedKey{{Key: "k", Value: value}}
			return &once.RecordOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Keys: keys}
		}
	}
	undo := func(r *rig.Rig, _ string) core.Request {
		return &once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Key: "k"}
	}
	forget := func(r *rig.Rig, _ string) core.Request {
		return &once.ForgetOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Key: "k"}
	}
	for name, tt := range map[string]struct {
		decide   func(r *rig.Rig, call string) core.Request
		conflict string
	}{
		"same value":     {record(&state.Value{Data: []byte("7")}), ""},
		"other value":    {record(&state.Value{Data: []byte("8")}), "keeps another result"},
		"closed":         {record(nil), "closed"},
		"undone":         {undo, "having had none"},
		"forgotten":      {forget, "forgotten"},
		"repaired alike": {func(r *rig.Rig, call string) core.Request { return r.Repair(call, "7") }, ""},
		"repaired":       {func(r *rig.Rig, call string) core.Request { return r.Repair(call, "8") }, "another result"},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			_, call := abandonClaim(r)
			r.Accepted(tt.decide(r, call))
			decided := r.Store.View().OnceKey(r.Workspace(), "k")
			deliverTwice(r, call)
			if k := r.Store.View().OnceKey(r.Workspace(), "k"); k != decided {
				t.Errorf("the key has changed from %+v to %+v", decided, k)
			}
			if tt.conflict != "" {
				if got := repair.LateConflict(r.Execution(call)); !strings.Contains(got, tt.conflict) {
					t.Errorf("the conflict is %q", got)
				}
				wantUnknownSteps(r, call)
				r.OK(dismissal(r, call))
				deliverTwice(r, call)
			}
			wantUnknownSteps(r)
		})
	}
}

// The callers of such a step, like those in the runs of version 0.6.0, may have handled its failure.
func TestLateResultKeepsDeliveredFailure(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(r *rig.Rig, root string) string{
		"restart=False": callWithoutRestart,
		"on_unknown=raise": func(r *rig.Rig, root string) string {
			call := r.OK(rig.Call("S1", root, 1)).ExecutionID
			r.OK(r.Claim(call))
			return call
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root := r.StartRoot()
			call := start(r, root)
			abandon(r, call)
			r.FailAll(root)
			deliverTwice(r, call)
			if got := query.Outcome(r.Store.View(), r.Execution(call).ID()); got.Type != state.ResultAbandoned {
				t.Errorf("the outcome of the handle has changed to %+v", got)
			}
			r.WantValue(rig.Next(call, 1), "7")
			r.WantOneWarning(root, "has had its effect after all")
			wantAttempts(r, root, 1)
			wantUnknownSteps(r)
		})
	}
}

func TestLateResultOfRerunStepConflicts(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	call := callWithoutRestart(r, r.StartRoot())
	abandon(r, call)
	r.OK(r.Rerun(dismissal(r, call).Step))
	deliverTwice(r, call)
	wantAttempts(r, call, 2)
	wantUnknownSteps(r, call)
}
