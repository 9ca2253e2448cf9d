package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// acquire adds e's run to the lock queue of a variable, unless it is already there. If the run
// holds the lock, the returned row has Read set.
func (d *Decision) acquire(e *state.Execution, name string, request int64) (lock *state.VariableLock, held bool, err error) {
	switch {
	case e.Step != 1:
		return nil, false, Refuse(CodeBadRequest, "task %s cannot get or set state %s: only the workflow function can, because tasks are retried, reused and run in parallel. "+
			"Pass the value as an argument and return the new one, or read it with peek()", e.Target, name)
	case e.Result != nil:
		return nil, false, Refuse(CodeBadRequest, "%s cannot get or set state %s, because its run has already succeeded: a workflow that is a generator returns before its body runs", e.Target, name)
	}
	lock = d.VariableLock(e.Run, e.Workspace, name)
	if lock == nil || lock.Ticket == 0 {
		if lock, err = d.enqueue(e, name, request); err != nil {
			return nil, false, err
		}
	}
	if LockPending(&d.View, lock.Handle) {
		return lock, false, nil
	}
	if lock.Read > 0 && !lock.Unverified {
		return lock, true, nil
	}
	granted := *lock
	if lock.Unverified {
		if err := d.checkRerun(lock); err != nil {
			return nil, false, err
		}
	}
	granted.Read, granted.Unverified = d.recordRead(e, name).Number, false
	d.Put(&granted)
	return &granted, true, nil
}

// enqueue appends the run of e to the queue of a variable.
func (d *Decision) enqueue(e *state.Execution, name string, request int64) (*state.VariableLock, error) {
	if len(d.runLocks(e)) >= MaxRunVariables {
		return nil, Refuse(CodeTooLarge, "state %s cannot be used, because the run already uses the maximum of %d: keep related values in one state, as a dict", name, MaxRunVariables)
	}
	lock := &state.VariableLock{Run: e.Run, Workspace: e.Workspace, Name: name, Recurrence: e.RecurrenceStart, Ticket: 1, Handle: state.LockHandle(e.ID(), request)}
	for w := range d.Lineage(e.Workspace) { // a rerun also reuses the results of its base workspace
		if earlier := d.VariableLock(e.Run, w.ID, name); earlier != nil && earlier.Recurrence == e.RecurrenceStart {
			lock.Read, lock.Unverified, lock.Committed = earlier.Read, earlier.Read > 0, earlier.Committed
			break
		}
	}
	if last := d.LastInVariableQueue(e.Workspace, name); last != nil {
		if err := d.checkDeadlock(e, name); err != nil {
			return nil, err
		}
		lock.Ticket = last.Ticket + 1
	}
	d.Put(lock)
	return lock, nil
}

// runLocks returns the locks that e's run holds or waits for in e's workspace.
func (d *Decision) runLocks(e *state.Execution) (locks []*state.VariableLock) {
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
	return e.Step == 1 && slices.ContainsFunc(d.runLocks(e), func(lock *state.VariableLock) bool {
		x := d.Variable(lock.Workspace, lock.Name)
		return x != nil && x.SetAt >= e.CreatedAt
	})
}

// LockPending reports whether handle refers to a lock that another run holds.
func LockPending(v *state.View, handle string) bool {
	lock := v.VariableLockByHandle(handle)
	return lock != nil && v.VariableHolder(lock.Workspace, lock.Name).Run != lock.Run
}

// checkDeadlock returns an error if a run in the variable's queue may have to wait for e. A run
// waits for the runs ahead of it in each of its queues, and is assumed to wait for its calls.
func (d *Decision) checkDeadlock(e *state.Execution, name string) error {
	type blocker struct {
		root *state.Execution
		via  string // the variable through which root waits for e, or "" for e itself
	}
	pending, seen := []blocker{{root: e}}, map[string]bool{}
	visited := map[string]bool{} // by handle; everything behind such a lock is already pending
	for len(pending) > 0 {
		next := pending[0]
		pending = pending[1:]
		waiting, _ := TransitiveWaiters(&d.View, next.root)
		var runs []string
		for id := range waiting {
			if !seen[id.Run] && !d.hasStoppedWaiting(id) {
				seen[id.Run], runs = true, append(runs, id.Run)
			}
		}
		slices.Sort(runs)
		for _, run := range runs {
			for lock := range d.ActiveVariableLocks(run) {
				if lock.Workspace == e.Workspace && lock.Name == name {
					return d.deadlockError(lock, next.via)
				}
				for laterLock := range d.VariableQueue(lock.Workspace, lock.Name, lock.Ticket+1) {
					if visited[laterLock.Handle] {
						break
					}
					visited[laterLock.Handle] = true
					if root := lockRoot(&d.View, laterLock); root != nil {
						pending = append(pending, blocker{root, lock.Name})
					}
				}
			}
		}
	}
	return nil
}

// hasStoppedWaiting reports whether a caller cannot delay the end of its run for the sake of a child
// workflow. Once the function of a run has returned, only its unfinished tasks can.
func (d *Decision) hasStoppedWaiting(id state.ExecutionID) bool {
	root := d.LatestAttempt(state.StepID{Run: id.Run, Number: 1})
	if root == nil || !FactsOf(root).Returned {
		return false
	}
	e := d.Execution(id)
	return id.Step == 1 || e == nil || e.Result != nil
}

