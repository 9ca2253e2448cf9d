package backlog

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file moves a backlog after a deploy or a rollback, and counts what remains (../RULES.md 22).

func moveSweepID(d *state.Deployment) string { return "move " + d.Workspace + " " + d.Name }

// moveSweep returns the sweep that moves runs to the current code of a module, or nil.
func moveSweep(v *state.View, workspace, module string) *state.Sweep {
	if deployment := v.DeploymentByModule(workspace, module); deployment != nil {
		return v.Sweep(moveSweepID(deployment))
	}
	return nil
}

// MoveBacklog starts the sweep for a version that has just become current, or restarts the one in
// progress. A rollback withdraws all versions that it passes. With keepQueued, runs keep
// their code, which CountBacklog reports.
func MoveBacklog(d *core.Decision, deployment *state.Deployment, withdrawn []string, keepQueued bool) {
	if EndMoves(d, deployment, withdrawn); keepQueued {
		return
	}
	d.Put(newMoveSweep(d, deployment, withdrawn))
}

// newMoveSweep returns a sweep from the beginning, which also does the work of the one in progress.
func newMoveSweep(d *core.Decision, deployment *state.Deployment, withdrawn []string) *state.Sweep {
	s := &state.Sweep{ID: moveSweepID(deployment), Kind: state.SweepMove, Subject: deployment.Workspace, Move: &state.BacklogMove{}}
	if earlier := d.Sweep(s.ID); earlier != nil {
		s.Move.Withdrawn = slices.DeleteFunc(slices.Clone(earlier.Move.Withdrawn), func(code string) bool { return code == deployment.Current().Code })
	}
	s.Move.Withdrawn = append(s.Move.Withdrawn, withdrawn...)
	return s
}

// isSwept reports whether a sweep moves e. A deploy leaves delayed runs to their timers, or it would
// rewrite them each time.
func (m *Mover) isSwept(s *state.Sweep, e *state.Execution) bool {
	if !isPendingRoot(e) {
		return false
	}
	deployment := m.view.DeploymentByModule(e.Workspace, e.Module)
	return deployment != nil && e.Code != deployment.Current().Code && moveSweepID(deployment) == s.ID &&
		(slices.Contains(s.Move.Withdrawn, e.Code) || e.Due && m.wantsLatest(e)) && m.isUnstarted(e) && m.obstacle(e) == nil
}

// SweepMove makes one pass through the unfinished executions of a workspace. A rollback changes only
// the code of a run, unless the run follows the variables anyway.
func SweepMove(d *core.Decision, s *state.Sweep, limit int) (used int, done bool) {
	const scansPerRow = 10
	m, scanned, moved := NewMover(&d.View), 0, 0
	inputs := query.NewBadInputs(&d.View, s.Move.Callers)
	from, _ := state.ParseExecutionID(s.Move.Next)
	for e := range d.UnfinishedFrom(s.Subject, from) {
		if used = moved + scanned/scansPerRow; used >= limit {
			rest := *s
			rest.Move = &state.BacklogMove{Withdrawn: s.Move.Withdrawn, Next: e.ID().String()}
			rest.Move.Callers = inputs.LargeCallers
			d.Put(&rest)
			return used, false
		}
		if e = d.Execution(e.ID()); e.Result != nil { // a stop may change the steps that wait for it
			continue
		}
		if d.StopAtBadArguments(e, inputs) {
			moved++
			continue
		}
		if scanned++; !m.isSwept(s, e) {
			if m.moveStep(d, e) {
				moved++
			}
			continue
		}
		if moved++; m.wantsLatest(e) {
			moveQueued(d, e, d.EnvRevision(e.Workspace))
		} else {
			moveQueued(d, e, e.EnvRevision)
		}
	}
	return moved + scanned/scansPerRow, true
}

// leaveToSweep reports whether a new attempt must not start, because its arguments may come from a bad result.
// It then keeps its code, and a sweep will stop it. Without a sweep in progress, only an attempt that follows a
// marked one can have such arguments.
func leaveToSweep(d *core.Decision, e *state.Execution) bool {
	if !query.IsOnEndedVersion(&d.View, e) {
		return false
	}
	deployment, _ := d.BadVersionOf(e)
	sweep := d.Sweep(moveSweepID(deployment))
	if sweep == nil && !followsMark(&d.View, e) {
		return false
	}
	next := newMoveSweep(d, deployment, nil)
	next.Move.Next = e.ID().String()
	if sweep != nil {
		next.Move.Callers = sweep.Move.Callers
		from, _ := state.ParseExecutionID(sweep.Move.Next)
		if cmp.Or(cmp.Compare(from.Run, e.Run), from.Step-e.Step, from.Attempt-e.Attempt) < 0 {
			next.Move.Next = sweep.Move.Next
		}
	}
	if query.NewBadInputs(&d.View, next.Move.Callers).FirstBefore(e) == nil {
		return false
	}
	d.Put(next)
	return true
}

