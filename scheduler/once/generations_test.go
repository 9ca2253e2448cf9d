package once_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// keyRig makes calls with the key "k" from one durable workflow.
type keyRig struct {
	*rig.Rig
	root, workspace string
	requests        int64
}

func newKeyRig(t *testing.T) *keyRig {
	r := &keyRig{Rig: rig.New(t)}
	r.root = r.StartDurableRun()
	r.workspace = r.Execution(r.root).Workspace
	return r
}

func (r *keyRig) call(argument string) string {
	r.requests++
	r.Now++
	return r.DurableCall(r.root, r.requests, argument, int(r.requests))
}

func (r *keyRig) claimWith(execution, argument string) *once.ClaimOnce {
	claim := r.Claim(execution)
	claim.Arguments, claim.Parameters = argument, []string{"card"}
	return claim
}

// start makes a call that may run, and returns it with its idempotency key.
func (r *keyRig) start(argument string) (execution, key string) {
	r.Helper()
	execution = r.call(argument)
	if key = r.OK(r.claimWith(execution, argument)).Key; key == "" {
		r.Fatalf("the call with %s may not run", argument)
	}
	return execution, key
}

func (r *keyRig) succeed(argument string) (key string) {
	r.Helper()
	execution, key := r.start(argument)
	r.OK(rig.ReportValue("S1", execution, "1"))
	return key
}

func (r *keyRig) refuse(execution string) {
	q := rig.Failed("S1", execution, state.ResultError)
	q.Result.Reason = state.ReasonEffectRefused.Text()
	r.OK(q)
}

func (r *keyRig) undo() {
	r.OK(&once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Key: "k"})
}

func (r *keyRig) expect(status state.OnceStatus, generation int) {
	r.Helper()
	if k := r.Store.View().OnceKey(r.workspace, "k"); k.Status != status || k.Generation() != generation {
		r.Errorf("the key is %s in generation %d, want %s in %d", k.Status, k.Generation(), status, generation)
	}
}

func TestGenerationsHaveTheirOwnIdempotencyKeys(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	declined, first := r.start("1")
	if want := query.DeriveKey(r.workspace, "once k"); first != want {
		t.Errorf("the first generation has the idempotency key %s, want %s", first, want)
	}
	r.refuse(declined)
	r.expect(state.OnceRefused, 2)
	second := r.succeed("2")
	r.undo()
	r.undo()
	r.expect(state.OnceUndone, 3)
	third := r.succeed("3")
	if keys := []string{first, second, third}; len(slices.Compact(slices.Sorted(slices.Values(keys)))) != 3 {
		t.Errorf("the idempotency keys are %v", keys)
	}
	r.OK(&once.ForgetOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Key: "k"})
	r.expect(state.OnceForgotten, 3)
	if again := r.succeed("4"); again != third {
		t.Errorf("forgetting has changed the idempotency key from %s to %s", third, again)
	}
	r.OK(&once.EraseOnce{Run: r.Execution(r.root).Run})
	r.expect(state.OnceErased, 3)
}

func TestRefusalAfterPossibleEffect(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	lost, _ := r.start("1")
	r.FailAll(lost)
	second := r.call("1")
	for range 2 { // the second is a duplicate
		if !r.OK(r.claimWith(second, "1")).Once.Repeats {
			t.Error("the claim does not report the earlier attempt")
		}
	}
	r.refuse(second)
	r.expect(state.OnceUnknown, 1)
}

func TestRefusalAfterFailureWithoutEffect(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	fail := func(kind state.ErrorKind) {
		execution, _ := r.start("1")
		q := rig.Failed("S1", execution, state.ResultError)
		q.Raised = kind
		r.OK(q)
	}
	refuse := func() {
		execution, _ := r.start("1")
		r.refuse(execution)
	}
	fail(state.ErrorWithoutEffect)
	refuse()
	r.expect(state.OnceRefused, 2)
	fail(state.ErrorInDoubt)
	fail(state.ErrorWithoutEffect)
	refuse()
	r.expect(state.OnceUnknown, 2)
}

