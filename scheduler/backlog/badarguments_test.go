package backlog_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

// price returns a finished call of root on the bundle "bad". Its function changes with rollBack.
func (r *backlogRig) price(root string) string {
	price := r.runningPrice(root)
	r.OK(rig.ReportValue("S1", price, "5000"))
	return price
}

func (r *backlogRig) runningPrice(root string) string {
	r.ServeBundles("S1", r.w, "bad")
	defer r.ServeBundles("S1", r.w)
	class := state.Class{Workspace: r.w, Module: "m", Target: "price", Type: state.TypeTask, Code: rig.ShopCode("bad")}
	r.Soft.Sessions["S1"].Serves[class] = true
	return r.OK(priceCall(root)).ExecutionID
}

func priceCall(root string) *calls.SubmitStep {
	call := rig.Call("S1", root, 1)
	call.Target = "price"
	return call
}

func billCall(root string, i int, amount string) *calls.SubmitStep {
	call := rig.Call("S1", root, int64(i+2))
	call.Arguments = []state.Value{{Data: []byte(strconv.Itoa(i))}, {Data: []byte(amount)}}
	return call
}

// queueBills makes calls with the wrong amount, and returns the last one.
func (r *backlogRig) queueBills(root string, count int) (last string) {
	for i := range count {
		last = r.OK(billCall(root, i, "5000")).ExecutionID
	}
	return last
}

// rollBack makes the first request of a rollback, and lets every task start that may. Only price has changed.
func (r *backlogRig) rollBack() {
	d := r.deploy("good", "{}", 1)
	d.MovesStarted = true
	for _, bundle := range []string{"good", "bad"} {
		functions := state.FunctionDigests{state.FunctionDigest("m", "task", "same")}
		d.Digests = append(d.Digests, state.CodeDigests{Code: rig.ShopCode(bundle), Functions: functions})
	}
	r.Now++
	r.ServeBundles("S1", r.w, "good", "bad")
	r.OK(d)
}

// wantStop checks that an execution has stopped, and returns the ID of the rollback.
func (r *backlogRig) wantStop(id string) string {
	r.Helper()
	e := r.Execution(id)
	if e.Result == nil || !query.StopOf(e.Result).IsAtBadResult() {
		r.Fatalf("%s has not stopped: it has the session %q and the result %+v", id, e.Session, e.Result)
	}
	return query.StopOf(e.Result).Shared
}

func (r *backlogRig) decide(root string, q repair.RetryRun) repair.RetryResponse {
	r.Helper()
	q.Workspace = r.w
	q.Run = state.ExtractRunID(root)
	q.EndedBy = r.Now
	return r.OK(&q)
}

func TestRollbackStopsAllWaitingTasks(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const count = 10_000
	r := newBacklogRig(t, "{}")
	root := r.started(durable)
	r.price(root)
	r.queueBills(root, count)
	began := time.Now()
	r.rollBack()
	for backlog.IsMovingBacklog(r.Store.View()) {
		for s := range r.Store.View().Sweeps() {
			if s.Move != nil && (len(s.Move.Callers) != 1 || len(s.Move.Callers[0].BadCalls) != 1) {
				t.Fatalf("the sweep will read all calls again: %+v", s.Move)
			}
		}
		r.Step()
	}
	t.Log("the sweep took", time.Since(began))
	for e := range r.Store.View().RunExecutions(state.ExtractRunID(root), 3) {
		r.wantStop(e.ID().String())
		if e.Session != "" {
			t.Fatalf("%s has started", e.ID())
		}
	}
}

func TestReplayCallsStoppedTasksAgain(t *testing.T) {
	t.Parallel()
	for _, amount := range []string{"5000", "50"} {
		r := newBacklogRig(t, "{}")
		root := r.started(durable)
		run := *r.Store.View().Run(state.ExtractRunID(root))
		run.SafeDefaults = false // as if it were in flight from the last release
		r.Write(&run)
		price := r.price(root)
		stopped := r.queueBills(root, 1)
		r.rollBack()
		id := r.wantStop(stopped)
		r.OK(rig.ReportValue("S1", root, "1"))
		r.wantStop(root)
		decision := repair.RetryRun{Reuse: id, RepeatSteps: true}
		if amount == "50" {
			decision = repair.RetryRun{Accept: id, RepeatSteps: true}
			price = rig.Next(price, 1)
		}
		r.decide(root, decision)
		root = rig.Next(root, 1)
		if got := r.OK(priceCall(root)); got.ExecutionID != price {
			t.Errorf("%s: the price is %+v, want %s", amount, got, price)
		}
		bill := r.OK(billCall(root, 0, amount)).ExecutionID
		r.wantBundle(bill, "good")
		if r.Execution(bill).Session == "" || r.Execution(bill).Result != nil {
			t.Errorf("%s: the new call is not running: %+v", amount, r.Execution(bill))
		}
	}
}

func TestRunningWorkflowStopsAfterBadResult(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before", "after", "never"} {
		for _, returns := range []bool{false, true} {
			t.Run(fmt.Sprint(when, "/", returns), func(t *testing.T) {
				r := newBacklogRig(t, "{}")
				root := r.started()
				price := r.runningPrice(root)
				if when == "before" {
					r.OK(rig.ReportValue("S1", price, "5000"))
				}
				r.rollBack()
				r.withdraw()
				if when == "after" {
					r.OK(rig.ReportValue("S1", price, "5000"))
				}
				if r.Execution(root).Result != nil {
					t.Fatal("work in progress was killed")
				}
				var bill calls.StepResponse
				if returns {
					r.OK(rig.ReportValue("S1", root, "1"))
				} else {
					bill = r.OK(billCall(root, 0, "5000"))
				}
				if when != "never" {
					r.wantStop(root)
				} else if result := r.Execution(root).Result; result != nil && result.Type != state.ResultValue {
					t.Errorf("it has stopped without a bad result: %+v", result)
				}
				if (bill.ExecutionID != "") != (when == "never" && !returns) {
					t.Errorf("the call has got %+v", bill)
				}
			})
		}
	}
}

