package variables

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// acquire adds e's run to the lock queue of a variable, unless it is already there. If the run
// holds the lock, the returned row has Read set.
func acquire(
	d *core.Decision,
	e *state.Execution,
	name string,
	request int64,
) (lock *state.VariableLock, held bool, err error) {
	switch {
	case e.Step != 1:
		return nil, false, core.Refuse(core.CodeBadRequest, "task %s cannot get or set state %s: only the workflow function can, because tasks are retried, reused and run in parallel. "+
			"Pass the value as an argument and return the new one, or read it with peek()", e.Target, name)
	case e.Result != nil:
		return nil, false, core.Refuse(core.CodeBadRequest, "%s cannot get or set state %s, because its run has already succeeded: a workflow that is a generator returns before its body runs", e.Target, name)
	}
	lock = d.VariableLock(e.Run, e.Workspace, name)
	if lock == nil || lock.Ticket == 0 {
		if lock, err = enqueue(d, e, name, request); err != nil {
			return nil, false, err
		}
	}
	if query.LockPending(&d.View, lock.Handle) {
		return lock, false, nil
	}
	if lock.Read > 0 && !lock.Unverified {
		return lock, true, nil
	}
	granted := *lock
	if lock.Unverified {
		if err := d.CheckRerun(lock); err != nil {
			return nil, false, err
		}
	}
	granted.Read = recordRead(d, e, name).Number
	granted.Unverified = false
	d.Put(&granted)
	return &granted, true, nil
}

// enqueue appends the run of e to the queue of a variable.
func enqueue(d *core.Decision, e *state.Execution, name string, request int64) (*state.VariableLock, error) {
	if len(d.RunLocks(e)) >= query.MaxRunVariables {
		return nil, core.Refuse(core.CodeTooLarge, "state %s cannot be used, because the run already uses the maximum of %d: keep related values in one state, as a dict", name, query.MaxRunVariables)
	}
	lock := &state.VariableLock{Run: e.Run, Workspace: e.Workspace, Name: name, Recurrence: e.RecurrenceStart, Ticket: 1, Handle: state.LockHandle(e.ID(), request)}
	for w := range d.Lineage(e.Workspace) { // a rerun also reuses the results of its base workspace
		if earlier := d.VariableLock(e.Run, w.ID, name); earlier != nil && earlier.Recurrence == e.RecurrenceStart {
			lock.Read, lock.Unverified, lock.Committed = earlier.Read, earlier.Read > 0, earlier.Committed
			break
		}
	}
	if last := d.LastInVariableQueue(e.Workspace, name); last != nil {
		if err := checkDeadlock(d, e, name); err != nil {
			return nil, err
		}
		lock.Ticket = last.Ticket + 1
	}
	d.Put(lock)
	return lock, nil
}

