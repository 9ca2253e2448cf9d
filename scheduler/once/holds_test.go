package once_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// loseEntries opens the gaps as a restore does, but keeps the sessions.
func loseEntries(r *rig.Rig) {
	requests := once.OpenOnceGaps(r.Store.View())
	r.Now++
	for _, request := range requests {
		r.Accepted(request)
	}
}

// isHeld claims the key k, and reports whether the call is held. Otherwise it must have run.
func isHeld(r *rig.Rig, execution string) bool {
	r.Helper()
	if r.OK(r.Claim(execution)).Key != "" {
		return false
	}
	if next := r.Execution(rig.Next(execution, 1)); r.Store.View().HeldOnceKey(next) != "k" || next.Session != "" {
		r.Fatalf("%s has neither run nor been held: %+v", execution, next)
	}
	return true
}

func releaseKeys(r *rig.Rig, keys ...string) {
	r.OK(&once.ReleaseOnceKeys{Workspace: r.Workspace(), Keys: keys, All: len(keys) == 0})
	r.Drain()
}

func TestWhichCallsAreHeld(t *testing.T) {
	t.Parallel()
	newRun := func(r *rig.Rig, _ string) string { return r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID }
	child := func(r *rig.Rig, root string) string {
		call := rig.Call("S1", root, 7)
		call.Target, call.Type = "flow", state.TypeWorkflow
		return r.SpawnedRoot(r.OK(call).ExecutionID)
	}
	for name, c := range map[string]struct {
		caller func(r *rig.Rig, root string) string
		want   bool
	}{
		"an unfinished run": {func(_ *rig.Rig, root string) string { return root }, true},
		"its rerun":         {(*rig.Rig).RerunAfterFailure, true},
		"its grandchild":    {func(r *rig.Rig, root string) string { return child(r, child(r, root)) }, true},
		"its continuation": {func(r *rig.Rig, root string) string {
			r.OK(&executions.ReportResult{Session: "S1", Execution: root, Continue: &executions.ContinueAsNew{}})
			return r.Store.View().Run(r.Execution(root).Run).Continuation.Next + ":1:1"
		}, true},
		"a run that it enqueues": {func(r *rig.Rig, root string) string {
			r.Write(&state.Workflow{Workspace: r.Workspace(), Module: "m", Name: "flow"})
			return r.OK(&calls.StartRun{Session: "S1", Execution: root, Module: "m", Target: "flow", IdempotencyKey: "job"}).RunID + ":1:1"
		}, true},
		"a new run":   {newRun, false},
		"a new child": {func(r *rig.Rig, root string) string { return child(r, newRun(r, root)) }, false},
		"a new run, with the option": {func(r *rig.Rig, root string) string {
			r.OK(&once.HoldNewOnceKeys{})
			return newRun(r, root)
		}, true},
		"a new run, once the option has ended": {func(r *rig.Rig, root string) string {
			r.OK(&once.HoldNewOnceKeys{})
			releaseKeys(r)
			r.Refused(core.CodeBadRequest, &once.HoldNewOnceKeys{})
			return newRun(r, root)
		}, false},
		"a key released in advance": {func(r *rig.Rig, root string) string { releaseKeys(r, "k"); return root }, false},
		"another key released":      {func(r *rig.Rig, root string) string { releaseKeys(r, "k2"); return root }, true},
		"released before a second loss": {func(r *rig.Rig, root string) string {
			releaseKeys(r, "k")
			loseEntries(r)
			return root
		}, true},
	} {
		r := rig.New(t)
		root := r.StartRoot()
		loseEntries(r)
		if got := isHeld(r, r.OK(rig.Call("S1", c.caller(r, root), 1)).ExecutionID); got != c.want {
			t.Errorf("%s: held is %t, want %t", name, got, c.want)
		}
	}
}

func TestOnlyCallsThatWouldRunAreHeld(t *testing.T) {
	t.Parallel()
	for _, succeeded := range []bool{false, true} {
		r := rig.New(t)
		root := r.StartRoot()
		first := r.OK(rig.Call("S1", root, 1)).ExecutionID
		if r.OK(r.Claim(first)); succeeded {
			r.OK(rig.ReportValue("S1", first, "1"))
		} else {
			r.OK(rig.Failure(first, "declined"))
		}
		loseEntries(r)
		second := r.OK(rig.Call("S1", root, 2)).ExecutionID
		if r.OK(r.Claim(second)); r.Result(second) != map[bool]string{false: "suspended", true: "cached"}[succeeded] {
			t.Errorf("succeeded is %t, and the second call is %s", succeeded, r.Result(second))
		}
	}
}

func TestHeldCallKeepsItsRetries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	loseEntries(r)
	call := rig.Call("S1", root, 1)
	call.Retries = rig.LimitedRetries(1)
	first := r.OK(call).ExecutionID
	isHeld(r, first)
	loseEntries(r)
	releaseKeys(r, "k")
	if isHeld(r, rig.Next(first, 1)) {
		t.Fatal("the released call is held")
	}
	r.OK(rig.Failure(rig.Next(first, 1), "declined"))
	if isHeld(r, rig.Next(first, 2)) {
		t.Error("its retry is held")
	}
}

