package executions_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func TestSuspensionIsFollowedByAnotherAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.Suspend("S1", root))
	e, successor := r.Execution(root), r.Execution(rig.Next(root, 1))
	if e.Result.Type != state.ResultSuspended || e.Result.Retry != 2 || e.CompletedAt != r.Now || !slices.Contains(r.Events(), "abort S1 "+root) {
		t.Errorf("result is %+v, events are %v", e.Result, r.Events())
	}
	if successor.Session != "S1" || successor.Tier != state.TierRoot || successor.Wait != state.WaitNone {
		t.Errorf("the next attempt is %+v", successor)
	}
	if got := r.Outcome(root); got != "none" || r.Result(child) != "none" {
		t.Errorf("waiters see outcome %s; the child's result is %s", got, r.Result(child))
	}
	r.OK(rig.Suspend("S1", root)) // a duplicate request
	r.OK(rig.ReportValue("S1", root, "1"))
	r.Refused(core.CodeFenced, rig.Call("S1", root, 2))
	if e := r.Execution(root); e.Result.Retry != 2 || e.Result.Type != state.ResultSuspended {
		t.Errorf("the result of the suspended attempt changed to %+v", e.Result)
	}
	r.OK(rig.ReportValue("S1", rig.Next(root, 1), "2"))
	if got := r.Outcome(root); got != "value" {
		t.Errorf("the outcome is %s", got)
	}
}

// An execution that calls a task again after each suspension never gets the task's result.
func TestSuspensionLoopWithoutProgressIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change        func(attempt int, call *calls.SubmitStep)
		finishesFirst bool // the call finishes before the suspension
		refused       bool
	}{
		"repeated identical calls": {func(int, *calls.SubmitStep) {}, false, true},
		"memoized":                 {func(_ int, call *calls.SubmitStep) { call.Memo = &calls.Memo{Params: query.Params{All: true}} }, false, false},
		"different arguments": {func(attempt int, call *calls.SubmitStep) {
			call.Arguments = []state.Value{{Data: []byte(strconv.Itoa(attempt))}}
		}, false, false},
		"calls that finish before the suspension": {func(int, *calls.SubmitStep) {}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			execution := r.StartRoot()
			for attempt := range executions.MaxRepeatedCalls {
				request := rig.Call("S1", execution, 1)
				c.change(attempt, request)
				child := r.OK(request).ExecutionID
				if c.finishesFirst {
					r.OK(rig.ReportValue("S1", child, "1"))
				}
				r.Now += 10
				r.OK(rig.Suspend("S1", execution, child))
				r.Now += 10
				if !c.finishesFirst && r.Execution(child).Result == nil {
					r.OK(rig.ReportValue("S1", child, "1"))
				}
				execution = rig.Next(execution, 1)
			}
			request := rig.Call("S1", execution, 1)
			c.change(executions.MaxRepeatedCalls, request)
			last := rig.Suspend("S1", execution, r.OK(request).ExecutionID)
			if c.refused {
				r.Refused(core.CodeBadRequest, last)
			} else {
				r.OK(last)
			}
		})
	}
}

func TestSuspendedExecutionResumeTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		delay, executeAfter, due int64
	}{
		"immediately":             {0, 0, 0},
		"a delay":                 {50, 0, 50},
		"a timestamp":             {0, rig.Start + 70, 70},
		"a timestamp in the past": {0, rig.Start - 70, 0},
		"the delay is later":      {50, rig.Start + 40, 50},
		"a negative delay":        {-50, 0, 0},
		"the timestamp is later":  {50, rig.Start + 60, 60},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			r.OK(&executions.Suspend{Session: "S1", Execution: root, Delay: c.delay, ExecuteAfter: c.executeAfter})
			if c.due > 0 {
				r.Now += c.due - 1
				if r.Step(); r.Execution(rig.Next(root, 1)).Session != "" {
					t.Error("resumed too early")
				}
				r.Now++
				r.Step()
			}
			if e := r.Execution(rig.Next(root, 1)); e.Session == "" || c.due > 0 && e.ExecuteAfter != rig.Start+c.due {
				t.Errorf("did not resume: %+v", e)
			}
		})
	}
	r := rig.New(t)
	root := r.StartRoot()
	r.Refused(core.CodeBadRequest, &executions.Suspend{Session: "S1", Execution: root, Delay: core.MaxBackoff + 1})
	r.Refused(core.CodeFenced, rig.Suspend("S2", root))
	r.Refused(core.CodeBadRequest, rig.Suspend("S1", "nonsense"))
}