// deadlockError returns the error for a request that would be queued behind the given lock, whose
// run is itself waiting for the requesting run: through the variable via, or as its caller if via
// is "".
func (d *Decision) deadlockError(predecessor *state.VariableLock, via string) error {
	other := DescribeRun(&d.View, predecessor.Run)
	if via == "" {
		return Refuse(CodeBadRequest, "waiting for state %s could deadlock: %s has called this workflow, and keeps the lock until it ends. "+
			"Pass the value as an argument and return the new one, or read it with peek()", predecessor.Name, other)
	}
	return Refuse(CodeBadRequest, "waiting for state %s would deadlock: %s is ahead in the lock queue, and cannot end until state %s is released. "+
		"Access state values in the same order in every workflow", predecessor.Name, other, via)
}

// waitFor returns the response that makes e wait for a lock. If e's process would prevent a run
// ahead of it from resuming, a durable workflow releases the process, and a non-durable workflow is
// refused.
func (d *Decision) waitFor(e *state.Execution, lock *state.VariableLock) (Response, error) {
	predecessor, limit := d.blockedByLimit(e, lock)
	if predecessor != nil && !d.Step(e.ID().StepID()).Durable {
		return Response{}, Refuse(CodeBadRequest, "waiting for state %s would deadlock: %s has the lock first, and cannot resume while this run uses up the concurrency limit '%s'. "+
			"Remove the limit, because the lock already serializes the runs, or set durable=True", lock.Name, DescribeRun(&d.View, predecessor.Run), limit)
	}
	if predecessor != nil && keepsLimits(e) {
		return Response{}, Refuse(CodeBadRequest, "waiting for state %s would deadlock: %s has the lock first, and cannot resume while this run keeps the concurrency limit '%s'. "+
			"Remove keep_limits=True, because the lock already serializes the runs", lock.Name, DescribeRun(&d.View, predecessor.Run), limit)
	}
	return Response{Variable: &VariableResponse{Wait: lock.Handle, Suspend: predecessor != nil}}, nil
}

// blockedByLimit returns a workflow that is ahead of e in a queue and has no process, and the name
// of one of its concurrency limits that e and other lock waiters have exhausted. It returns nil if
// there is no such workflow.
func (d *Decision) blockedByLimit(e *state.Execution, lock *state.VariableLock) (*state.Execution, string) {
	hold := d.Hold(e)
	if hold == nil || hold.Names == "" {
		return nil, ""
	}
	waiters := map[string]int{} // by limit
	for h := range d.Holds() {
		id, _ := state.ParseExecutionID(h.Execution)
		other := d.Execution(id)
		if other == nil || other.Step != 1 || other.Result != nil || other.Workspace != e.Workspace {
			continue
		}
		if slices.ContainsFunc(d.runLocks(other), func(l *state.VariableLock) bool { return LockPending(&d.View, l.Handle) }) {
			for _, name := range h.Limits() {
				waiters[name]++
			}
		}
	}
	limits := NewDeclaredLimits(&d.View)
	exhausted := slices.DeleteFunc(hold.Limits(), func(name string) bool { return waiters[name] < limits.Bound(e.Workspace, name).MaxConcurrency })
	for predecessor := range d.VariableQueue(lock.Workspace, lock.Name, 0) {
		if predecessor.Run == e.Run || len(exhausted) == 0 {
			break
		}
		if root := lockRoot(&d.View, predecessor); root != nil && root.Session == "" {
			for _, name := range limits.NamesFor(root) {
				if slices.Contains(exhausted, name) && !slices.Contains(root.KeptLimits, name) {
					return root, name
				}
			}
		}
	}
	return nil, ""
}

// lockRoot returns the latest attempt of the workflow that holds or waits for a lock.
func lockRoot(v *state.View, lock *state.VariableLock) *state.Execution {
	latest := v.LatestAttempt(state.StepID{Run: lock.Run, Number: 1})
	if latest == nil || latest.Workspace == lock.Workspace {
		return latest
	}
	for e := range v.AttemptsBefore(latest.ID()) {
		if e.Workspace == lock.Workspace {
			return e
		}
	}
	return nil
}

// settleVariables releases the locks of the run or recurrence that ends with e's result. If e
// succeeded, its writes are committed.
func (d *Decision) settleVariables(e *state.Execution) {
	succeeded := e.Result.Type == state.ResultValue || e.Result.Type == state.ResultRecurred
	if e.Step != 1 || e.Result.Retry > 0 && !succeeded {
		return
	}
	for _, lock := range d.runLocks(e) {
		wasHolder := !LockPending(&d.View, lock.Handle)
		released := *lock
		released.Ticket, released.Handle, released.Write = 0, "", nil
		if w := lock.Write; succeeded && w != nil && w.Attempt == e.Attempt {
			d.addVersion(&state.Variable{Workspace: e.Workspace, Name: lock.Name, Value: &w.Value, Run: e.Run, Workflow: e.Module + "/" + e.Target})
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

// awaitedLock is the lock of a variable, and the workflow that holds it.
type awaitedLock struct {
	Name   string
	Holder state.ExecutionID
}

// AwaitedLocks returns the locks that an execution waits for.
func AwaitedLocks(v *state.View, e *state.Execution) (locks []awaitedLock) {
	if e.Step != 1 || e.Session == "" && e.Wait == state.WaitNone {
		return nil
	}
	for lock := range v.ActiveVariableLocks(e.Run) {
		holder := v.VariableHolder(lock.Workspace, lock.Name)
		if root := lockRoot(v, holder); lock.Workspace == e.Workspace && holder.Run != e.Run && root != nil {
			locks = append(locks, awaitedLock{lock.Name, root.ID()})
		}
	}
	return locks
}
