package core

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// AddVersion makes x the committed version of its variable, and trims the history.
func (d *Decision) AddVersion(x *state.Variable) {
	history := slices.Collect(d.VariableHistory(x.Workspace, x.Name))
	x.Version, x.SetAt = 1, d.Now
	if len(history) > 0 {
		x.Version = history[0].Version + 1
	}
	if hadValue := len(history) > 0 && history[0].Value != nil; hadValue && x.Value == nil {
		d.Put(&state.VariableCount{Workspace: x.Workspace, Values: d.VariableCount(x.Workspace) - 1})
	} else if !hadValue && x.Value != nil {
		d.Put(&state.VariableCount{Workspace: x.Workspace, Values: d.VariableCount(x.Workspace) + 1})
	}
	for _, old := range history[min(len(history), query.MaxVariableVersions-1):] {
		d.Delete(old)
	}
	d.Put(x)
}

// OutdatedVariable returns the name of a variable that a new attempt of the finished workflow e
// could not use, and the error that the attempt would get. The error is nil if there is no such
// variable.
func (d *Decision) OutdatedVariable(e *state.Execution) (string, error) {
	for lock := range d.VariableLocks(e.Run, e.Workspace) {
		if lock.Ticket == 0 && lock.Read > 0 && lock.Recurrence == e.RecurrenceStart {
			if err := d.CheckRerun(lock); err != nil {
				return lock.Name, err
			}
		}
	}
	return "", nil
}

// CheckRerun returns an error if a run that has released a lock must not use the variable again.
// Its recorded results, times and arguments depend on the value that it first read (../RULES.md 14).
func (d *Decision) CheckRerun(lock *state.VariableLock) error {
	var value *state.Value
	current := d.InheritedVariable(lock.Workspace, lock.Name)
	if current != nil {
		value = current.Value
	}
	const advice = "Start a new run, or restore the earlier value with 'coflux state set' and rerun this one"
	switch {
	case lock.Committed && current != nil && current.Run != "" && d.committedIn(lock, current.Workspace):
		return Refuse(CodeBadRequest, "this run has already committed state %s, so a rerun would apply its change twice. %s", lock.Name, advice)
	case query.SameValue(value, d.VariableRead(lock.Run, lock.Name, lock.Read).Value):
		return nil
	}
	changedBy := "a user"
	if latest := cmp.Or(d.Variable(lock.Workspace, lock.Name), current); latest != nil && latest.Run != "" {
		changedBy = "run " + latest.Run
	} else if latest != nil {
		changedBy = cmp.Or(latest.SetBy, changedBy)
	}
	return Refuse(CodeBadRequest, "state %s was changed by %s after this run read it, so a rerun would work from an outdated value. %s", lock.Name, changedBy, advice)
}

// committedIn reports whether the run of a lock has committed its variable in a workspace, or in
// one that the workspace inherits from.
func (d *Decision) committedIn(lock *state.VariableLock, workspace string) bool {
	for w := range d.Lineage(workspace) {
		if l := d.VariableLock(lock.Run, w.ID, lock.Name); l != nil && l.Committed && l.Recurrence == lock.Recurrence {
			return true
		}
	}
	return false
}

// RunLocks returns the locks that e's run holds or waits for in e's workspace.
func (d *Decision) RunLocks(e *state.Execution) (locks []*state.VariableLock) {
	for lock := range d.ActiveVariableLocks(e.Run) {
		if lock.Workspace == e.Workspace {
			locks = append(locks, lock)
		}
	}
	return locks
}

// queueAdvanced reports whether a variable that e holds or waits for has changed since e was
// created. A long queue can outlast several node losses that its waiters did not cause.
func (d *Decision) queueAdvanced(e *state.Execution) bool {
	return e.Step == 1 && slices.ContainsFunc(d.RunLocks(e), func(lock *state.VariableLock) bool {
		x := d.Variable(lock.Workspace, lock.Name)
		return x != nil && x.SetAt >= e.CreatedAt
	})
}

// settleVariables releases the locks of the run or recurrence that ends with e's result. If e
// succeeded, its writes are committed.
func (d *Decision) settleVariables(e *state.Execution) {
	succeeded := e.Result.Type == state.ResultValue || e.Result.Type == state.ResultRecurred
	if e.Step != 1 || e.Result.Retry > 0 && !succeeded {
		return
	}
	for _, lock := range d.RunLocks(e) {
		wasHolder := !query.LockPending(&d.View, lock.Handle)
		released := *lock
		released.Ticket, released.Handle, released.Write = 0, "", nil
		if w := lock.Write; succeeded && w != nil && w.Attempt == e.Attempt {
			d.AddVersion(&state.Variable{Workspace: e.Workspace, Name: lock.Name, Value: &w.Value, Run: e.Run, Workflow: e.Module + "/" + e.Target})
			released.Committed = true
		}
		d.Put(&released)
		for _, w := range slices.Collect(d.Waiters(state.KindLock, lock.Handle)) {
			d.Delete(w)
		}
		if next := d.VariableHolder(lock.Workspace, lock.Name); next != nil && wasHolder {
			d.events = append(d.events, Event{Kind: EventLocked, Lock: next.Handle})
			for _, w := range slices.Collect(d.Waiters(state.KindLock, next.Handle)) {
				d.resolveWait(w)
			}
		}
	}
}

// Waive records that the run of a call does not depend on its success, on behalf of an execution in a
// workspace.
func (d *Decision) Waive(workspace, handle string) {
	e := query.Visible(&d.View, workspace, handle)
	if e != nil && !query.IsWaived(&d.View, e) {
		d.Put(query.FirstAttempt(&d.View, e).WithFacts(func(f *state.Facts) { f.Waived = true }))
	}
}

func HasFailed(v *state.View, id state.ExecutionID) bool {
	outcome := query.Outcome(v, id)
	return outcome != nil && outcome.Type.Failed()
}