func TestNoStepRunsInlineAfterRollback(t *testing.T) {
	t.Parallel()
	for _, outcome := range []string{"value", "retry", "none"} {
		r := newBacklogRig(t, "{}")
		root := r.started(durable)
		price := priceCall(root)
		price.Inline = true
		price.Retries = rig.LimitedRetries(1)
		bill := billCall(root, 0, "5000")
		bill.Inline = true
		r.OK(price)
		r.rollBack()
		record := &calls.RecordInline{Session: "S1", Call: *price, Report: rig.ReportValue("", "", "5000")}
		switch outcome {
		case "value":
			if r.OK(record).Inline.StartsUnchecked {
				t.Error("the next step may start with the bad result")
			}
			r.OK(bill)
			r.wantStop(root)
		case "retry":
			record.Report = rig.Failed("", "", state.ResultError)
			if resp := r.OK(record); resp.Inline != nil || r.Execution(rig.Next(resp.ExecutionID, 1)).InlineIn != 0 {
				t.Errorf("the retry runs with the bad code: %+v", resp.Inline)
			}
		case "none":
			if resp := r.OK(bill); resp.Inline != nil {
				t.Errorf("a new call runs with the bad code: %+v", resp.Inline)
			}
		}
	}
}

func TestRetryOfRunningTaskStopsAtItsArguments(t *testing.T) {
	t.Parallel()
	for _, isLeft := range []bool{false, true} {
		r := newBacklogRig(t, "{}")
		root := r.started()
		r.price(root)
		bill := r.task(root, func(c *calls.SubmitStep) { c.Retries = rig.LimitedRetries(5, 0, 0) })
		if isLeft {
			r.OK(r.deploy("good", "{}", 1))
		} else {
			r.rollBack()
			r.withdraw()
		}
		retry := r.fail(bill)
		r.Drain()
		if !isLeft {
			r.wantStop(retry)
		}
		if e := r.Execution(retry); e.Session != "" || (e.Result == nil) != isLeft {
			t.Errorf("left %v: %+v", isLeft, e)
		}
	}
}

// The sweep has not reached the caller, which is therefore not marked.
func TestCallDuringSweepStopsAtItsArguments(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	root := r.started()
	r.price(root)
	r.rollBack()
	r.withdraw()
	r.Write(r.Execution(root).WithFacts(func(f *state.Facts) { f.FollowsBadResult = false }))
	withdraw := &backlog.WithdrawCode{Workspace: r.w, Deployment: "shop", Comparison: comparison()}
	bill := r.Step(withdraw, billCall(root, 0, "5000"))[1].Response.IDs().ExecutionID
	r.Drain()
	r.wantStop(bill)
}

func TestDecisionCoversTasksOfCompletedRun(t *testing.T) {
	t.Parallel()
	const count = 150
	for _, recomputes := range []bool{false, true} {
		r := newBacklogRig(t, "{}")
		root := r.started(durable)
		r.price(root)
		last := r.queueBills(root, count)
		r.OK(rig.ReportValue("S1", root, "1"))
		r.rollBack()
		r.Drain()
		id := r.wantStop(last)
		if recomputes {
			r.decide(root, repair.RetryRun{Accept: id, RepeatSteps: true})
			r.wantBundle(rig.Next(root, 1), "good")
			continue
		}
		if !r.decide(root, repair.RetryRun{Reuse: id}).More || r.decide(root, repair.RetryRun{Reuse: id}).More {
			t.Error("it has not taken two entries")
		}
		r.wantBundle(rig.Next(last, 1), "good")
	}
}

// The child is running, so only its task stops. Another attempt of the child would get the same arguments.
func TestOnlyCallerRecomputesArgumentsOfRunningChild(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	root := r.started(durable)
	r.price(root)
	r.ServeBundles("S1", r.w, "bad")
	call := billCall(root, 0, "5000")
	call.Target = "send"
	call.Type = state.TypeWorkflow
	child := r.Execution(r.OK(call).ExecutionID).Result.Link
	r.OK(rig.ReportValue("S1", root, "1"))
	r.ServeBundles("S1", r.w)
	run := *r.Store.View().Run(state.ExtractRunID(child))
	step := *r.Store.View().Step(r.Execution(child).ID().StepID())
	run.Durable = false
	step.Durable = false
	r.Write(&run)
	r.Write(&step)
	task := r.queueBills(child, 1)
	r.rollBack()
	id := r.wantStop(task)
	r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: *r.Execution(task).Result})
	decision := repair.RetryRun{Workspace: r.w, Run: run.ID, EndedBy: r.Now, Accept: id, RepeatSteps: true}
	if err := r.Step(&decision)[0].Err; err == nil || err.Details["skipped"] != core.SkippedCalled {
		t.Fatalf("the retry of the child has got %v", err)
	}
	r.decide(root, decision)
	r.OK(&decision)
	if r.Store.View().Run(run.ID).DismissedAttempt != 1 {
		t.Error("the replaced child is not dismissed")
	}
}