func TestHeldCallIsExplainedAndCancelled(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(&alerts.PutAlert{Name: "a", On: []string{alerts.AlertNotFinished}, To: []byte("x")})
	loseEntries(r)
	first := r.OK(rig.Call("S1", root, 1)).ExecutionID
	claim := r.Claim(first)
	claim.Key = "charge:2:1" // like the ID of an execution
	r.OK(claim)
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(first).ID(), r.Now)
	if len(causes) != 1 || causes[0].Kind != why.CauseHeld || !strings.Contains(causes[0].Reason, "coflux once release 'charge:2:1'") {
		t.Errorf("the causes are %+v", causes)
	}
	if events := r.SentEvents(1); len(events) != 1 || events[0].Kind != alerts.AlertHeld {
		t.Errorf("the alert has sent %+v", events)
	}
	r.WantNotifications(r.Notifications(rig.Hour))
	r.OK(r.Cancel(root))
	r.Drain()
	for key := range r.Store.View().HeldOnceCalls(r.Workspace(), "", "") {
		t.Errorf("%s is still held", key)
	}
	if releaseKeys(r); r.Outcome(first) != "cancelled" {
		t.Errorf("the call is %s", r.Outcome(first))
	}
}

func TestReleaseAllLeavesNoRows(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, w := r.StartRoot(), r.Workspace()
	loseEntries(r)
	const count = 2 * core.MaxSweep
	for i := range count {
		claim := r.Claim(r.OK(rig.Call("S1", root, int64(i+1))).ExecutionID) // more than the session has slots
		claim.Key = fmt.Sprint("k", i)
		r.OK(claim)
	}
	releaseKeys(r, "k1", "unused")
	if held := len(slices.Collect(r.Store.View().OnceKeyWaits(w, "", ""))); held != count-1 {
		t.Errorf("%d calls are held, want %d", held, count-1)
	}
	releaseKeys(r)
	v := r.Store.View()
	if v.HasWaits() || len(slices.Collect(v.OnceReleases(w)))+len(slices.Collect(v.SettingsWithPrefix("once_gap"))) > 0 {
		t.Error("rows are left")
	}
	loseEntries(r)
	releaseKeys(r, "k")
	r.OK(&workspaces.ArchiveWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: w})
	if r.Drain(); r.Store.View().OnceGap(w) != nil || r.Store.View().OnceRelease(w, "k") != nil {
		t.Error("the archived workspace has rows")
	}
}

func TestUnfinishedAtLoss(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	finished, w := r.StartRoot(), r.Workspace()
	unfinished := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.ReportValue("S1", finished, "1"))
	loseEntries(r)
	r.OK(rig.ReportValue("S1", unfinished, "1"))
	r.OK(rig.SubmitRun(w, r.Now))
	v := r.Store.View()
	if runs := once.UnfinishedAtLoss(v, w, v.OnceGap(w)); len(runs) != 1 || runs[0].ID != r.Execution(unfinished).Run {
		t.Errorf("the runs are %+v, want that of %s", runs, unfinished)
	}
	if loseEntries(r); r.Store.View().OnceGap(w).Since != rig.Start {
		t.Error("a second loss has hidden the first")
	}
}

func TestDecisionWakesHeldCall(t *testing.T) {
	t.Parallel()
	record := func(r *rig.Rig) core.Request {
		return &once.RecordOnce{
			RequestID: rig.ULIDAt(r.Now),
			Workspace: r.Workspace(),
			Keys:      []once.RecordedKey{{Key: "k", Value: &state.Value{Data: []byte("1")}}},
		}
	}
	undo := func(r *rig.Rig) core.Request {
		return &once.UndoOnce{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Key: "k"}
	}
	for name, c := range map[string]struct {
		decision     func(*rig.Rig) core.Request
		isOwner, ran bool
	}{
		"record":                       {decision: record},
		"undo":                         {decision: undo, ran: true},
		"record a workflow's used key": {decision: record, isOwner: true},
		"undo a workflow's used key":   {decision: undo, isOwner: true, ran: true},
	} {
		r := rig.New(t)
		e := r.StartDurableRun()
		if c.isOwner {
			r.OK(r.Claim(e))
			r.OK(rig.ProcessDied("S1", e))
			e = rig.Next(e, 1)
		} else {
			e = r.DurableCall(e, 1, "1", 0)
		}
		if loseEntries(r); !isHeld(r, e) {
			t.Fatalf("%s: the call is not held", name)
		}
		r.Accepted(c.decision(r))
		if c.ran {
			if r.Execution(rig.Next(e, 1)).Session != "" {
				t.Errorf("%s: the call runs before the operator has entered what happened next", name)
			}
			r.OK(&once.ReleaseOnceKeys{Workspace: r.Workspace(), Keys: []string{"k"}})
		}
		e = rig.Next(e, 1)
		if ran := r.OK(r.Claim(e)).Key != ""; ran != c.ran || !ran && r.Outcome(e) != "value" {
			t.Errorf("%s: ran is %t, and the result %s", name, ran, r.Result(e))
		}
	}
}

func TestContinuationOfOwnerIsHeld(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	r.OK(r.Claim(root))
	r.OK(&executions.ReportResult{Session: "S1", Execution: root, Continue: &executions.ContinueAsNew{}})
	next := r.Store.View().Run(r.Execution(root).Run).Continuation.Next + ":1:1"
	if loseEntries(r); !isHeld(r, next) {
		t.Fatal("the continuation is not held")
	}
	r.OK(
		&once.RecordOnce{
			RequestID: rig.ULIDAt(r.Now),
			Workspace: r.Workspace(),
			Keys:      []once.RecordedKey{{Key: "k", Value: &state.Value{Data: []byte("1")}}},
		},
	)
	if r.OK(r.Claim(rig.Next(next, 1))).Key != "" || r.Outcome(root) != "value" {
		t.Errorf("after its key is recorded, the workflow is %s", r.Outcome(root))
	}
}
