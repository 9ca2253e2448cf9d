package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// startDurableRun starts a durable run on session S1 and returns its root.
func (r *rig) startDurableRun(options ...func(*SubmitRun)) string {
	r.Helper()
	w := r.workspace()
	r.session("S1", 8)
	q := submitRun(w, r.now)
	q.Durable = true
	for _, o := range options {
		o(q)
	}
	return r.ok(q).ExecutionID
}

// durableCall submits a step of a durable run. priorEqualCalls is the number of equal calls before
// it.
func (r *rig) durableCall(parent string, number int64, argument string, priorEqualCalls int) string {
	r.Helper()
	c := call("S1", parent, number)
	c.Arguments, c.Equal = []state.Value{{Data: []byte(argument)}}, priorEqualCalls
	return r.ok(c).ExecutionID
}

func processDied(session, execution string) *ReportResult {
	q := failed(session, execution, state.ResultError)
	q.Result.Error = &state.Error{Type: "internal", Message: "EOF: the process ended without a result (signal 9)", Crashed: true}
	return q
}

func TestDurableReusesItsSteps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	first := r.durableCall(root, 1, "1", 0)
	second := r.durableCall(root, 2, "1", 1)
	if first == second {
		t.Fatal("two equal calls share one step")
	}
	other := r.durableCall(root, 3, "2", 0)
	r.ok(reportValue("S1", first, `"a"`))
	r.ok(reportValue("S1", second, `"b"`))
	r.ok(failed("S1", other, state.ResultError))
	r.now += 10
	r.ok(failed("S1", root, state.ResultAbandoned))
	if got := r.execution(root).Result; got.Type != state.ResultAbandoned || got.Retry != 2 {
		t.Fatalf("the lost attempt has result %+v", got)
	}
	root = next(root, 1)
	r.drain()
	if e := r.execution(root); e.Failures != 0 || e.Session != "S1" {
		t.Fatalf("the next attempt is %+v", e)
	}
	// In a different order, and with different numbers.
	if got := r.durableCall(root, 1, "2", 0); got != other {
		t.Error("a failed step was called again")
	}
	if got := r.durableCall(root, 2, "1", 0); got != first {
		t.Errorf("the first of two equal calls is %s, want %s", got, first)
	}
	if got := r.durableCall(root, 3, "1", 1); got != second {
		t.Errorf("the second of two equal calls is %s, want %s", got, second)
	}
	if got := r.durableCall(root, 4, "1", 2); got == first || got == second {
		t.Error("the third equal call reused an earlier step")
	}
	// Calls made by the workflow's steps are not matched with the workflow's own calls.
	step := r.durableCall(root, 5, "3", 0)
	if got := r.durableCall(step, 1, "1", 0); got == first {
		t.Error("a step's call was matched with the workflow's call")
	}
	// A call with explicit memo options.
	c := call("S1", root, 6)
	c.Arguments, c.Memo = []state.Value{{Data: []byte("1")}}, &Memo{Off: true}
	if got := r.ok(c).ExecutionID; got == first || got == second {
		t.Error("memo=False was ignored")
	}
}

func TestResumableOutcomes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		report  *ReportResult
		durable bool
		resumed bool
	}{
		"node lost": {failed("", "", state.ResultAbandoned), true, true}, "process died": {processDied("", ""), true, true},
		"error": {failed("", "", state.ResultError), true, false}, "timeout": {failed("", "", state.ResultTimeout), true, false},
		"cancelled": {failed("", "", state.ResultCancelled), true, false}, "value": {reportValue("", "", "1"), true, false},
		"not durable": {failed("", "", state.ResultAbandoned), false, false},
	} {
		r := newRig(t)
		root := r.startDurableRun(func(q *SubmitRun) { q.Durable = c.durable })
		c.report.Session, c.report.Execution = "S1", root
		c.report.Result.Retry = 9 // an agent must not set this
		r.ok(c.report)
		if e := r.execution(root); (e.Result.Retry == 2) != c.resumed || !c.resumed && e.Result.Retry != 0 {
			t.Errorf("%s: got Result.Retry = %d", name, e.Result.Retry)
		}
	}
}

func TestLossesWithoutProgressFailRun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	number := 0
	lose := func(progress bool) {
		t.Helper()
		r.now += 10
		if progress {
			number++
			r.ok(reportValue("S1", r.durableCall(root, 1, `"n"`, number), "1"))
		}
		r.ok(failed("S1", root, state.ResultAbandoned))
		r.drain()
	}
	for range 5 { // any number of times, with a completed step in between
		lose(false)
		root = next(root, 1)
		lose(false)
		root = next(root, 1)
		lose(true)
		root = next(root, 1)
	}
	lose(false)
	root = next(root, 1)
	lose(false)
	root = next(root, 1)
	r.ok(processDied("S1", root))
	e := r.execution(root)
	if e.Result.Type != state.ResultError || e.Result.Retry != 0 || !strings.Contains(e.Result.Error.Message, "lost 3 times in a row without completing another step; last reason: EOF") {
		t.Errorf("after the third loss without progress: %+v %+v", e.Result, e.Result.Error)
	}
}

