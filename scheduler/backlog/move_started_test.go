package backlog_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func durable(s *core.SubmitRun) { s.Durable = true }

// task returns a task of root that is running on the bundle "bad", and has retries an hour apart.
func (r *backlogRig) task(root string, edits ...func(*calls.SubmitStep)) string {
	r.ServeBundles("S1", r.w, "bad")
	defer r.ServeBundles("S1", r.w)
	call := rig.Call("S1", root, int64(r.Store.View().Run(state.ExtractRunID(root)).Steps))
	call.Retries = rig.LimitedRetries(5, 60*rig.Minute, 60*rig.Minute)
	for _, edit := range edits {
		edit(call)
	}
	return r.OK(call).ExecutionID
}

func comparison(changes ...state.FunctionChange) backlog.Comparison {
	return backlog.Comparison{From: rig.ShopCode("bad"), To: rig.ShopCode("good"), Changes: changes}
}

func (r *backlogRig) withdraw(changes ...state.FunctionChange) {
	r.OK(&backlog.WithdrawCode{Workspace: r.w, Deployment: "shop", Comparison: comparison(changes...)})
	r.Drain()
}

// left returns what is left after the rollback, as "MOVABLE MOVING CODE=COUNT...".
func (r *backlogRig) left() string {
	v := r.Store.View()
	s := backlog.CountStarted(v, v.Deployment(r.w, "shop"), 0)
	text := fmt.Sprint(s.Movable, s.Moving)
	for _, staying := range s.Staying {
		text += fmt.Sprintf(" %s=%d", staying.Reason.Code, staying.Count)
	}
	return text
}

func (r *backlogRig) wantBundle(id, want string) {
	r.Helper()
	if got := r.Bundle(id); got != want {
		r.Errorf("%s has the bundle %s, want %s", id, got, want)
	}
}

func TestRollbackMovesQueuedRunsOfAllPassedVersions(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	onBad := r.submit()
	r.change(r.deploy("unrelated", "{}", 0))
	onUnrelated := r.submit()
	if got := r.change(r.deploy("good", "{}", 1)); got != "2 0" || r.left() != "0 0" {
		t.Errorf("queued: %s, left: %s", got, r.left())
	}
	r.wantBundle(onBad, "good")
	r.wantBundle(onUnrelated, "good")
}

func TestWhichStartedStepsMove(t *testing.T) {
	t.Parallel()
	withArgument := func(c *calls.SubmitStep) { c.Arguments, c.Signature = rig.IntArgs(1), "(a)" }
	asBatch := func(c *calls.SubmitStep) { c.Items = 2 }
	save := func(name string) func(*backlogRig, string) {
		return func(r *backlogRig, task string) {
			r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: task, Writes: []query.CheckpointWrite{{Name: name, Value: &state.Value{Data: []byte("1")}}}})
		}
	}
	call := func(r *backlogRig, task string) { r.OK(rig.Call("S1", task, 1)) }
	for name, tt := range map[string]struct {
		change  state.FunctionChange
		edit    func(*calls.SubmitStep)
		act     func(*backlogRig, string)
		durable bool
		stays   string
	}{
		"unchanged":          {},
		"batch":              {edit: asBatch},
		"new default":        {change: state.FunctionChange{Parameters: true, Signature: "(a,b=)"}, edit: withArgument},
		"our checkpoint":     {act: save("_celery/started")},
		"nested calls":       {act: call},
		"missing":            {change: state.FunctionChange{Missing: true}, stays: backlog.CodeFunctionMissing},
		"other once":         {change: state.FunctionChange{Once: true}, stays: backlog.CodeOnceChanged},
		"checkpoint":         {act: save("offset"), stays: backlog.CodeCheckpoint},
		"required argument":  {change: state.FunctionChange{Parameters: true, Signature: "(a,b)"}, edit: withArgument, stays: backlog.CodeArgumentsMismatch},
		"renamed":            {change: state.FunctionChange{Parameters: true, Signature: "(b)"}, edit: withArgument, stays: backlog.CodeArgumentsMismatch},
		"other type":         {change: state.FunctionChange{Parameters: true, Signature: "(a)", Retyped: []string{"a"}}, edit: withArgument, stays: backlog.CodeArgumentsUnchecked},
		"batch with changes": {change: state.FunctionChange{Parameters: true, Signature: "(a,b=)"}, edit: asBatch, stays: backlog.CodeArgumentsUnchecked},
		"durable with calls": {act: call, durable: true, stays: backlog.CodeHasCalls},
	} {
		for _, failsFirst := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", failsFirst), func(t *testing.T) {
				r := newBacklogRig(t, "{}")
				task := r.task(r.started(func(s *core.SubmitRun) { s.Durable = tt.durable }), func(c *calls.SubmitStep) {
					if tt.edit != nil {
						tt.edit(c)
					}
				})
				if tt.act != nil {
					tt.act(r, task)
				}
				if failsFirst {
					r.fail(task)
				}
				if r.change(r.deploy("good", "{}", 1)); r.left() != "1 0" {
					t.Errorf("after the rollback: %s", r.left())
				}
				tt.change.Module, tt.change.Name = "m", "task"
				if r.withdraw(tt.change); !failsFirst {
					r.wantBundle(task, "bad")
					r.fail(task)
				}
				bundle, left := "good", "0 1" // the workflow is still running
				if tt.stays != "" {
					bundle, left = "bad", "0 0 "+tt.stays+"=1"
				}
				if r.wantBundle(rig.Next(task, 1), bundle); r.left() != left {
					t.Errorf("left %s, want %s", r.left(), left)
				}
			})
		}
	}
}