func TestSuspensionsCountAsNeitherFailureNorSuccess(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	id := r.CallWithRetries(root, 1, rig.LimitedRetries(2))
	for round, want := range []int{1, 2} {
		for range 3 {
			r.OK(rig.Suspend("S1", id))
			id = rig.Next(id, 1)
			if e := r.Execution(id); e.Failures != round {
				t.Fatalf("%s has %d prior failures, want %d", id, e.Failures, round)
			}
		}
		r.OK(rig.Failed("S1", id, state.ResultError))
		if id = rig.Next(id, 1); r.Execution(id).Failures != want {
			t.Fatalf("%s has %d prior failures, want %d", id, r.Execution(id).Failures, want)
		}
	}
	r.OK(rig.Suspend("S1", id))
	r.OK(rig.Failed("S1", rig.Next(id, 1), state.ResultError))
	if got := r.Outcome(id); got != "error" {
		t.Errorf("the third failure was retried: %s", got)
	}
}

func TestSuccessorWaitsForOldProcessToExit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Soft.Holds = func(_, execution string) bool { return execution == root }
	r.OK(rig.Suspend("S1", root))
	if e := r.Execution(rig.Next(root, 1)); e.Session != "" {
		t.Error("two processes are running for one step")
	}
	r.Soft.Holds = nil
	if r.Step(); r.Execution(rig.Next(root, 1)).Session == "" {
		t.Error("the next attempt did not start")
	}
}

func TestCancellationFollowsSuspensions(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.Suspend("S1", root, child))
	r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: root})
	r.Drain()
	for _, id := range []string{rig.Next(root, 1), child} {
		if got := r.Result(id); got != "cancelled" {
			t.Errorf("result of %s is %s, want cancelled", id, got)
		}
	}
	if n := len(r.RemainingWaits()); n != 0 {
		t.Errorf("%d waits are left", n)
	}
}

func TestCancelledExecutionDoesNotSuspend(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	replies := r.Step(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: root}, rig.Suspend("S1", child))
	if replies[1].Err != nil || r.Result(child) != "cancelled" || len(slices.Collect(r.Store.View().Attempts(r.Execution(child).ID().StepID()))) != 1 {
		t.Errorf("got error %v, result %s", replies[1].Err, r.Result(child))
	}
}

