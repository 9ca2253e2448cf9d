package pyexec

import "slices"

// executionTable records which executions a pool has, and where they run. mu guards it.
type executionTable struct {
	*common

	executions      map[string]*execution // by execution ID
	waiting         []*execution          // waiting for an executor, oldest first
	running         map[*execution]*executor
	pausedExecutors map[*executor]bool // see pause.go
}

// isInUse reports whether a codebase has executions. mu must be held.
func (t *executionTable) isInUse(c *codebase) bool {
	for _, x := range t.executions {
		if x.codebase == c {
			return true
		}
	}
	return false
}

// markAllLost marks every execution as lost before processes are killed, and finalizes the
// executions that never started.
func (t *executionTable) markAllLost() {
	t.mu.Lock()
	for _, x := range t.executions {
		x.fenced.Store(true)
		x.killed.Store(true)
	}
	lost := t.dropWaiting()
	t.wg.Add(1)
	t.mu.Unlock()
	go func() {
		defer t.wg.Done()
		endLost(lost)
	}()
}

// dropWaiting empties the queue and returns its executions. mu must be held.
func (t *executionTable) dropWaiting() []*execution {
	lost := t.waiting
	t.waiting = nil
	return lost
}

// dequeueForFailure dequeues the execution that has waited longest for an executor of this fork
// server, unless enough executors are starting for all waiting executions. mu must be held.
func (t *executionTable) dequeueForFailure(fs *forkServer) *execution {
	n, first := 0, -1
	for i, x := range t.waiting {
		if x.server == fs {
			if n++; n == 1 {
				first = i
			}
		}
	}
	if n <= fs.starting {
		return nil
	}
	x := t.waiting[first]
	t.waiting = slices.Delete(t.waiting, first, first+1)
	return x
}

// attach records that x runs on e, and reports whether x may start.
func (t *executionTable) attach(x *execution, e *executor) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[x] = e
	return !x.killed.Load()
}

func (t *executionTable) executorOf(x *execution) *executor {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running[x]
}

// dequeue removes an execution from the queue and reports whether it was there. mu must be held.
func (t *executionTable) dequeue(x *execution) bool {
	n := len(t.waiting)
	t.waiting = slices.DeleteFunc(t.waiting, func(o *execution) bool { return o == x })
	return len(t.waiting) < n
}

// countRunning counts the running executions with the given key. mu must be held.
func (t *executionTable) countRunning(key reuseKey) (n int) {
	for x := range t.running {
		if x.kind == key {
			n++
		}
	}
	return n
}