func TestRefusalAfterNestedEffect(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	outer, _ := r.start("1")
	r.OK(rig.ReportValue("S1", r.DurableCall(outer, 1, "1", 0), "1"))
	r.refuse(outer)
	r.expect(state.OnceFailed, 1)
	if warnings := strings.Join(r.Execution(r.root).Warnings, " "); !strings.Contains(warnings, "--undone") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestRerunKeepsRefusal(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	declined := r.OK(rig.RecordedCall(r.root, 1, "1")).ExecutionID
	r.OK(r.Claim(declined))
	r.refuse(declined)
	if again := r.OK(rig.RecordedCall(r.RerunAfterFailure(r.root), 1, "1")).ExecutionID; again != declined {
		t.Errorf("the rerun has got %s, want %s", again, declined)
	}
}

func TestRepeatedUndoSparesLaterGeneration(t *testing.T) {
	t.Parallel()
	for _, generation := range []int{0, 1} {
		r := newKeyRig(t)
		r.succeed("1")
		undo := &once.UndoOnceInTask{Session: "S1", Execution: r.call("9"), Key: "k", Generation: generation}
		r.OK(undo)
		r.expect(state.OnceUndone, 2)
		r.Now++
		own := r.DurableCall(undo.Execution, 1, "2", 0) // any other call would wait for the task
		r.OK(r.Claim(own))
		r.OK(rig.ReportValue("S1", own, "1"))
		r.OK(undo)
		r.expect(state.OnceSucceeded, 2)
		r.Refused(
			core.CodeBadRequest,
			&once.UndoOnceInTask{Session: "S1", Execution: undo.Execution, Key: "k", Generation: 3},
		)
		r.Refused(core.CodeBadRequest, &once.UndoOnceInTask{Session: "S1", Execution: undo.Execution, Key: "typo"})
		r.Refused(
			core.CodeBadRequest,
			&once.UndoOnceInTask{Session: "S1", Execution: r.call("8"), Key: "k"},
		) // which one?
		r.Refused(core.CodeBadRequest, &once.UndoOnceInTask{Session: "S1", Execution: r.root, Key: "k", Generation: 2})
	}
}

func TestRerunOnUndoneEffectIsRefused(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	r.FailAll(r.root)
	r.undo()
	rerun := &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Step: r.Execution(r.root).ID().StepID().String()}
	r.Refused(core.CodeCleanedUp, rerun)
	rerun.KeepFailures = new(false)
	r.OK(rerun)
}

func TestRecordOnce(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	record := func(value *state.Value) state.OnceStatus {
		q := &once.RecordOnce{
			RequestID: rig.ULIDAt(r.Now),
			Workspace: r.workspace,
			Keys:      []once.RecordedKey{{Key: "k", Value: value}},
		}
		return r.OK(q).Once.Skipped["k"]
	}
	record(nil)
	r.Refused(once.CodeOnceRefused, r.Claim(r.call("1")))
	record(&state.Value{Data: []byte("7")})
	shared := r.call("2")
	if key := r.OK(r.Claim(shared)).Key; key != "" || string(r.Execution(shared).Result.Value.Data) != "7" {
		t.Errorf("the call has the key %q and the result %+v", key, r.Execution(shared).Result)
	}
	refund := r.call("9")
	r.OK(&once.UndoOnceInTask{Session: "S1", Execution: refund, Key: "k"})
	r.OK(rig.ReportValue("S1", refund, "null"))
	running, _ := r.start("3")
	if skipped := record(nil); skipped != state.OnceRunning {
		t.Errorf("a running key is skipped as %q", skipped)
	}
	r.OK(rig.ReportValue("S1", running, "1"))
	if skipped := record(nil); skipped != state.OnceSucceeded {
		t.Errorf("a succeeded key is skipped as %q", skipped)
	}
}