// followsMark reports whether e or the attempt before it has Facts.FollowsBadResult.
func followsMark(v *state.View, e *state.Execution) bool {
	for earlier := range query.EarlierAttempts(v, e) {
		return query.FactsOf(earlier).FollowsBadResult
	}
	return query.FactsOf(e).FollowsBadResult
}

// IsMovingBacklog reports whether any backlog is being moved.
func IsMovingBacklog(v *state.View) bool {
	for s := range v.Sweeps() {
		if s.Kind == state.SweepMove {
			return true
		}
	}
	return false
}

// AwaitsMove reports whether a class must not be placed, because a sweep may still move runs of its
// workflow, or stop its steps. The runs that it has moved wait too, or they would overtake the others.
func AwaitsMove(v *state.View, c state.Class) bool {
	if awaitsStops(v, c) {
		return true
	}
	if c.Type != state.TypeWorkflow || moveSweep(v, c.Workspace, c.Module) == nil {
		return false
	}
	target := state.Class{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type}
	first, ok := v.ClassFrom(state.QueuePosition(c.Workspace, c.Module, c.Target, string(c.Type)))
	if ok && first.Code == v.CodeForModule(c.Workspace, c.Module) {
		first, ok = v.ClassFrom(first.PositionAfter(""))
	}
	first.Code = ""
	return ok && first.Untagged() == target
}

// awaitsStops reports whether a class has the code of a bad version, and its deployment has a sweep.
func awaitsStops(v *state.View, c state.Class) bool {
	deployment, _ := v.DeploymentByCode(c.Workspace, c.Code)
	if deployment == nil || c.Code == deployment.Current().Code || v.Sweep(moveSweepID(deployment)) == nil {
		return false
	}
	return slices.ContainsFunc(deployment.BadVersions, func(bad state.BadVersion) bool { return bad.Code == c.Code })
}

// Backlog counts the queued runs that had older code or variables after a change.
type Backlog struct {
	// Moved counts those that get the change by themselves, and Movable those that need MoveQueuedRun.
	// A run that a rollback has moved is in both if it has older variables.
	Moved, Movable int
	// Staying has the others, with one entry for each code of a refusal.
	Staying []StayingRuns
}

// StayingRuns counts the runs that cannot move. Reason is about Run, which is one of them.
type StayingRuns struct {
	Reason *core.Error
	Run    string
	Count  int
}

// CountBacklog compares the views before and after a change. It covers the runs of a deployment or,
// if that is "", of the workspace. It reads every unfinished execution, so decisions must not call it.
func CountBacklog(before, after *state.View, workspace, deployment string) (b Backlog) {
	isCovered := func(e *state.Execution) bool {
		if deployment == "" {
			return true
		}
		old, _ := after.DeploymentByCode(workspace, e.Code)
		current := after.DeploymentByModule(workspace, e.Module)
		return old != nil && old.Name == deployment || current != nil && current.Name == deployment
	}
	for e := range before.Unfinished(workspace) {
		if isPendingRoot(e) && isCovered(e) {
			if now := after.Execution(e.ID()); now != nil && (now.Code != e.Code || now.EnvRevision != e.EnvRevision) {
				b.Moved++
			}
		}
	}
	m := NewMover(after)
	for e := range after.Unfinished(workspace) {
		if m.IsOutdated(e) && isCovered(e) {
			b.add(m, e)
		}
	}
	return b
}

func (b *Backlog) add(m *Mover, e *state.Execution) {
	refusal, sweep := m.obstacle(e), moveSweep(m.view, e.Workspace, e.Module)
	switch {
	case refusal == nil && sweep != nil && m.isSwept(sweep, e):
		if b.Moved++; e.Due && !m.wantsLatest(e) && e.EnvRevision != m.view.EnvRevision(e.Workspace) {
			b.Movable++
		}
	case !e.Due && m.movesWhenDue(e): // it is not queued yet
	case refusal != nil:
		b.Staying = addStaying(b.Staying, e.Run, refusal)
	case m.TakesVariablesAtStart(e):
		b.Moved++
	default:
		b.Movable++
	}
}

func addStaying(staying []StayingRuns, run string, reason *core.Error) []StayingRuns {
	i := slices.IndexFunc(staying, func(s StayingRuns) bool { return s.Reason.Code == reason.Code })
	if i < 0 {
		i, staying = len(staying), append(staying, StayingRuns{Reason: reason, Run: run})
	}
	staying[i].Count++
	return staying
}