func TestSuspendedExecutionWaitsForAnyHandle(t *testing.T) {
	t.Parallel()
	for name, finish := range map[string]func(r *rig.Rig, id string){
		"a value":        func(r *rig.Rig, id string) { r.OK(rig.ReportValue("S1", id, "1")) },
		"an error":       func(r *rig.Rig, id string) { r.OK(rig.Failed("S1", id, state.ResultError)) },
		"a cancellation": func(r *rig.Rig, id string) { r.OK(&runs.Cancel{Workspace: r.Execution(id).Workspace, Execution: id}) },
		"an abandonment": func(r *rig.Rig, id string) { r.OK(rig.Failed("S1", id, state.ResultAbandoned)) },
		"a timeout":      func(r *rig.Rig, id string) { r.OK(rig.Failed("S1", id, state.ResultTimeout)) },
		"another attempt": func(r *rig.Rig, id string) {
			r.OK(rig.Suspend("S1", id))
			r.OK(rig.ReportValue("S1", rig.Next(id, 1), "1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			childA, childB := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
			r.OK(rig.Suspend("S1", root, childA, childB))
			successor := rig.Next(root, 1)
			if e := r.Execution(successor); e.Wait != state.WaitAny || e.Session != "" || e.Queued() {
				t.Fatalf("not waiting: %+v", e)
			}
			if got := query.WaitsFor(r.Store.View(), r.Execution(successor)); len(got) != 2 {
				t.Errorf("waiting for %v", got)
			}
			for _, id := range []string{childA, childB} {
				if !r.Store.View().HasDependency(root, id) {
					t.Errorf("the dependency on %s is not recorded", id)
				}
			}
			finish(r, childB)
			r.Drain()
			if e := r.Execution(successor); e.Wait != state.WaitNone || e.Session != "S1" {
				t.Errorf("still waiting: %+v", e)
			}
			r.OK(rig.ReportValue("S1", childA, "1"))
			r.Drain()
			if remaining := r.RemainingWaits(); len(remaining) != 0 {
				t.Errorf("waits remain: %v", remaining)
			}
		})
	}
}

func TestSuspensionOnFinishedHandleResumesImmediately(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	childA, childB := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.OK(rig.ReportValue("S1", childA, "1"))
	r.OK(rig.Suspend("S1", root, childB, childA))
	if e := r.Execution(
		rig.Next(root, 1),
	); e.Wait != state.WaitNone || e.Session == "" ||
		len(r.RemainingWaits()) != 0 {
		t.Errorf("unexpectedly waiting: %+v", e)
	}
}

func TestSuspendedExecutionWaitsForAnswer(t *testing.T) {
	t.Parallel()
	for name, closeInput := range map[string]func(id string) core.Request{
		"an answer": func(id string) core.Request {
			return &calls.RespondInput{RequestID: rig.ULIDAt(rig.Start), Input: id, Value: state.Value{Data: []byte("1")}}
		},
		"a dismissal": func(id string) core.Request { return &calls.DismissInput{RequestID: rig.ULIDAt(rig.Start), Input: id} },
		"a cancellation": func(id string) core.Request {
			return &runs.CancelHandles{Session: "S1", Execution: "", Handles: []string{id}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			child := r.OK(rig.Call("S1", root, 1)).ExecutionID
			input := r.OK(&calls.SubmitInput{Session: "S1", Execution: root, Number: 2, Template: "?"}).InputID
			s := rig.Suspend("S1", root, child)
			s.Handles = append(s.Handles, state.Reference{Kind: state.KindInput, ID: input})
			r.OK(s)
			successor, id := rig.Next(root, 1), must(state.ParseInputID(input))
			if e := r.Execution(successor); e.Wait != state.WaitAny || e.Session != "" || !calls.IsAwaited(r.Store.View(), id) {
				t.Fatalf("not waiting: %+v", e)
			}
			request := closeInput(input)
			if c, ok := request.(*runs.CancelHandles); ok {
				c.Execution = child
			}
			r.Accepted(request)
			r.Drain()
			if e := r.Execution(successor); e.Session != "S1" {
				t.Errorf("still waiting: %+v", e)
			}
			s.Execution = successor
			r.OK(s)
			if e := r.Execution(rig.Next(successor, 1)); e.Session != "S1" {
				t.Errorf("waiting for an input that is already closed: %+v", e)
			}
		})
	}
}

func must[T any](v T, _ bool) T { return v }

func TestSuspensionRefusesInvalidHandles(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Refused(core.CodeNotFound, rig.Suspend("S1", root, "Rnone:1:1"))
	r.Refused(core.CodeNotFound, &executions.Suspend{Session: "S1", Execution: root, Handles: []state.Reference{{Kind: state.KindInput, ID: "R/i1"}}})
	r.Refused(core.CodeBadRequest, &executions.Suspend{Session: "S1", Execution: root, Handles: []state.Reference{{Kind: "asset", ID: "A"}}})
	handles := make([]string, executions.MaxHandles+1)
	for i := range handles {
		handles[i] = root
	}
	r.Refused(core.CodeBadRequest, rig.Suspend("S1", root, handles...))
}

// One result may wake more executions than fit in a log entry; they resume over several sweeps.
func TestResultWakesAnyNumberOfWaiters(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	s := r.Soft.Sessions["S1"]
	awaited := r.OK(rig.Call("S1", root, 1)).ExecutionID
	const waiters = 1200
	for i := range waiters {
		c := rig.Call("S1", root, int64(2+i))
		c.Arguments = []state.Value{{Data: []byte("1"), References: []state.Reference{{Kind: state.KindExecution, ID: awaited}}}}
		c.WaitFor = []int{0}
		r.OK(c)
	}
	s.Running = 8 // nothing is placed meanwhile
	r.Soft.Sessions["S1"] = s
	r.OK(rig.ReportValue("S1", awaited, "1"))
	if r.EntrySize > state.MaxEntry/2 || !r.Last.More {
		t.Errorf("entry is %d bytes, More is %v", r.EntrySize, r.Last.More)
	}
	r.Drain()
	for i := range waiters {
		if e := r.Execution(fmt.Sprintf("%s:%d:1", r.Execution(root).Run, i+3)); !e.Queued() {
			t.Fatalf("%s is still waiting", e.ID())
		}
	}
}

// A timeout also cancels the calls that an execution made before it was suspended, or before it was
// lost and resumed. Calls made by a failed attempt are not affected.
func TestTimeoutCancelsCallsMadeBeforeSuspension(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end       func(root string) core.Request
		cancelled bool
	}{
		"suspended":    {func(root string) core.Request { return rig.Suspend("S1", root) }, true},
		"lost":         {func(root string) core.Request { return rig.Failed("S1", root, state.ResultAbandoned) }, true},
		"process died": {func(root string) core.Request { return rig.ProcessDied("S1", root) }, true},
		"failed":       {func(root string) core.Request { return rig.Failed("S1", root, state.ResultError) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartDurableRun(func(q *core.SubmitRun) { q.Retries = rig.LimitedRetries(2) })
			child := r.OK(rig.Call("S1", root, 1)).ExecutionID
			for range 2 {
				r.Accepted(c.end(root))
				r.Drain()
				root = rig.Next(root, 1)
			}
			last := r.DurableCall(root, 1, "9", 0)
			r.OK(rig.Failed("S1", root, state.ResultTimeout))
			r.Drain()
			if got := r.Result(last); got != "cancelled" {
				t.Errorf("the attempt's own call ended as %s", got)
			}
			if got := r.Result(child); (got == "cancelled") != c.cancelled {
				t.Errorf("the earlier attempt's call ended as %s", got)
			}
		})
	}
}
