package executions_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// cleanupRig has a running workflow with the cleanup option, and one unfinished call.
type cleanupRig struct {
	*rig.Rig
	root, work string
}

func newCleanupRig(t *testing.T, options state.Options) *cleanupRig {
	r := &cleanupRig{Rig: rig.New(t)}
	submit := rig.SubmitRun(r.Workspace(), r.Now)
	submit.Options = options
	r.Session("S1", 8)
	r.root = r.OK(submit).ExecutionID
	r.OK(&executions.SyncCleanup{Session: "S1", Execution: r.root, Timeout: rig.CleanupTimeout})
	r.work = r.OK(rig.Call("S1", r.root, 1)).ExecutionID
	return r
}

func (r *cleanupRig) latest() *state.Execution {
	return r.Store.View().LatestAttempt(r.Execution(r.root).ID().StepID())
}

func (r *cleanupRig) cancel(force bool) {
	r.OK(&runs.Cancel{Workspace: r.Workspace(), Execution: r.root, Force: force})
}

func (r *cleanupRig) timeOut() {
	r.OK(&executions.SyncCleanup{Session: "S1", Execution: r.root, Timeout: rig.CleanupTimeout, TimedOut: "too slow"})
}

func (r *cleanupRig) isReady() bool {
	return r.OK(&executions.SyncCleanup{Session: "S1", Execution: r.root, Timeout: rig.CleanupTimeout, Raised: true}).Ready
}

func (r *cleanupRig) cleanupCall() *calls.SubmitStep {
	c := rig.Call("S1", r.root, 1000)
	c.Cleanup, c.Equal = true, 1000
	return c
}

func (r *cleanupRig) startCleanup() string {
	r.isReady()
	return r.OK(r.cleanupCall()).ExecutionID
}

func (r *cleanupRig) expectResults(want string, ids ...string) {
	r.Helper()
	var got []string
	for _, id := range ids {
		got = append(got, r.Result(id))
	}
	if strings.Join(got, " ") != want {
		r.Errorf("the results are %v, want %s", got, want)
	}
}

func TestOnlyCleanupCallsStartAfterInterruption(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	// All in one batch, so that the sweep finds both calls.
	replies := r.Step(&runs.Cancel{Workspace: r.Workspace(), Execution: r.root}, rig.Call("S1", r.root, 2), r.cleanupCall())
	undo := replies[2].Response.IDs().ExecutionID
	late := r.OK(rig.Call("S1", r.root, 3)).ExecutionID
	r.cancel(false)
	r.expectResults("none cancelled cancelled cancelled none", r.root, r.work, replies[1].Response.IDs().ExecutionID,
		late, undo)
	if r.Execution(late).Session != "" || r.Execution(undo).Session == "" {
		t.Error("only the clean-up call should have been placed")
	}
	send := &calls.EmitEvent{EventCall: calls.EventCall{Session: "S1", Execution: r.root, Number: 4, Key: "k", Call: "send 1"}, Value: state.Value{Data: []byte("1")}}
	r.Refused(core.CodeInterrupted, send)
	send.Cleanup = true
	r.OK(send)
}

func TestEndsOfCleanup(t *testing.T) {
	t.Parallel()
	report := func(result state.Result) func(*cleanupRig) {
		return func(r *cleanupRig) { r.OK(&executions.ReportResult{Session: "S1", Execution: r.root, Result: result}) }
	}
	for name, c := range map[string]struct {
		end              func(*cleanupRig)
		results, warning string
	}{
		"returns": {func(r *cleanupRig) { r.OK(rig.ReportValue("S1", r.root, "1")) }, "cancelled none", "did not wait"},
		"continues": {func(r *cleanupRig) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: r.root, Continue: &executions.ContinueAsNew{}})
		}, "cancelled none", "did not wait"},
		"raises":    {report(state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "boom"}}), "cancelled none", "did not finish: E: boom"},
		"is lost":   {report(state.Result{Type: state.ResultAbandoned, Reason: "gone"}), "cancelled none", "did not finish: gone"},
		"is forced": {func(r *cleanupRig) { r.cancel(true) }, "cancelled cancelled", "did not finish"},
		"expires":   {func(r *cleanupRig) { r.Now += rig.CleanupTimeout; r.Step() }, "cancelled cancelled", "time limit of 1m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCleanupRig(t, state.Options{Retries: &state.Retries{}})
			r.cancel(false)
			undo := r.startCleanup()
			c.end(r)
			r.expectResults(c.results, r.root, undo)
			if got := strings.Join(r.latest().Warnings, "\n"); r.latest().Attempt != 1 || !strings.Contains(got, c.warning) {
				t.Errorf("attempt %d has the warnings %q, want attempt 1 and %q", r.latest().Attempt, got, c.warning)
			}
		})
	}
}