// A step of an earlier attempt that finishes during a later attempt also counts as progress.
func TestProgressFromEarlierAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	step := r.durableCall(root, 1, "1", 0)
	for range 2 {
		r.now += 10
		r.ok(failed("S1", root, state.ResultAbandoned))
		root = next(root, 1)
		r.drain()
		if got := r.durableCall(root, 1, "1", 0); got != step {
			t.Fatalf("the call is %s, want %s", got, step)
		}
	}
	r.now += 10
	r.ok(reportValue("S1", step, "1"))
	r.ok(failed("S1", root, state.ResultAbandoned))
	if e := r.execution(root); e.Result.Type != state.ResultAbandoned || e.Result.Retry != 4 {
		t.Errorf("the third loss failed the run: %+v", e.Result)
	}
}

// Losses are not failures: each retry has its own count of losses, and resumed attempts do not use
// up retries.
func TestDurableWithRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun(func(q *SubmitRun) { q.Retries = limitedRetries(1) })
	for attempt := 1; attempt <= 2*maxLosses; attempt++ {
		r.ok(failed("S1", root, state.ResultAbandoned))
		r.drain()
		e := r.execution(root)
		switch {
		case attempt == 2*maxLosses:
			if e.Result.Type != state.ResultError || e.Result.Retry != 0 {
				t.Errorf("the last attempt is %+v", e.Result)
			}
		case e.Result.Retry != attempt+1 || (e.Result.Type == state.ResultError) != (attempt == maxLosses):
			t.Errorf("attempt %d ended as %+v", attempt, e.Result)
		}
		root = next(root, 1)
	}
}

// A called workflow is durable according to its own option, which applies to its own run and not to
// its caller's.
func TestDurableCall(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	c := call("S1", root, 1)
	c.Type, c.Target, c.Durable = state.TypeWorkflow, "flow", true
	child := r.execution(r.ok(c).ExecutionID).Result.Link
	r.ok(failed("S1", child, state.ResultAbandoned))
	if e := r.execution(child); e.Result.Retry != 2 {
		t.Errorf("the called workflow was not resumed: %+v", e.Result)
	}
	r.ok(failed("S1", root, state.ResultAbandoned))
	if e := r.execution(root); e.Result.Retry != 0 {
		t.Errorf("the non-durable caller was resumed: %+v", e.Result)
	}
}

// Each recurrence starts from scratch and does not reuse the calls of the previous one.
func TestDurableRecurrence(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun(func(q *SubmitRun) { q.Recurrent = true })
	step := r.durableCall(root, 1, "1", 0)
	r.ok(reportValue("S1", step, "1"))
	r.ok(reportValue("S1", root, "null"))
	root = next(root, 1)
	r.drain()
	secondStep := r.durableCall(root, 1, "1", 0)
	if secondStep == step {
		t.Fatal("the second recurrence reused the first recurrence's step")
	}
	r.ok(failed("S1", root, state.ResultAbandoned))
	root = next(root, 1)
	r.drain()
	if got := r.durableCall(root, 1, "1", 0); got != secondStep {
		t.Errorf("after a loss the call is %s, want %s", got, secondStep)
	}
}

// A handle that is passed as an argument stays the same even if its step was retried in the
// meantime, so the call that receives it is still matched.
func TestDurableHandles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	c := call("S1", root, 1)
	c.Retries = limitedRetries(1)
	step := r.ok(c).ExecutionID
	callWithHandle := func(number int64, id string) string {
		c := call("S1", root, number)
		c.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: id}}}}
		return r.ok(c).ExecutionID
	}
	consumer := callWithHandle(2, step)
	r.ok(failed("S1", step, state.ResultError))
	r.ok(reportValue("S1", next(step, 1), "1"))
	r.ok(failed("S1", root, state.ResultAbandoned))
	root = next(root, 1)
	r.drain()
	replayed := r.ok(call("S1", root, 1)).ExecutionID
	if replayed != step {
		t.Errorf("the call is %s, want %s", replayed, step)
	}
	if got := callWithHandle(2, replayed); got != consumer {
		t.Errorf("the call with the handle is %s, want %s", got, consumer)
	}
}