func TestWorkflowStaysIfItsCallsCouldRepeat(t *testing.T) {
	t.Parallel()
	for _, memo := range []bool{false, true} {
		r := newBacklogRig(t, "{}")
		root := r.started(withRetry, func(s *core.SubmitRun) { s.Memo = memo })
		r.OK(rig.ReportValue("S1", r.task(root), "1"))
		retry := r.fail(root)
		r.change(r.deploy("good", "{}", 1))
		r.withdraw(state.FunctionChange{Module: "m", Name: "task", Once: !memo})
		r.wantBundle(retry, "bad")
	}
}

func TestRunsStayCountedAfterLaterDeploy(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	r.started()
	r.change(r.deploy("good", "{}", 1))
	r.submit()
	if r.change(r.deploy("fixed", "{}", 0)); r.left() != "1 0" {
		t.Error(r.left())
	}
}

func TestUnassignedExecutionFollowsMove(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	task := r.task(r.started())
	r.change(r.deploy("good", "{}", 1))
	r.withdraw()
	r.OK(unassign{r.Execution(task).ID()})
	r.wantBundle(task, "good")
}

type unassign struct{ id state.ExecutionID }

func (u unassign) Decide(d *core.Decision) (core.Response, error) {
	d.Unassign(u.id)
	return core.Response{}, nil
}

func TestWithdrawalAppliesToLaterCalls(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	root := r.started(durable, withRetry)
	r.change(r.deploy("good", "{}", 1))
	r.withdraw()
	r.wantBundle(r.OK(rig.Call("S1", root, 1)).ExecutionID, "good")
	retry := r.fail(root)
	if r.wantBundle(retry, "bad"); !backlog.NewMover(r.Store.View()).NeedsReplay(r.Execution(retry)) || r.left() != "1 0" {
		t.Errorf("a durable workflow with calls needs no replay: %s", r.left())
	}

	r.ServeBundles("S1", r.w, "bad")
	pinned := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.w, Step: state.ExtractRunID(root) + ":1", SameVersion: true}).ExecutionID
	r.wantBundle(pinned, "bad")
	r.wantBundle(r.OK(rig.Call("S1", pinned, 1)).ExecutionID, "bad")

	r.change(r.deploy("bad", "{}", 2))
	if r.wantBundle(r.submit(), "bad"); r.Store.View().RowCount(state.TableCodeMoves) != 0 {
		t.Error("the code is still withdrawn after it has become current again")
	}
}

func TestMoveRunTakesItsRetries(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	root, other := r.started(durable), r.started(durable)
	var retries []string
	for range 150 { // more than one decision moves
		retries = append(retries, r.fail(r.task(root)))
	}
	running, otherRetry := r.task(root), r.fail(r.task(other))
	r.change(r.deploy("good", "{}", 0))
	run := state.ExtractRunID(root)
	if r.OK(&backlog.MoveRun{Workspace: r.w, Run: run}); backlog.StayingRetry(r.Store.View(), r.w, run) == nil {
		t.Error("retries that stay are not reported")
	}
	r.OK(&backlog.MoveRun{Workspace: r.w, Run: run, Comparisons: []backlog.Comparison{comparison()}})
	r.Drain()
	for _, retry := range append(retries, r.fail(running)) {
		r.wantBundle(retry, "good")
	}
	if r.wantBundle(otherRetry, "bad"); backlog.StayingRetry(r.Store.View(), r.w, run) != nil {
		t.Error("a retry stays")
	}
}

func TestGroupRemembersItsVersions(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t, "{}")
	group := query.ErrorKey{Type: "E"}.GroupID("m", "flow")
	r.fail(r.started())
	r.Now++
	r.change(r.deploy("unrelated", "{}", 0))
	r.ServeBundles("S1", r.w, "unrelated")
	r.fail(r.submit())
	if got := query.RememberedVersions(r.Store.View(), r.w, group); got != (query.GroupVersions{Deployment: "shop", First: 2, Last: 3}) {
		t.Errorf("%+v", got)
	}
	r.change(r.deploy("good", "{}", 1))
	r.change(r.deploy("also good", "{}", 0))
	r.change(r.deploy("unrelated", "{}", 0))
	if r.fail(r.submit()); query.RememberedVersions(r.Store.View(), r.w, group).Began() != 6 {
		t.Error("the error has not returned in version 6")
	}
	count := func() (n int) {
		for range r.Store.View().Requests(state.RequestFailureGroup, r.w) {
			n++
		}
		return n
	}
	for i := range 1010 {
		r.OK(&executions.ReportResult{Session: "S1", Execution: r.submit(), Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: fmt.Sprint("E", i)}}})
	}
	if count() != 1000 {
		t.Errorf("%d groups are remembered", count())
	}
	for r.Now += 91 * core.DayMillis; r.Store.View().RowCount(state.TableRequests) > 0; {
		r.Step()
	}
}