func TestCleanupWaitsForCancelledProcesses(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	alive := true
	r.Soft.Holds = func(string, string) bool { return alive }
	r.cancel(false)
	got := []bool{r.isReady()}
	alive = false
	got = append(got, r.isReady())
	alive, r.Now = true, r.Now+rig.CleanupTimeout/2
	if got = append(got, r.isReady()); !slices.Equal(got, []bool{false, true, true}) {
		t.Errorf("ready while alive, once gone, and after half of the time: %v", got)
	}
}

func TestCleanupContinuesInNextAttempt(t *testing.T) {
	t.Parallel()
	sleep := func(r *cleanupRig) {
		r.OK(&executions.Suspend{Session: "S1", Execution: r.root, Delay: 1e9, Replays: true})
	}
	for name, steps := range map[string]func(*cleanupRig){
		"asleep":         func(r *cleanupRig) { sleep(r); r.cancel(false) },
		"falling asleep": func(r *cleanupRig) { r.cancel(false); sleep(r) },
		"lost": func(r *cleanupRig) {
			r.cancel(false)
			r.Now += 1000
			r.OK(&sessions.EndLease{Session: "S1", Execution: r.root})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCleanupRig(t, state.Options{Durable: true})
			steps(r)
			r.Drain()
			if e := r.latest(); e.Attempt != 2 || e.Session == "" || !e.CleaningUp() || e.Interruption.Deadline != rig.Start+rig.CleanupTimeout {
				t.Errorf("the latest attempt is %+v, want attempt 2 to be cleaning up with the first deadline", e)
			}
			r.expectResults("cancelled", r.work)
		})
	}
}

func TestRetryAfterCleanup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		durable, undoes, cancelled bool
		results                    string
	}{
		"would reuse keys":    {undoes: true, results: "timeout timeout"},
		"nothing was undone":  {durable: true, results: "timeout none"},
		"would reuse results": {durable: true, undoes: true, results: "timeout timeout"},
		"cancelled meanwhile": {cancelled: true, results: "cancelled cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCleanupRig(t, state.Options{Durable: c.durable, Retries: &state.Retries{}})
			if r.timeOut(); c.undoes {
				r.startCleanup()
			}
			if c.cancelled {
				r.cancel(false)
			}
			r.OK(rig.ReportValue("S1", r.root, "1"))
			r.expectResults(c.results, r.root, r.latest().ID().String())
			if r.latest().CleaningUp() {
				t.Error("the retry has inherited the interruption")
			}
		})
	}
}

func TestRerunAfterCleanup(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{Durable: true})
	rerun := &runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Step: r.latest().ID().StepID().String()}
	r.cancel(false)
	r.startCleanup()
	r.Refused(core.CodeCancelled, rerun)
	r.Refused(core.CodeCancelled, &backlog.MoveRun{Workspace: rerun.Workspace, Run: r.latest().Run})
	r.OK(rig.ReportValue("S1", r.root, "1"))
	r.Refused(core.CodeCleanedUp, rerun)
	r.Refused(core.CodeCleanedUp, &repair.RepairStep{RequestID: rig.ULIDAt(r.Now), Workspace: rerun.Workspace, Step: r.Execution(r.work).ID().StepID().String()})
	rerun.KeepFailures = new(false)
	r.OK(rerun)
}

func TestCalledWorkflowCleansUp(t *testing.T) {
	t.Parallel()
	for force, want := range map[bool]string{false: "none", true: "cancelled"} {
		r := rig.New(t)
		root := r.StartRoot()
		c := rig.Call("S1", root, 1)
		c.Target, c.Type = "flow", state.TypeWorkflow
		child := r.Execution(r.OK(c).ExecutionID).Result.Link
		r.OK(&executions.SyncCleanup{Session: "S1", Execution: child, Timeout: rig.CleanupTimeout})
		r.OK(&runs.Cancel{Workspace: r.Workspace(), Execution: root, Force: force})
		if r.Drain(); r.Result(child) != want || r.Execution(child).CleaningUp() == force {
			t.Errorf("with force=%t, the child is %+v", force, r.Execution(child))
		}
	}
}

// The interruption may cancel the very call that would have cleaned up.
func TestCancelledTeardownIsReported(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	r.cancel(false)
	r.isReady()
	r.OK(rig.ReportValue("S1", r.root, "null"))
	if got := strings.Join(r.latest().Warnings, ""); !strings.Contains(got, "no clean-up call") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestShieldedCallSurvivesInterruption(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	shielded := r.OK(r.cleanupCall()).ExecutionID
	r.cancel(false)
	if r.expectResults("cancelled none", r.work, shielded); !r.isReady() {
		t.Error("the clean-up waits for a call that was not cancelled")
	}
	r.OK(&executions.ReportResult{Session: "S1", Execution: shielded, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "boom"}}})
	r.OK(rig.ReportValue("S1", r.root, "null"))
	if got := strings.Join(r.latest().Warnings, ""); !strings.Contains(got, "did not succeed: E: boom") {
		t.Errorf("the warnings are %q", got)
	}
}
