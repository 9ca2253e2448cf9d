package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func suspend(session, execution string, handles ...string) *Suspend {
	s := &Suspend{Session: session, Execution: execution}
	for _, h := range handles {
		s.Handles = append(s.Handles, state.Reference{Kind: state.KindExecution, ID: h})
	}
	return s
}

func TestSuspensionIsFollowedByAnotherAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(suspend("S1", root))
	e, successor := r.execution(root), r.execution(next(root, 1))
	if e.Result.Type != state.ResultSuspended || e.Result.Retry != 2 || e.CompletedAt != r.now || !slices.Contains(r.events(), "abort S1 "+root) {
		t.Errorf("result is %+v, events are %v", e.Result, r.events())
	}
	if successor.Session != "S1" || successor.Tier != state.TierRoot || successor.Wait != state.WaitNone {
		t.Errorf("the next attempt is %+v", successor)
	}
	if got := r.outcome(root); got != "none" || r.result(child) != "none" {
		t.Errorf("waiters see outcome %s; the child's result is %s", got, r.result(child))
	}
	r.ok(suspend("S1", root)) // a duplicate request
	r.ok(reportValue("S1", root, "1"))
	r.refused(CodeFenced, call("S1", root, 2))
	if e := r.execution(root); e.Result.Retry != 2 || e.Result.Type != state.ResultSuspended {
		t.Errorf("the result of the suspended attempt changed to %+v", e.Result)
	}
	r.ok(reportValue("S1", next(root, 1), "2"))
	if got := r.outcome(root); got != "value" {
		t.Errorf("the outcome is %s", got)
	}
}

// An execution that calls a task again after each suspension never gets the task's result.
func TestSuspensionLoopWithoutProgressIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change        func(attempt int, call *SubmitStep)
		finishesFirst bool // the call finishes before the suspension
		refused       bool
	}{
		"repeated identical calls": {func(int, *SubmitStep) {}, false, true},
		"memoized":                 {func(_ int, call *SubmitStep) { call.Memo = &Memo{Params: Params{All: true}} }, false, false},
		"different arguments": {func(attempt int, call *SubmitStep) {
			call.Arguments = []state.Value{{Data: []byte(strconv.Itoa(attempt))}}
		}, false, false},
		"calls that finish before the suspension": {func(int, *SubmitStep) {}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			execution := r.startRoot()
			for attempt := range maxRepeatedCalls {
				request := call("S1", execution, 1)
				c.change(attempt, request)
				child := r.ok(request).ExecutionID
				if c.finishesFirst {
					r.ok(reportValue("S1", child, "1"))
				}
				r.now += 10
				r.ok(suspend("S1", execution, child))
				r.now += 10
				if !c.finishesFirst && r.execution(child).Result == nil {
					r.ok(reportValue("S1", child, "1"))
				}
				execution = next(execution, 1)
			}
			request := call("S1", execution, 1)
			c.change(maxRepeatedCalls, request)
			last := suspend("S1", execution, r.ok(request).ExecutionID)
			if c.refused {
				r.refused(CodeBadRequest, last)
			} else {
				r.ok(last)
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
		"a timestamp":             {0, start + 70, 70},
		"a timestamp in the past": {0, start - 70, 0},
		"the delay is later":      {50, start + 40, 50},
		"a negative delay":        {-50, 0, 0},
		"the timestamp is later":  {50, start + 60, 60},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			r.ok(&Suspend{Session: "S1", Execution: root, Delay: c.delay, ExecuteAfter: c.executeAfter})
			if c.due > 0 {
				r.now += c.due - 1
				if r.step(); r.execution(next(root, 1)).Session != "" {
					t.Error("resumed too early")
				}
				r.now++
				r.step()
			}
			if e := r.execution(next(root, 1)); e.Session == "" || c.due > 0 && e.ExecuteAfter != start+c.due {
				t.Errorf("did not resume: %+v", e)
			}
		})
	}
	r := newRig(t)
	root := r.startRoot()
	r.refused(CodeBadRequest, &Suspend{Session: "S1", Execution: root, Delay: maxBackoff + 1})
	r.refused(CodeFenced, suspend("S2", root))
	r.refused(CodeBadRequest, suspend("S1", "nonsense"))
}