// A failed durable run resumes at the point of failure when it is rerun.
func TestDurableRerun(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	first, second := r.durableCall(root, 1, "1", 0), r.durableCall(root, 2, "2", 0)
	r.ok(reportValue("S1", first, "1"))
	r.ok(failed("S1", second, state.ResultError))
	r.ok(failed("S1", root, state.ResultError))
	e := r.execution(root)
	root = r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
	r.drain()
	if got := r.durableCall(root, 1, "1", 0); got != first {
		t.Errorf("the completed step is %s, want %s", got, first)
	}
	if got := r.durableCall(root, 2, "2", 0); got == second {
		t.Error("the failed step was not called again")
	}
}

// A durable execution reuses its unfinished step, no matter how often it has been suspended.
func TestDurableReusesOpenStepAfterManySuspensions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	step := r.durableCall(root, 1, "1", 0)
	for range maxSearch + 1 {
		r.now++
		r.ok(suspend("S1", root))
		root = next(root, 1)
	}
	if got := r.durableCall(root, 1, "1", 0); got != step {
		t.Errorf("the call is %s, want %s", got, step)
	}
}

// A durable run that has started resumes where it stopped, even if an equal call is made in the
// meantime. Before it starts, it may be deferred.
func TestDurableIsNotDeferredOnceStarted(t *testing.T) {
	t.Parallel()
	withDefer := func(q *SubmitRun) { q.Defer = &Params{All: true} }
	lose := func(r *rig, root string) { r.ok(failed("S1", root, state.ResultAbandoned)) }
	for name, c := range map[string]struct {
		endAttempt func(r *rig, root string)
		want       string
	}{
		"lost":      {lose, "none"},
		"suspended": {func(r *rig, root string) { r.ok(&Suspend{Session: "S1", Execution: root, Delay: 50}) }, "none"},
		"rerun": {func(r *rig, root string) {
			e := r.execution(root)
			r.ok(reportValue("S1", root, "1"))
			r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()})
		}, "deferred"},
	} {
		r := newRig(t)
		root := r.startDurableRun(withDefer)
		soft := r.soft
		r.soft = Soft{} // nothing is placed from here on
		c.endAttempt(r, root)
		q := submitRun(r.execution(root).Workspace, r.now)
		withDefer(q)
		q.Delay = 100
		r.ok(q)
		if got := r.result(next(root, 1)); got != c.want {
			t.Errorf("%s: after a newer call the next attempt is %s, want %s", name, got, c.want)
		}
		r.soft = soft
	}
}

// TestLostTaskOfDurableRunIsRetried loses the node that runs a task of a durable run, while the
// run's own node stays up.
func TestLostTaskOfDurableRunIsRetried(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	task := r.durableCall(root, 1, "1", 0)
	for n := 1; n <= 3; n++ {
		if got := r.execution(task); got.Session != "S1" || got.Failures != 0 {
			t.Fatalf("attempt %d is %+v", n, got)
		}
		r.ok(failed("S1", task, state.ResultAbandoned))
		if n < 3 {
			task = next(task, 1)
			r.drain()
		}
	}
	if e := r.execution(task); e.Result.Type != state.ResultError || !strings.HasPrefix(e.Result.Error.Message, "lost 3 times in a row") {
		t.Errorf("the result after the third loss is %+v", e.Result)
	}
}

// TestAtMostOnceTaskIsNotRetried loses a task that may run only once. The task is not run again by
// the durable run, by its own retries, or by the workflow after the workflow is also lost.
func TestAtMostOnceTaskIsNotRetried(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	pay := func(parent string) string {
		t.Helper()
		c := call("S1", parent, 1)
		c.Once, c.Retries = true, &state.Retries{}
		return r.ok(c).ExecutionID
	}
	task := pay(root)
	r.ok(failed("S1", task, state.ResultAbandoned))
	if e := r.execution(task); e.Result.Type != state.ResultAbandoned || e.Result.Retry != 0 {
		t.Errorf("the lost attempt has result %+v", e.Result)
	}
	r.ok(failed("S1", root, state.ResultAbandoned))
	r.drain()
	if got := pay(next(root, 1)); got != task {
		t.Errorf("the workflow called the task again: %s", got)
	}
}