func TestMismatchNamesArguments(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	claim := r.claimWith(r.call("2"), "2")
	if err := r.Step(claim)[0].Err; err == nil || !strings.Contains(err.Message, "different arguments: card") || !strings.Contains(err.Hint, "coflux runs repair") {
		t.Errorf("the error is %v", err)
	}
	claim.Parameters, claim.ComparesSome = []string{""}, true
	if r.OK(claim); r.Result(claim.Execution) != "cached" {
		t.Errorf("without that parameter, the result is %s", r.Result(claim.Execution))
	}
}

func TestFailedUndoStopsNextCall(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	refund := r.call("9")
	r.OK(&once.UndoOnceInTask{Session: "S1", Execution: refund, Key: "k"})
	r.refuse(refund)
	r.Refused(once.CodeOnceUnknown, r.Claim(r.call("2")))
	r.OK(
		&once.RecordOnce{
			RequestID: rig.ULIDAt(r.Now),
			Workspace: r.workspace,
			Keys:      []once.RecordedKey{{Key: "k", Value: &state.Value{Data: []byte("1")}}},
		},
	)
	r.expect(state.OnceSucceeded, 1)
	again := r.call("8")
	r.OK(&once.UndoOnceInTask{Session: "S1", Execution: again, Key: "k"})
	r.OK(rig.ReportValue("S1", again, "null"))
	r.succeed("2")
	r.expect(state.OnceSucceeded, 2)
}

func TestRerunOfFailedCallIsNoCompensation(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	r.Now++
	r.FailAll(r.OK(rig.RecordedCall(r.root, 2, "2")).ExecutionID)
	root := r.RerunAfterFailure(r.root)
	r.OK(rig.ReportValue("S1", r.OK(rig.RecordedCall(root, 1, "2")).ExecutionID, "1"))
	r.OK(rig.ReportValue("S1", root, "1"))
	if r.Store.View().OnceKey(r.workspace, "k").MaybeUndone {
		t.Error("the key is marked as possibly undone")
	}
}

func TestCallWaitsForPendingUndo(t *testing.T) {
	t.Parallel()
	for _, succeeds := range []bool{true, false} {
		r := newKeyRig(t)
		r.succeed("1")
		refund := r.call("9")
		r.OK(&once.UndoOnceInTask{Session: "S1", Execution: refund, Key: "k"})
		early := r.call("2")
		if r.OK(r.Claim(early)).Key != "" || r.Execution(rig.Next(early, 1)).Session != "" {
			t.Fatal("the call does not wait for the refund")
		}
		if !succeeds {
			r.refuse(refund)
			r.Refused(once.CodeOnceUnknown, r.Claim(rig.Next(early, 1)))
			continue
		}
		r.OK(rig.ReportValue("S1", refund, "null"))
		if by := r.Store.View().OnceKey(r.workspace, "k").UndoneBy; by != "" || r.OK(r.Claim(rig.Next(early, 1))).Key == "" {
			t.Errorf("the key still depends on %q", by)
		}
	}
}

func TestFailedUndoOutlivesItsRun(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.undo()
	r.Write(&state.OnceKey{Workspace: r.workspace, Key: "k", Status: state.OnceUndone, UsedAt: r.Now, EndedGenerations: 1, LastUndone: 1, UndoneBy: "Rbcdfgh:2"})
	r.Refused(once.CodeOnceUnknown, r.Claim(r.call("2")))
}

func TestStepBetweenEffectAndUndoIsNotRerun(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	ship, refund := r.call("5"), r.call("9")
	r.OK(&once.UndoOnceInTask{Session: "S1", Execution: refund, Key: "k"})
	mail := r.call("6")
	r.FailAll(ship, refund, mail, r.root)
	rerun := func(id string) *runs.RerunStep { return r.Rerun(r.Execution(id).ID().StepID().String()) }
	r.Refused(core.CodeCleanedUp, rerun(ship))
	edit := r.Repair(ship, "1")
	edit.Result, edit.Arguments = nil, []state.Argument{{Value: state.Value{Data: []byte("7")}}}
	r.Refused(core.CodeCleanedUp, edit)
	r.OK(rerun(refund))
	r.OK(rerun(mail))
}