func TestSuspensionsCountAsNeitherFailureNorSuccess(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id := r.callWithRetries(root, 1, limitedRetries(2))
	for round, want := range []int{1, 2} {
		for range 3 {
			r.ok(suspend("S1", id))
			id = next(id, 1)
			if e := r.execution(id); e.Failures != round {
				t.Fatalf("%s has %d prior failures, want %d", id, e.Failures, round)
			}
		}
		r.ok(failed("S1", id, state.ResultError))
		if id = next(id, 1); r.execution(id).Failures != want {
			t.Fatalf("%s has %d prior failures, want %d", id, r.execution(id).Failures, want)
		}
	}
	r.ok(suspend("S1", id))
	r.ok(failed("S1", next(id, 1), state.ResultError))
	if got := r.outcome(id); got != "error" {
		t.Errorf("the third failure was retried: %s", got)
	}
}

func TestSuccessorWaitsForOldProcessToExit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.soft.Holds = func(_, execution string) bool { return execution == root }
	r.ok(suspend("S1", root))
	if e := r.execution(next(root, 1)); e.Session != "" {
		t.Error("two processes are running for one step")
	}
	r.soft.Holds = nil
	if r.step(); r.execution(next(root, 1)).Session == "" {
		t.Error("the next attempt did not start")
	}
}

func TestCancellationFollowsSuspensions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(suspend("S1", root, child))
	r.ok(&Cancel{Workspace: r.execution(root).Workspace, Execution: root})
	r.drain()
	for _, id := range []string{next(root, 1), child} {
		if got := r.result(id); got != "cancelled" {
			t.Errorf("result of %s is %s, want cancelled", id, got)
		}
	}
	if n := len(remainingWaits(r)); n != 0 {
		t.Errorf("%d waits are left", n)
	}
}

func TestCancelledExecutionDoesNotSuspend(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	replies := r.step(&Cancel{Workspace: r.execution(root).Workspace, Execution: root}, suspend("S1", child))
	if replies[1].Err != nil || r.result(child) != "cancelled" || len(slices.Collect(r.store.View().Attempts(r.execution(child).ID().StepID()))) != 1 {
		t.Errorf("got error %v, result %s", replies[1].Err, r.result(child))
	}
}

func TestSuspendedExecutionWaitsForAnyHandle(t *testing.T) {
	t.Parallel()
	for name, finish := range map[string]func(r *rig, id string){
		"a value":         func(r *rig, id string) { r.ok(reportValue("S1", id, "1")) },
		"an error":        func(r *rig, id string) { r.ok(failed("S1", id, state.ResultError)) },
		"a cancellation":  func(r *rig, id string) { r.ok(&Cancel{Workspace: r.execution(id).Workspace, Execution: id}) },
		"an abandonment":  func(r *rig, id string) { r.ok(failed("S1", id, state.ResultAbandoned)) },
		"a timeout":       func(r *rig, id string) { r.ok(failed("S1", id, state.ResultTimeout)) },
		"another attempt": func(r *rig, id string) { r.ok(suspend("S1", id)); r.ok(reportValue("S1", next(id, 1), "1")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			childA, childB := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID
			r.ok(suspend("S1", root, childA, childB))
			successor := next(root, 1)
			if e := r.execution(successor); e.Wait != state.WaitAny || e.Session != "" || e.Queued() {
				t.Fatalf("not waiting: %+v", e)
			}
			if got := WaitsFor(r.store.View(), r.execution(successor)); len(got) != 2 {
				t.Errorf("waiting for %v", got)
			}
			for _, id := range []string{childA, childB} {
				if !r.store.View().HasDependency(root, id) {
					t.Errorf("the dependency on %s is not recorded", id)
				}
			}
			finish(r, childB)
			r.drain()
			if e := r.execution(successor); e.Wait != state.WaitNone || e.Session != "S1" {
				t.Errorf("still waiting: %+v", e)
			}
			r.ok(reportValue("S1", childA, "1"))
			r.drain()
			if remaining := remainingWaits(r); len(remaining) != 0 {
				t.Errorf("waits remain: %v", remaining)
			}
		})
	}
}

func TestSuspensionOnFinishedHandleResumesImmediately(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	childA, childB := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID
	r.ok(reportValue("S1", childA, "1"))
	r.ok(suspend("S1", root, childB, childA))
	if e := r.execution(next(root, 1)); e.Wait != state.WaitNone || e.Session == "" || len(remainingWaits(r)) != 0 {
		t.Errorf("unexpectedly waiting: %+v", e)
	}
}

