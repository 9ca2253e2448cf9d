package scheduler

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const cleanupTimeout = 60_000

// cleanupRig has a running workflow with the cleanup option, and one unfinished call.
type cleanupRig struct {
	*rig
	root, work string
}

func newCleanupRig(t *testing.T, options state.Options) *cleanupRig {
	r := &cleanupRig{rig: newRig(t)}
	submit := submitRun(r.workspace(), r.now)
	submit.Options = options
	r.session("S1", 8)
	r.root = r.ok(submit).ExecutionID
	r.ok(&SyncCleanup{Session: "S1", Execution: r.root, Timeout: cleanupTimeout})
	r.work = r.ok(call("S1", r.root, 1)).ExecutionID
	return r
}

func (r *cleanupRig) latest() *state.Execution {
	return r.store.View().LatestAttempt(r.execution(r.root).ID().StepID())
}

func (r *cleanupRig) cancel(force bool) {
	r.ok(&Cancel{Workspace: r.workspace(), Execution: r.root, Force: force})
}

func (r *cleanupRig) timeOut() {
	r.ok(&SyncCleanup{Session: "S1", Execution: r.root, Timeout: cleanupTimeout, TimedOut: "too slow"})
}

func (r *cleanupRig) isReady() bool {
	return r.ok(&SyncCleanup{Session: "S1", Execution: r.root, Timeout: cleanupTimeout, Raised: true}).Ready
}

func (r *cleanupRig) cleanupCall() *SubmitStep {
	c := call("S1", r.root, 1000)
	c.Cleanup, c.Equal = true, 1000
	return c
}

func (r *cleanupRig) startCleanup() string {
	r.isReady()
	return r.ok(r.cleanupCall()).ExecutionID
}

func (r *cleanupRig) expectResults(want string, ids ...string) {
	r.Helper()
	var got []string
	for _, id := range ids {
		got = append(got, r.result(id))
	}
	if strings.Join(got, " ") != want {
		r.Errorf("the results are %v, want %s", got, want)
	}
}

func TestOnlyCleanupCallsStartAfterInterruption(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	// All in one batch, so that the sweep finds both calls.
	replies := r.step(&Cancel{Workspace: r.workspace(), Execution: r.root}, call("S1", r.root, 2), r.cleanupCall())
	undo := replies[2].Response.ExecutionID
	late := r.ok(call("S1", r.root, 3)).ExecutionID
	r.cancel(false)
	r.expectResults("none cancelled cancelled cancelled none", r.root, r.work, replies[1].Response.ExecutionID, late, undo)
	if r.execution(late).Session != "" || r.execution(undo).Session == "" {
		t.Error("only the clean-up call should have been placed")
	}
	send := &EmitEvent{EventCall: EventCall{Session: "S1", Execution: r.root, Number: 4, Key: "k", Call: "send 1"}, Value: state.Value{Data: []byte("1")}}
	r.refused(CodeInterrupted, send)
	send.Cleanup = true
	r.ok(send)
}

func TestEndsOfCleanup(t *testing.T) {
	t.Parallel()
	report := func(result state.Result) func(*cleanupRig) {
		return func(r *cleanupRig) { r.ok(&ReportResult{Session: "S1", Execution: r.root, Result: result}) }
	}
	for name, c := range map[string]struct {
		end              func(*cleanupRig)
		results, warning string
	}{
		"returns":   {func(r *cleanupRig) { r.ok(reportValue("S1", r.root, "1")) }, "cancelled none", "did not wait"},
		"continues": {func(r *cleanupRig) { r.ok(&ReportResult{Session: "S1", Execution: r.root, Continue: &ContinueAsNew{}}) }, "cancelled none", "did not wait"},
		"raises":    {report(state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "boom"}}), "cancelled none", "did not finish: E: boom"},
		"is lost":   {report(state.Result{Type: state.ResultAbandoned, Reason: "gone"}), "cancelled none", "did not finish: gone"},
		"is forced": {func(r *cleanupRig) { r.cancel(true) }, "cancelled cancelled", "did not finish"},
		"expires":   {func(r *cleanupRig) { r.now += cleanupTimeout; r.step() }, "cancelled cancelled", "time limit of 1m0s"},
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
	r.soft.Holds = func(string, string) bool { return alive }
	r.cancel(false)
	got := []bool{r.isReady()}
	alive = false
	got = append(got, r.isReady())
	alive, r.now = true, r.now+cleanupTimeout/2
	if got = append(got, r.isReady()); !slices.Equal(got, []bool{false, true, true}) {
		t.Errorf("ready while alive, once gone, and after half of the time: %v", got)
	}
}

