package calls_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestDurableReusesItsSteps(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	first := r.DurableCall(root, 1, "1", 0)
	second := r.DurableCall(root, 2, "1", 1)
	if first == second {
		t.Fatal("two equal calls share one step")
	}
	other := r.DurableCall(root, 3, "2", 0)
	r.OK(rig.ReportValue("S1", first, `"a"`))
	r.OK(rig.ReportValue("S1", second, `"b"`))
	r.OK(rig.Failed("S1", other, state.ResultError))
	r.Now += 10
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	if got := r.Execution(root).Result; got.Type != state.ResultAbandoned || got.Retry != 2 {
		t.Fatalf("the lost attempt has result %+v", got)
	}
	root = rig.Next(root, 1)
	r.Drain()
	if e := r.Execution(root); e.Failures != 0 || e.Session != "S1" {
		t.Fatalf("the next attempt is %+v", e)
	}
	// In a different order, and with different numbers.
	if got := r.DurableCall(root, 1, "2", 0); got != other {
		t.Error("a failed step was called again")
	}
	if got := r.DurableCall(root, 2, "1", 0); got != first {
		t.Errorf("the first of two equal calls is %s, want %s", got, first)
	}
	if got := r.DurableCall(root, 3, "1", 1); got != second {
		t.Errorf("the second of two equal calls is %s, want %s", got, second)
	}
	if got := r.DurableCall(root, 4, "1", 2); got == first || got == second {
		t.Error("the third equal call reused an earlier step")
	}
	// Calls made by the workflow's steps are not matched with the workflow's own calls.
	step := r.DurableCall(root, 5, "3", 0)
	if got := r.DurableCall(step, 1, "1", 0); got == first {
		t.Error("a step's call was matched with the workflow's call")
	}
	// A call with explicit memo options.
	c := rig.Call("S1", root, 6)
	c.Arguments, c.Memo = []state.Value{{Data: []byte("1")}}, &calls.Memo{Off: true}
	if got := r.OK(c).ExecutionID; got == first || got == second {
		t.Error("memo=False was ignored")
	}
}

func TestResumableOutcomes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		report  *executions.ReportResult
		durable bool
		resumed bool
	}{
		"node lost": {rig.Failed("", "", state.ResultAbandoned), true, true}, "process died": {rig.ProcessDied("", ""), true, true},
		"error": {rig.Failed("", "", state.ResultError), true, false}, "timeout": {rig.Failed("", "", state.ResultTimeout), true, false},
		"cancelled": {rig.Failed("", "", state.ResultCancelled), true, false}, "value": {rig.ReportValue("", "", "1"), true, false},
		"not durable": {rig.Failed("", "", state.ResultAbandoned), false, false},
	} {
		r := rig.New(t)
		root := r.StartDurableRun(func(q *core.SubmitRun) { q.Durable = c.durable })
		c.report.Session, c.report.Execution = "S1", root
		c.report.Result.Retry = 9 // an agent must not set this
		r.OK(c.report)
		if e := r.Execution(root); (e.Result.Retry == 2) != c.resumed || !c.resumed && e.Result.Retry != 0 {
			t.Errorf("%s: got Result.Retry = %d", name, e.Result.Retry)
		}
	}
}

func TestLossesWithoutProgressFailRun(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	number := 0
	lose := func(progress bool) {
		t.Helper()
		r.Now += 10
		if progress {
			number++
			r.OK(rig.ReportValue("S1", r.DurableCall(root, 1, `"n"`, number), "1"))
		}
		r.OK(rig.Failed("S1", root, state.ResultAbandoned))
		r.Drain()
	}
	for range 5 { // any number of times, with a completed step in between
		lose(false)
		root = rig.Next(root, 1)
		lose(false)
		root = rig.Next(root, 1)
		lose(true)
		root = rig.Next(root, 1)
	}
	lose(false)
	root = rig.Next(root, 1)
	lose(false)
	root = rig.Next(root, 1)
	r.OK(rig.ProcessDied("S1", root))
	e := r.Execution(root)
	if e.Result.Type != state.ResultError || e.Result.Retry != 0 || !strings.Contains(e.Result.Error.Message, "lost 3 times in a row without completing another step; last reason: EOF") {
		t.Errorf("after the third loss without progress: %+v %+v", e.Result, e.Result.Error)
	}
}