func TestUndoWarnsCallerOfFinishedRun(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	call := rig.Call("S1", r.root, 1)
	call.Target, call.Type = "flow", state.TypeWorkflow
	child := r.SpawnedRoot(r.OK(call).ExecutionID)
	r.OK(r.Claim(child))
	r.OK(rig.ReportValue("S1", child, "1"))
	r.undo()
	r.WantOneWarning(r.root, "has been undone")
}

func TestEachLostGenerationCounts(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.Now++
	r.Step(once.OpenOnceGaps(r.Store.View())...)
	r.undo()
	r.undo()
	r.expect(state.OnceUndone, 3)
}

func TestRerunOfRaisedStepWarns(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	raised, _ := r.start("1")
	if r.FailAll(raised); calls.RepetitionWarning(r.Store.View(), r.Execution(raised), true) == "" {
		t.Error("there is no warning")
	}
}

func TestRefusalAfterCallThatWasNotRun(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	outer, _ := r.start("1")
	stopped := rig.Failed("S1", r.DurableCall(outer, 1, "1", 0), state.ResultError)
	stopped.Result.Error.Type = "coflux._errors.EffectUnknown"
	r.OK(stopped)
	r.refuse(outer)
	r.expect(state.OnceRefused, 2)
}

// A command from an earlier error must not undo the effect of a later call.
func TestUndoOfAnEarlierGenerationIsRefused(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	undo := func(generation int) *once.UndoOnce {
		r.Now++
		return &once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Key: "k", Generation: generation}
	}
	r.Refused(core.CodeNotFound, undo(1))
	r.succeed("1")
	r.Refused(core.CodeBadRequest, undo(2))
	r.OK(undo(1))
	r.OK(undo(1))
	r.succeed("2")
	r.Refused(core.CodeBadRequest, undo(1))
	r.expect(state.OnceSucceeded, 2)
}

func TestUndoNamesRelatedKeys(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.succeed("1")
	for _, claim := range []*once.ClaimOnce{r.Claim(r.call("2")), r.Claim(r.root)} {
		claim.Key = r.Execution(claim.Execution).Target
		r.OK(claim)
		r.OK(rig.ReportValue("S1", claim.Execution, "1"))
	}
	warning := r.OK(&once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Key: "k"}).Once.Warning
	if !strings.Contains(warning, "succeeded: 'flow'.") || !r.Store.View().OnceKey(r.workspace, "flow").MaybeUndone {
		t.Errorf("the warning is %q", warning)
	}
	closing := &once.RecordOnce{
		RequestID: rig.ULIDAt(r.Now),
		Workspace: r.workspace,
		Keys:      []once.RecordedKey{{Key: "flow"}},
	}
	if !strings.Contains(warning, "--closed 'flow'") || len(r.OK(closing).Once.Skipped) > 0 {
		t.Errorf("the workflow's key cannot be closed after %q", warning)
	}
}

func TestUndoBetweenRetriesIsRefused(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	call := rig.Call("S1", r.root, 1)
	call.Retries = rig.LimitedRetries(1, 1000, 1000)
	lost := r.OK(call).ExecutionID
	r.OK(r.Claim(lost))
	r.FailAll(lost)
	r.Refused(core.CodeBadRequest, &once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Key: "k"})
}

func TestStepThatJoinedUndoneGenerationResumes(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.OK(r.Claim(r.root))
	joined := r.OK(&core.SubmitRun{RequestID: rig.ULIDAt(r.Now), Workspace: r.workspace, Module: "m", Target: "flow", Options: state.Options{Durable: true}})
	r.OK(r.Claim(joined.ExecutionID))
	r.FailAll(r.root)
	r.undo()
	second := r.OK(r.Rerun(joined.StepID)).ExecutionID
	r.OK(r.Claim(second))
	r.FailAll(r.DurableCall(second, 1, "1", 0))
	r.OK(r.Claim(r.RerunAfterFailure(second)))
}