func TestCleanupContinuesInNextAttempt(t *testing.T) {
	t.Parallel()
	sleep := func(r *cleanupRig) { r.ok(&Suspend{Session: "S1", Execution: r.root, Delay: 1e9, Replays: true}) }
	for name, steps := range map[string]func(*cleanupRig){
		"asleep":         func(r *cleanupRig) { sleep(r); r.cancel(false) },
		"falling asleep": func(r *cleanupRig) { r.cancel(false); sleep(r) },
		"lost":           func(r *cleanupRig) { r.cancel(false); r.now += 1000; r.ok(&EndLease{Session: "S1", Execution: r.root}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newCleanupRig(t, state.Options{Durable: true})
			steps(r)
			r.drain()
			if e := r.latest(); e.Attempt != 2 || e.Session == "" || !e.CleaningUp() || e.Interruption.Deadline != start+cleanupTimeout {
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
			r.ok(reportValue("S1", r.root, "1"))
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
	rerun := &RerunStep{RequestID: ulidAt(r.now), Workspace: r.workspace(), Step: r.latest().ID().StepID().String()}
	r.cancel(false)
	r.startCleanup()
	r.refused(CodeCancelled, rerun)
	r.refused(CodeCancelled, &MoveRun{Workspace: rerun.Workspace, Run: r.latest().Run})
	r.ok(reportValue("S1", r.root, "1"))
	r.refused(CodeCleanedUp, rerun)
	r.refused(CodeCleanedUp, &RepairStep{RequestID: ulidAt(r.now), Workspace: rerun.Workspace, Step: r.execution(r.work).ID().StepID().String()})
	rerun.KeepFailures = new(false)
	r.ok(rerun)
}

func TestCalledWorkflowCleansUp(t *testing.T) {
	t.Parallel()
	for force, want := range map[bool]string{false: "none", true: "cancelled"} {
		r := newRig(t)
		root := r.startRoot()
		c := call("S1", root, 1)
		c.Target, c.Type = "flow", state.TypeWorkflow
		child := r.execution(r.ok(c).ExecutionID).Result.Link
		r.ok(&SyncCleanup{Session: "S1", Execution: child, Timeout: cleanupTimeout})
		r.ok(&Cancel{Workspace: r.workspace(), Execution: root, Force: force})
		if r.drain(); r.result(child) != want || r.execution(child).CleaningUp() == force {
			t.Errorf("with force=%t, the child is %+v", force, r.execution(child))
		}
	}
}

// The interruption may cancel the very call that would have cleaned up.
func TestCancelledTeardownIsReported(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	r.cancel(false)
	r.isReady()
	r.ok(reportValue("S1", r.root, "null"))
	if got := strings.Join(r.latest().Warnings, ""); !strings.Contains(got, "no clean-up call") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestShieldedCallSurvivesInterruption(t *testing.T) {
	t.Parallel()
	r := newCleanupRig(t, state.Options{})
	shielded := r.ok(r.cleanupCall()).ExecutionID
	r.cancel(false)
	if r.expectResults("cancelled none", r.work, shielded); !r.isReady() {
		t.Error("the clean-up waits for a call that was not cancelled")
	}
	r.ok(&ReportResult{Session: "S1", Execution: shielded, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Message: "boom"}}})
	r.ok(reportValue("S1", r.root, "null"))
	if got := strings.Join(r.latest().Warnings, ""); !strings.Contains(got, "did not succeed: E: boom") {
		t.Errorf("the warnings are %q", got)
	}
}