// A step of an earlier attempt that finishes during a later attempt also counts as progress.
func TestProgressFromEarlierAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	step := r.DurableCall(root, 1, "1", 0)
	for range 2 {
		r.Now += 10
		r.OK(rig.Failed("S1", root, state.ResultAbandoned))
		root = rig.Next(root, 1)
		r.Drain()
		if got := r.DurableCall(root, 1, "1", 0); got != step {
			t.Fatalf("the call is %s, want %s", got, step)
		}
	}
	r.Now += 10
	r.OK(rig.ReportValue("S1", step, "1"))
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	if e := r.Execution(root); e.Result.Type != state.ResultAbandoned || e.Result.Retry != 4 {
		t.Errorf("the third loss failed the run: %+v", e.Result)
	}
}

// Losses are not failures: each retry has its own count of losses, and resumed attempts do not use
// up retries.
func TestDurableWithRetries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun(func(q *core.SubmitRun) { q.Retries = rig.LimitedRetries(1) })
	for attempt := 1; attempt <= 2*core.MaxLosses; attempt++ {
		r.OK(rig.Failed("S1", root, state.ResultAbandoned))
		r.Drain()
		e := r.Execution(root)
		switch {
		case attempt == 2*core.MaxLosses:
			if e.Result.Type != state.ResultError || e.Result.Retry != 0 {
				t.Errorf("the last attempt is %+v", e.Result)
			}
		case e.Result.Retry != attempt+1 || (e.Result.Type == state.ResultError) != (attempt == core.MaxLosses):
			t.Errorf("attempt %d ended as %+v", attempt, e.Result)
		}
		root = rig.Next(root, 1)
	}
}

// A called workflow is durable according to its own option, which applies to its own run and not to
// its caller's.
func TestDurableCall(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	c := rig.Call("S1", root, 1)
	c.Type, c.Target, c.Durable = state.TypeWorkflow, "flow", true
	child := r.Execution(r.OK(c).ExecutionID).Result.Link
	r.OK(rig.Failed("S1", child, state.ResultAbandoned))
	if e := r.Execution(child); e.Result.Retry != 2 {
		t.Errorf("the called workflow was not resumed: %+v", e.Result)
	}
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	if e := r.Execution(root); e.Result.Retry != 0 {
		t.Errorf("the non-durable caller was resumed: %+v", e.Result)
	}
}

// Each recurrence starts from scratch and does not reuse the calls of the previous one.
func TestDurableRecurrence(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun(func(q *core.SubmitRun) { q.Recurrent = true })
	step := r.DurableCall(root, 1, "1", 0)
	r.OK(rig.ReportValue("S1", step, "1"))
	r.OK(rig.ReportValue("S1", root, "null"))
	root = rig.Next(root, 1)
	r.Drain()
	secondStep := r.DurableCall(root, 1, "1", 0)
	if secondStep == step {
		t.Fatal("the second recurrence reused the first recurrence's step")
	}
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	root = rig.Next(root, 1)
	r.Drain()
	if got := r.DurableCall(root, 1, "1", 0); got != secondStep {
		t.Errorf("after a loss the call is %s, want %s", got, secondStep)
	}
}

// A handle that is passed as an argument stays the same even if its step was retried in the
// meantime, so the call that receives it is still matched.
func TestDurableHandles(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	c := rig.Call("S1", root, 1)
	c.Retries = rig.LimitedRetries(1)
	step := r.OK(c).ExecutionID
	callWithHandle := func(number int64, id string) string {
		c := rig.Call("S1", root, number)
		c.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: id}}}}
		return r.OK(c).ExecutionID
	}
	consumer := callWithHandle(2, step)
	r.OK(rig.Failed("S1", step, state.ResultError))
	r.OK(rig.ReportValue("S1", rig.Next(step, 1), "1"))
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	root = rig.Next(root, 1)
	r.Drain()
	replayed := r.OK(rig.Call("S1", root, 1)).ExecutionID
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
	r := rig.New(t)
	root := r.StartDurableRun()
	first, second := r.DurableCall(root, 1, "1", 0), r.DurableCall(root, 2, "2", 0)
	r.OK(rig.ReportValue("S1", first, "1"))
	r.OK(rig.Failed("S1", second, state.ResultError))
	r.OK(rig.Failed("S1", root, state.ResultError))
	e := r.Execution(root)
	root = r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
	r.Drain()
	if got := r.DurableCall(root, 1, "1", 0); got != first {
		t.Errorf("the completed step is %s, want %s", got, first)
	}
	if got := r.DurableCall(root, 2, "2", 0); got == second {
		t.Error("the failed step was not called again")
	}
}