func TestSuspendedExecutionWaitsForAnswer(t *testing.T) {
	t.Parallel()
	for name, closeInput := range map[string]func(id string) Request{
		"an answer": func(id string) Request {
			return &RespondInput{RequestID: ulidAt(start), Input: id, Value: state.Value{Data: []byte("1")}}
		},
		"a dismissal": func(id string) Request { return &DismissInput{RequestID: ulidAt(start), Input: id} },
		"a cancellation": func(id string) Request {
			return &CancelHandles{Session: "S1", Execution: "", Handles: []string{id}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			child := r.ok(call("S1", root, 1)).ExecutionID
			input := r.ok(&SubmitInput{Session: "S1", Execution: root, Number: 2, Template: "?"}).InputID
			s := suspend("S1", root, child)
			s.Handles = append(s.Handles, state.Reference{Kind: state.KindInput, ID: input})
			r.ok(s)
			successor, id := next(root, 1), must(state.ParseInputID(input))
			if e := r.execution(successor); e.Wait != state.WaitAny || e.Session != "" || !IsAwaited(r.store.View(), id) {
				t.Fatalf("not waiting: %+v", e)
			}
			request := closeInput(input)
			if c, ok := request.(*CancelHandles); ok {
				c.Execution = child
			}
			r.ok(request)
			r.drain()
			if e := r.execution(successor); e.Session != "S1" {
				t.Errorf("still waiting: %+v", e)
			}
			s.Execution = successor
			r.ok(s)
			if e := r.execution(next(successor, 1)); e.Session != "S1" {
				t.Errorf("waiting for an input that is already closed: %+v", e)
			}
		})
	}
}

func must[T any](v T, _ bool) T { return v }

func TestSuspensionRefusesInvalidHandles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.refused(CodeNotFound, suspend("S1", root, "Rnone:1:1"))
	r.refused(CodeNotFound, &Suspend{Session: "S1", Execution: root, Handles: []state.Reference{{Kind: state.KindInput, ID: "R/i1"}}})
	r.refused(CodeBadRequest, &Suspend{Session: "S1", Execution: root, Handles: []state.Reference{{Kind: "asset", ID: "A"}}})
	handles := make([]string, maxHandles+1)
	for i := range handles {
		handles[i] = root
	}
	r.refused(CodeBadRequest, suspend("S1", root, handles...))
}

// One result may wake more executions than fit in a log entry; they resume over several sweeps.
func TestResultWakesAnyNumberOfWaiters(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	s := r.soft.Sessions["S1"]
	awaited := r.ok(call("S1", root, 1)).ExecutionID
	const waiters = 1200
	for i := range waiters {
		c := call("S1", root, int64(2+i))
		c.Arguments = []state.Value{{Data: []byte("1"), References: []state.Reference{{Kind: state.KindExecution, ID: awaited}}}}
		c.WaitFor = []int{0}
		r.ok(c)
	}
	s.Running = 8 // nothing is placed meanwhile
	r.soft.Sessions["S1"] = s
	r.ok(reportValue("S1", awaited, "1"))
	if r.entrySize > state.MaxEntry/2 || !r.last.More {
		t.Errorf("entry is %d bytes, More is %v", r.entrySize, r.last.More)
	}
	r.drain()
	for i := range waiters {
		if e := r.execution(fmt.Sprintf("%s:%d:1", r.execution(root).Run, i+3)); !e.Queued() {
			t.Fatalf("%s is still waiting", e.ID())
		}
	}
}

// remainingWaits returns the remaining wait rows.
func remainingWaits(r *rig) (waits []string) {
	v := r.store.View()
	for run := range v.RunsByWorkspace(r.workspace(), 0, "") {
		for e := range v.RunExecutions(run.ID, 0) {
			for w := range v.Waits(e.ID()) {
				waits = append(waits, w.Execution+" on "+w.On)
			}
		}
	}
	return waits
}

// A timeout also cancels the calls that an execution made before it was suspended, or before it was
// lost and resumed. Calls made by a failed attempt are not affected.
func TestTimeoutCancelsCallsMadeBeforeSuspension(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end       func(root string) Request
		cancelled bool
	}{
		"suspended":    {func(root string) Request { return suspend("S1", root) }, true},
		"lost":         {func(root string) Request { return failed("S1", root, state.ResultAbandoned) }, true},
		"process died": {func(root string) Request { return processDied("S1", root) }, true},
		"failed":       {func(root string) Request { return failed("S1", root, state.ResultError) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startDurableRun(func(q *SubmitRun) { q.Retries = limitedRetries(2) })
			child := r.ok(call("S1", root, 1)).ExecutionID
			for range 2 {
				r.ok(c.end(root))
				r.drain()
				root = next(root, 1)
			}
			last := r.durableCall(root, 1, "9", 0)
			r.ok(failed("S1", root, state.ResultTimeout))
			r.drain()
			if got := r.result(last); got != "cancelled" {
				t.Errorf("the attempt's own call ended as %s", got)
			}
			if got := r.result(child); (got == "cancelled") != c.cancelled {
				t.Errorf("the earlier attempt's call ended as %s", got)
			}
		})
	}
}