// checkDeadlock returns an error if a run in the variable's queue may have to wait for e. A run
// waits for the runs ahead of it in each of its queues, and is assumed to wait for its calls.
func checkDeadlock(d *core.Decision, e *state.Execution, name string) error {
	type blocker struct {
		root *state.Execution
		via  string // the variable through which root waits for e, or "" for e itself
	}
	pending, seen := []blocker{{root: e}}, map[string]bool{}
	visited := map[string]bool{} // by handle; everything behind such a lock is already pending
	for len(pending) > 0 {
		next := pending[0]
		pending = pending[1:]
		waiting, _ := query.TransitiveWaiters(&d.View, next.root)
		var runs []string
		for id := range waiting {
			if !seen[id.Run] && !hasStoppedWaiting(d, id) {
				seen[id.Run], runs = true, append(runs, id.Run)
			}
		}
		slices.Sort(runs)
		for _, run := range runs {
			for lock := range d.ActiveVariableLocks(run) {
				if lock.Workspace == e.Workspace && lock.Name == name {
					return deadlockError(d, lock, next.via)
				}
				for laterLock := range d.VariableQueue(lock.Workspace, lock.Name, lock.Ticket+1) {
					if visited[laterLock.Handle] {
						break
					}
					visited[laterLock.Handle] = true
					if root := query.LockRoot(&d.View, laterLock); root != nil {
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
func hasStoppedWaiting(d *core.Decision, id state.ExecutionID) bool {
	root := d.LatestAttempt(state.StepID{Run: id.Run, Number: 1})
	if root == nil || !query.FactsOf(root).Returned {
		return false
	}
	e := d.Execution(id)
	return id.Step == 1 || e == nil || e.Result != nil
}

// deadlockError returns the error for a request that would be queued behind the given lock, whose
// run is itself waiting for the requesting run: through the variable via, or as its caller if via
// is "".
func deadlockError(d *core.Decision, predecessor *state.VariableLock, via string) error {
	other := query.DescribeRun(&d.View, predecessor.Run)
	if via == "" {
		return core.Refuse(core.CodeBadRequest, "waiting for state %s could deadlock: %s has called this workflow, and keeps the lock until it ends. "+
			"Pass the value as an argument and return the new one, or read it with peek()", predecessor.Name, other)
	}
	return core.Refuse(core.CodeBadRequest, "waiting for state %s would deadlock: %s is ahead in the lock queue, and cannot end until state %s is released. "+
		"Access state values in the same order in every workflow", predecessor.Name, other, via)
}

// waitFor returns the response that makes e wait for a lock. If e's process would prevent a run
// ahead of it from resuming, a durable workflow releases the process, and a non-durable workflow is
// refused.
func waitFor(d *core.Decision, e *state.Execution, lock *state.VariableLock) (AccessResponse, error) {
	predecessor, limit := blockedByLimit(d, e, lock)
	if predecessor != nil && !d.Step(e.ID().StepID()).Durable {
		return AccessResponse{}, core.Refuse(
			core.CodeBadRequest,
			"waiting for state %s would deadlock: %s has the lock first, and cannot resume while this run uses up the concurrency limit '%s'. "+
				"Remove the limit, because the lock already serializes the runs, or set durable=True", lock.Name, query.DescribeRun(&d.View, predecessor.Run), limit)
	}
	if predecessor != nil && core.KeepsLimits(e) {
		return AccessResponse{}, core.Refuse(
			core.CodeBadRequest,
			"waiting for state %s would deadlock: %s has the lock first, and cannot resume while this run keeps the concurrency limit '%s'. "+
				"Remove keep_limits=True, because the lock already serializes the runs", lock.Name, query.DescribeRun(&d.View, predecessor.Run), limit)
	}
	return AccessResponse{Variable: &VariableResponse{Wait: lock.Handle, Suspend: predecessor != nil}}, nil
}

// blockedByLimit returns a workflow that is ahead of e in a queue and has no process, and the name
// of one of its concurrency limits that e and other lock waiters have exhausted. It returns nil if
// there is no such workflow.
func blockedByLimit(d *core.Decision, e *state.Execution, lock *state.VariableLock) (*state.Execution, string) {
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
		if slices.ContainsFunc(d.RunLocks(other), func(l *state.VariableLock) bool { return query.LockPending(&d.View, l.Handle) }) {
			for _, name := range h.Limits() {
				waiters[name]++
			}
		}
	}
	limits := query.NewDeclaredLimits(&d.View)
	exhausted := slices.DeleteFunc(hold.Limits(), func(name string) bool { return waiters[name] < limits.Bound(e.Workspace, name).MaxConcurrency })
	for predecessor := range d.VariableQueue(lock.Workspace, lock.Name, 0) {
		if predecessor.Run == e.Run || len(exhausted) == 0 {
			break
		}
		if root := query.LockRoot(&d.View, predecessor); root != nil && root.Session == "" {
			for _, name := range limits.NamesFor(root) {
				if slices.Contains(exhausted, name) && !slices.Contains(root.KeptLimits, name) {
					return root, name
				}
			}
		}
	}
	return nil, ""
}
