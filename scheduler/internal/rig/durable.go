package rig

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// StartDurableRun starts a durable run on session S1 and returns its root.
func (r *Rig) StartDurableRun(options ...func(*core.SubmitRun)) string {
	r.Helper()
	w := r.Workspace()
	r.Session("S1", 8)
	q := SubmitRun(w, r.Now)
	q.Durable = true
	for _, o := range options {
		o(q)
	}
	return r.OK(q).ExecutionID
}

// DurableCall submits a step of a durable run. priorEqualCalls is the number of equal calls before
// it.
func (r *Rig) DurableCall(parent string, number int64, argument string, priorEqualCalls int) string {
	r.Helper()
	c := Call("S1", parent, number)
	c.Arguments, c.Equal = []state.Value{{Data: []byte(argument)}}, priorEqualCalls
	return r.OK(c).ExecutionID
}

func ProcessDied(session, execution string) *executions.ReportResult {
	q := Failed(session, execution, state.ResultError)
	q.Result.Error = &state.Error{Type: "internal", Message: "EOF: the process ended without a result (signal 9)", Crashed: true}
	return q
}

// RecordedCall returns a call as made by an agent that records a history.
func RecordedCall(parent string, number int64, argument string) *calls.SubmitStep {
	c := Call("S1", parent, number)
	c.Arguments, c.Replay.Call = []state.Value{{Data: []byte(argument)}}, argument
	return c
}

func (r *Rig) RerunAfterFailure(root string) string {
	r.Helper()
	r.FailAll(root)
	q := r.Repair(root, "")
	return r.OK(&runs.RerunStep{RequestID: q.RequestID, Workspace: q.Workspace, Step: q.Step}).ExecutionID
}

func (r *Rig) Claim(execution string) *once.ClaimOnce {
	return &once.ClaimOnce{Session: r.Execution(execution).Session, Execution: execution, Key: "k", Arguments: "a"}
}

// Repair returns a request to repair an execution's step. If result is not empty, the request
// provides it as the step's result.
func (r *Rig) Repair(execution, result string) *repair.RepairStep {
	r.Now++
	e := r.Execution(execution)
	q := &repair.RepairStep{RequestID: ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()}
	if result != "" {
		q.Result = &state.Value{Data: []byte(result)}
	}
	return q
}

// FailAll ends executions with an error, innermost first.
func (r *Rig) FailAll(executions ...string) {
	for _, e := range executions {
		r.OK(Failed("S1", e, state.ResultError))
	}
}

func (r *Rig) WantValue(execution, want string) {
	r.Helper()
	if got := query.Outcome(r.Store.View(), r.Execution(execution).ID()); got == nil || got.Value == nil || string(got.Value.Data) != want {
		r.Errorf("outcome of %s = %+v, want %s", execution, got, want)
	}
}

func (r *Rig) Rerun(step string) *runs.RerunStep {
	return &runs.RerunStep{RequestID: ULIDAt(r.Now), Workspace: r.Workspace(), Step: step}
}