// A durable execution reuses its unfinished step, no matter how often it has been suspended.
func TestDurableReusesOpenStepAfterManySuspensions(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	step := r.DurableCall(root, 1, "1", 0)
	for range query.MaxSearch + 1 {
		r.Now++
		r.OK(rig.Suspend("S1", root))
		root = rig.Next(root, 1)
	}
	if got := r.DurableCall(root, 1, "1", 0); got != step {
		t.Errorf("the call is %s, want %s", got, step)
	}
}

// A durable run that has started resumes where it stopped, even if an equal call is made in the
// meantime. Before it starts, it may be deferred.
func TestDurableIsNotDeferredOnceStarted(t *testing.T) {
	t.Parallel()
	withDefer := func(q *core.SubmitRun) { q.Defer = &query.Params{All: true} }
	lose := func(r *rig.Rig, root string) { r.OK(rig.Failed("S1", root, state.ResultAbandoned)) }
	for name, c := range map[string]struct {
		endAttempt func(r *rig.Rig, root string)
		want       string
	}{
		"lost":      {lose, "none"},
		"suspended": {func(r *rig.Rig, root string) { r.OK(&executions.Suspend{Session: "S1", Execution: root, Delay: 50}) }, "none"},
		"rerun": {func(r *rig.Rig, root string) {
			e := r.Execution(root)
			r.OK(rig.ReportValue("S1", root, "1"))
			r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()})
		}, "deferred"},
	} {
		r := rig.New(t)
		root := r.StartDurableRun(withDefer)
		soft := r.Soft
		r.Soft = query.Soft{} // nothing is placed from here on
		c.endAttempt(r, root)
		q := rig.SubmitRun(r.Execution(root).Workspace, r.Now)
		withDefer(q)
		q.Delay = 100
		r.OK(q)
		if got := r.Result(rig.Next(root, 1)); got != c.want {
			t.Errorf("%s: after a newer call the next attempt is %s, want %s", name, got, c.want)
		}
		r.Soft = soft
	}
}

// TestLostTaskOfDurableRunIsRetried loses the node that runs a task of a durable run, while the
// run's own node stays up.
func TestLostTaskOfDurableRunIsRetried(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	task := r.DurableCall(root, 1, "1", 0)
	for n := 1; n <= 3; n++ {
		if got := r.Execution(task); got.Session != "S1" || got.Failures != 0 {
			t.Fatalf("attempt %d is %+v", n, got)
		}
		r.OK(rig.Failed("S1", task, state.ResultAbandoned))
		if n < 3 {
			task = rig.Next(task, 1)
			r.Drain()
		}
	}
	if e := r.Execution(task); e.Result.Type != state.ResultError || !strings.HasPrefix(e.Result.Error.Message, "lost 3 times in a row") {
		t.Errorf("the result after the third loss is %+v", e.Result)
	}
}

// TestAtMostOnceTaskIsNotRetried loses a task that may run only once. The task is not run again by
// the durable run, by its own retries, or by the workflow after the workflow is also lost.
func TestAtMostOnceTaskIsNotRetried(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	pay := func(parent string) string {
		t.Helper()
		c := rig.Call("S1", parent, 1)
		c.Once, c.Retries = true, &state.Retries{}
		return r.OK(c).ExecutionID
	}
	task := pay(root)
	r.OK(rig.Failed("S1", task, state.ResultAbandoned))
	if e := r.Execution(task); e.Result.Type != state.ResultAbandoned || e.Result.Retry != 0 {
		t.Errorf("the lost attempt has result %+v", e.Result)
	}
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	r.Drain()
	if got := pay(rig.Next(root, 1)); got != task {
		t.Errorf("the workflow called the task again: %s", got)
	}
}