// A base workspace keeps running its own attempts, which a replay in a derived workspace ignores.
func TestReplayIgnoresStepsOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	for _, baseFails := range []bool{false, true} {
		r := newRig(t)
		base := r.startDurableRun()
		derived := r.newWorkspace("p", "derived", r.execution(base).Workspace)
		r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
		r.markReady("S2", derived)
		step := r.execution(base).ID().StepID()
		root := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: derived, Step: step.String()}).ExecutionID
		derivedCall := r.ok(call("S2", root, 1)).ExecutionID
		r.ok(reportValue("S2", derivedCall, "1"))
		base = r.rerunAfterFailure(base)
		if other := r.ok(call("S1", base, 1)).ExecutionID; baseFails {
			r.failAll(other)
		}
		r.ok(processDied("S2", root))
		r.drain()
		root = r.store.View().LatestAttempt(step).ID().String()
		if got := r.ok(call("S2", root, 1)).ExecutionID; got != derivedCall {
			t.Errorf("baseFails %v: the replay got %s, want %s", baseFails, got, derivedCall)
		}
	}
}

// A call that was made again after a failure has two steps. A replay gets the one that the
// interrupted attempt used, regardless of what a user has done with the other.
func TestReplayIgnoresRerunOfReplacedStep(t *testing.T) {
	t.Parallel()
	outcomes := map[string]func(r *rig, id string){
		"running":   func(*rig, string) {},
		"succeeded": func(r *rig, id string) { r.ok(reportValue("S1", id, "1")) },
		"failed":    func(r *rig, id string) { r.failAll(id) },
		"cancelled": func(r *rig, id string) { r.ok(r.cancel(id)) },
	}
	for usedOutcome, endUsed := range outcomes {
		for rerunOutcome, endRerun := range outcomes {
			for _, usesOlder := range []bool{false, true} {
				t.Run(fmt.Sprintf("used %s, other %s, uses older %v", usedOutcome, rerunOutcome, usesOlder), func(t *testing.T) {
					r := newRig(t)
					rerun := func(id string) string {
						r.now++
						e := r.execution(id)
						return r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
					}
					root := r.startDurableRun()
					other := r.durableCall(root, 1, "1", 0)
					r.failAll(other)
					root = r.rerunAfterFailure(root)
					used := r.durableCall(root, 1, "1", 0)
					if usesOlder {
						r.failAll(used)
						used, other = rerun(other), used
						root = r.rerunAfterFailure(root)
						if got := r.durableCall(root, 1, "1", 0); got != used {
							t.Fatalf("the rerun of the workflow got %s, want %s", got, used)
						}
					}
					endUsed(r, used)
					endRerun(r, rerun(other))
					for range 2 {
						r.now++
						r.ok(processDied("S1", root))
						root = next(root, 1)
						r.drain()
						if got := r.durableCall(root, 1, "1", 0); got != used {
							t.Fatalf("%s got %s, want %s", root, got, used)
						}
					}
				})
			}
		}
	}
}

// The cost of a replayed call is at most linear in the number of executions with its memo key.
// Allocations stand in for time, so the test must not run in parallel with others.
func TestReplayCostWithManyStepsForOneCall(t *testing.T) {
	rerun := func(r *rig, id string) string {
		r.now++
		e := r.execution(id)
		return r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
	}
	for _, c := range []struct {
		name      string
		afterCall func(r *rig, replaced []string)
	}{
		{"no reruns", func(*rig, []string) {}},
		{"every replaced step fails again", func(r *rig, replaced []string) {
			for _, id := range replaced {
				r.failAll(rerun(r, id))
			}
		}},
		{"every replaced step succeeds", func(r *rig, replaced []string) {
			for _, id := range replaced {
				r.ok(reportValue("S1", rerun(r, id), "1"))
			}
		}},
		{"one replaced step is rerun many times", func(r *rig, replaced []string) {
			for range replaced {
				r.failAll(rerun(r, replaced[0]))
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			allocations := func(steps int) float64 {
				r := newRig(t)
				root := r.startDurableRun()
				var replaced []string
				for i := range steps {
					replaced = append(replaced, r.durableCall(root, 1, "1", 0))
					r.failAll(replaced[i])
					root = r.rerunAfterFailure(root)
				}
				used := r.durableCall(root, 1, "1", 0)
				r.ok(reportValue("S1", used, "1"))
				c.afterCall(r, replaced)
				r.ok(processDied("S1", root))
				r.drain()
				q := call("S1", next(root, 1), 1)
				q.Arguments = []state.Value{{Data: []byte("1")}}
				return testing.AllocsPerRun(1, func() {
					out := Step(r.store.Scratch(), Input{Now: r.now, Random: r.ids, Soft: r.soft, Requests: []Request{q}})
					if got := out.Replies[0].Response.ExecutionID; got != used {
						t.Fatalf("the replay got %q, want %s", got, used)
					}
				})
			}
			if few, many := allocations(25), allocations(100); many > 5*few {
				t.Errorf("the call allocates %v times after 25 steps, and %v times after 100", few, many)
			}
		})
	}
}
