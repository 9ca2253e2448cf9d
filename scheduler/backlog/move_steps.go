package backlog

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file moves the steps of started runs along a state.CodeMove (../RULES.md 22).

// The further reasons why a step cannot move.
const (
	CodeFunctionMissing    = "function_missing"
	CodeArgumentsUnchecked = "arguments_unchecked"
	CodeOnceChanged        = "once_changed"
	CodeCheckpoint         = "checkpoint"
	CodeHasCalls           = "has_calls"
)

// errNeedsReplay is the obstacle of a workflow that only MoveRun can move, after a check.
var errNeedsReplay = &core.Error{Code: CodeHasCalls, Message: "its workflow is durable and has made calls"}

// FollowMove gives a new attempt the code to which its step moves, if any. The caller writes it.
func FollowMove(d *core.Decision, e *state.Execution) {
	if leaveToSweep(d, e) {
		return
	}
	if to, cacheChanged := NewMover(&d.View).destination(e); to != "" {
		setCode(d, e, to, cacheChanged)
	}
}

// moveStep is like FollowMove for an existing execution. It reports whether that has moved.
func (m *Mover) moveStep(d *core.Decision, e *state.Execution) bool {
	to, cacheChanged := m.destination(e)
	if to != "" {
		putWithCode(d, e, to, cacheChanged, e.EnvRevision)
	}
	return to != ""
}

// destination returns the code to which e moves now, or "".
func (m *Mover) destination(e *state.Execution) (code string, cacheChanged bool) {
	move := m.moveOf(e)
	if move == nil || e.HasStarted() || m.stepObstacle(e, move) != nil {
		return "", false
	}
	return move.To, move.ChangeOf(e.Module, e.Target).Cache
}

// moveOf returns the move that applies to the step of e, or nil.
func (m *Mover) moveOf(e *state.Execution) *state.CodeMove {
	if m.view.RowCount(state.TableCodeMoves) == 0 {
		return nil
	}
	if e.Step > 1 && e.FollowsFailure() {
		root := m.view.LatestAttempt(state.StepID{Run: e.Run, Number: 1})
		if move := m.view.CodeMove(e.Workspace, e.Code, root.Code); move != nil {
			return move
		}
	}
	return m.view.Withdrawal(e.Workspace, e.Code)
}

// stepObstacle returns why the step of e must keep its code, or nil.
func (m *Mover) stepObstacle(e *state.Execution, move *state.CodeMove) *core.Error {
	change, name := move.ChangeOf(e.Module, e.Target), e.Module+"/"+e.Target
	switch {
	case e.Job.Pinned:
		return core.Refuse(CodeSameVersion, "it was rerun with --same-version")
	case change.Missing:
		return core.Refuse(CodeFunctionMissing, "the other version lacks %s", name)
	case change.Once:
		return core.Refuse(CodeOnceChanged, "%s has another once= key there, so its effect could repeat", name)
	case query.HasOwnCheckpoint(m.view, e):
		return core.Refuse(CodeCheckpoint, "%s has a checkpoint, which the other version may read differently", name)
	}
	if change.Parameters {
		if refusal := m.changedParameters(e, move.To, change); refusal != nil {
			return refusal
		}
	}
	return m.earlierCalls(e, move)
}

// earlierCalls returns why the calls that the step of e has made keep it on its code, or nil.
func (m *Mover) earlierCalls(e *state.Execution, move *state.CodeMove) *core.Error {
	run, name := m.view.Run(e.Run), e.Module+"/"+e.Target
	if !query.HasCalled(m.view, e) {
		return nil
	}
	if slices.ContainsFunc(move.Changes, func(c state.FunctionChange) bool { return c.Once }) {
		if callee := m.callWithOtherKey(run, move); callee != "" {
			return core.Refuse(CodeOnceChanged, "it has called %s, which has another once= key there, so that effect could repeat", callee)
		}
	}
	switch {
	case m.view.Step(e.ID().StepID()).Durable && e.Step == 1:
		return errNeedsReplay
	case run.Durable || run.Memo:
		return core.Refuse(CodeHasCalls, "%s reuses the calls that it has made, and only a durable workflow can be checked against other code", name)
	}
	return nil
}

// callWithOtherKey returns a function with a changed once= option that a run has called, directly or
// through other workflows, or "".
func (m *Mover) callWithOtherKey(run *state.Run, move *state.CodeMove) string {
	for s := range m.view.Steps(run.ID) {
		if move.ChangeOf(s.Module, s.Target).Once {
			return s.Module + "/" + s.Target
		}
	}
	for called := range m.view.CalledRuns(run.ID) {
		if name := m.callWithOtherKey(called, move); name != "" {
			return name
		}
	}
	return ""
}

// changedParameters returns why the arguments of e may not fit a function with other parameters, or nil.
func (m *Mover) changedParameters(e *state.Execution, to string, change state.FunctionChange) *core.Error {
	step, name := m.view.Step(e.ID().StepID()), e.Module+"/"+e.Target
	if e.Step == 1 && to == query.CurrentCode(m.view, e) {
		return m.misfit(e)
	}
	unchecked := core.Refuse(CodeArgumentsUnchecked, "%s has other parameters or types there, and its arguments cannot be checked", name)
	if e.Step == 1 || step.Items > 0 || !step.Signature.HasNames() || !change.Signature.HasNames() {
		return unchecked
	}
	problem := query.Callee{Signatures: []state.Signature{change.Signature}}.Misfit(step)
	if problem != "" {
		return core.Refuse(CodeArgumentsMismatch, "its arguments do not fit the other version of %s, which %s", name, problem)
	}
	for i, parameter := range step.Signature.Names() {
		if query.IsGiven(step.Arguments, i) && slices.Contains(change.Retyped, parameter) {
			return unchecked
		}
	}
	return nil
}

// NeedsReplay reports whether e is the root of a durable run on withdrawn code that may move after a
// check. That includes one that is running, because it may yet make calls.
func (m *Mover) NeedsReplay(e *state.Execution) bool {
	if e.Step != 1 {
		return false
	}
	move := m.moveOf(e)
	if move == nil || !m.view.Step(e.ID().StepID()).Durable {
		return false
	}
	obstacle := m.stepObstacle(e, move)
	return obstacle == errNeedsReplay || obstacle == nil && e.Session != ""
}

// StayingRetry returns why a task of a run, or a workflow that it has called, keeps being retried with
// other code than the current, or nil.
func StayingRetry(v *state.View, workspace, run string) *core.Error {
	m := NewMover(v)
	for e := range v.Retrying(workspace, run) {
		if e.Step == 1 || !hasOldCode(v, e) {
			continue
		}
		if move := m.moveOf(e); move == nil {
			return core.Refuse(CodeArgumentsUnchecked, "the two versions of %s/%s could not be compared", e.Module, e.Target)
		} else if obstacle := m.stepObstacle(e, move); obstacle != nil {
			return obstacle
		}
	}
	for called := range v.CalledRuns(run) {
		root := v.LatestAttempt(state.StepID{Run: called.ID, Number: 1})
		if root.Result == nil && root.FollowsFailure() && hasOldCode(v, root) || StayingRetry(v, workspace, called.ID) != nil {
			return core.Refuse(CodeCallerVersion, "it belongs to the called run %s, which must be moved separately", called.ID)
		}
	}
	return nil
}

func hasOldCode(v *state.View, e *state.Execution) bool {
	return e.Code != "" && !state.IsSent(e.Code) && e.Code != query.CurrentCode(v, e)
}