// A base workspace keeps running its own attempts, which a replay in a derived workspace ignores.
func TestReplayIgnoresStepsOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	for _, baseFails := range []bool{false, true} {
		r := rig.New(t)
		base := r.StartDurableRun()
		derived := r.NewWorkspace("p", "derived", r.Execution(base).Workspace)
		r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 8})
		r.MarkReady("S2", derived)
		step := r.Execution(base).ID().StepID()
		root := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: derived, Step: step.String()}).ExecutionID
		derivedCall := r.OK(rig.Call("S2", root, 1)).ExecutionID
		r.OK(rig.ReportValue("S2", derivedCall, "1"))
		base = r.RerunAfterFailure(base)
		if other := r.OK(rig.Call("S1", base, 1)).ExecutionID; baseFails {
			r.FailAll(other)
		}
		r.OK(rig.ProcessDied("S2", root))
		r.Drain()
		root = r.Store.View().LatestAttempt(step).ID().String()
		if got := r.OK(rig.Call("S2", root, 1)).ExecutionID; got != derivedCall {
			t.Errorf("baseFails %v: the replay got %s, want %s", baseFails, got, derivedCall)
		}
	}
}

// A call that was made again after a failure has two steps. A replay gets the one that the
// interrupted attempt used, regardless of what a user has done with the other.
func TestReplayIgnoresRerunOfReplacedStep(t *testing.T) {
	t.Parallel()
	outcomes := map[string]func(r *rig.Rig, id string){
		"running":   func(*rig.Rig, string) {},
		"succeeded": func(r *rig.Rig, id string) { r.OK(rig.ReportValue("S1", id, "1")) },
		"failed":    func(r *rig.Rig, id string) { r.FailAll(id) },
		"cancelled": func(r *rig.Rig, id string) { r.OK(r.Cancel(id)) },
	}
	for usedOutcome, endUsed := range outcomes {
		for rerunOutcome, endRerun := range outcomes {
			for _, usesOlder := range []bool{false, true} {
				t.Run(fmt.Sprintf("used %s, other %s, uses older %v", usedOutcome, rerunOutcome, usesOlder), func(t *testing.T) {
					r := rig.New(t)
					rerun := func(id string) string {
						r.Now++
						e := r.Execution(id)
						return r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
					}
					root := r.StartDurableRun()
					other := r.DurableCall(root, 1, "1", 0)
					r.FailAll(other)
					root = r.RerunAfterFailure(root)
					used := r.DurableCall(root, 1, "1", 0)
					if usesOlder {
						r.FailAll(used)
						used, other = rerun(other), used
						root = r.RerunAfterFailure(root)
						if got := r.DurableCall(root, 1, "1", 0); got != used {
							t.Fatalf("the rerun of the workflow got %s, want %s", got, used)
						}
					}
					endUsed(r, used)
					endRerun(r, rerun(other))
					for range 2 {
						r.Now++
						r.OK(rig.ProcessDied("S1", root))
						root = rig.Next(root, 1)
						r.Drain()
						if got := r.DurableCall(root, 1, "1", 0); got != used {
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
	rerun := func(r *rig.Rig, id string) string {
		r.Now++
		e := r.Execution(id)
		return r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
	}
	for _, c := range []struct {
		name      string
		afterCall func(r *rig.Rig, replaced []string)
	}{
		{"no reruns", func(*rig.Rig, []string) {}},
		{"every replaced step fails again", func(r *rig.Rig, replaced []string) {
			for _, id := range replaced {
				r.FailAll(rerun(r, id))
			}
		}},
		{"every replaced step succeeds", func(r *rig.Rig, replaced []string) {
			for _, id := range replaced {
				r.OK(rig.ReportValue("S1", rerun(r, id), "1"))
			}
		}},
		{"one replaced step is rerun many times", func(r *rig.Rig, replaced []string) {
			for range replaced {
				r.FailAll(rerun(r, replaced[0]))
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			allocations := func(steps int) float64 {
				r := rig.New(t)
				root := r.StartDurableRun()
				var replaced []string
				for i := range steps {
					replaced = append(replaced, r.DurableCall(root, 1, "1", 0))
					r.FailAll(replaced[i])
					root = r.RerunAfterFailure(root)
				}
				used := r.DurableCall(root, 1, "1", 0)
				r.OK(rig.ReportValue("S1", used, "1"))
				c.afterCall(r, replaced)
				r.OK(rig.ProcessDied("S1", root))
				r.Drain()
				q := rig.Call("S1", rig.Next(root, 1), 1)
				q.Arguments = []state.Value{{Data: []byte("1")}}
				return testing.AllocsPerRun(1, func() {
					out := scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: r.IDs, Soft: r.Soft, Requests: []core.Request{q}})
					if got := out.Replies[0].Response.IDs().ExecutionID; got != used {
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
