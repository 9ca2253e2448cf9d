package pyexec

import (
	"maps"
	"slices"
	"time"
)

const (
	// initialProcesses is the number of processes that a warm group starts without waiting.
	initialProcesses = 2
	// assumedSetup is the setup time of a warm group until it has been measured.
	assumedSetup = 5 * time.Second
	// A setup time below minSetup is not worth waiting for. maxSetup bounds each wait.
	minSetup, maxSetup = 100 * time.Millisecond, 30 * time.Second
)

// warmGroup limits the processes of a task with reuse_process=True, so that a burst of calls waits
// for warm processes instead of loading a model in one process per slot. The limit doubles whenever
// calls have been waiting for as long as the setup of a process takes. A sustained backlog
// therefore gets all slots, and calls that wait for each other cannot deadlock. It is guarded by
// the pool's mu.
type warmGroup struct {
	limit               int
	firstCall, warmCall time.Duration // the most recent durations of a process's first call and of a subsequent call
	backlogSince        time.Time     // zero if no call is held back
	timer               *time.Timer   // calls match when it is time to double the limit
}

// warmGroups holds back calls that should wait for a warm process.
type warmGroups struct {
	*common
	table      *executionTable
	reuse      *reusePool
	dispatcher interface{ dispatch() }

	byKey map[reuseKey]*warmGroup // guarded by mu
}

// getWarmGroup returns the warm group for key, creating it if necessary. mu must be held.
func (ws *warmGroups) getWarmGroup(key reuseKey) *warmGroup {
	if ws.byKey[key] == nil {
		maps.DeleteFunc(ws.byKey, func(k reuseKey, _ *warmGroup) bool {
			return ws.table.countRunning(k) == 0 &&
				!slices.ContainsFunc(ws.reuse.reusable, func(e *executor) bool { return e.history.kind == k }) &&
				!slices.ContainsFunc(ws.table.waiting, func(x *execution) bool { return x.kind == k })
		})
		ws.byKey[key] = &warmGroup{limit: initialProcesses}
	}
	return ws.byKey[key]
}

// record records the duration of a process's nth call.
func (g *warmGroup) record(n int, elapsed time.Duration) {
	if n == 1 {
		g.firstCall = elapsed
	} else {
		g.warmCall = elapsed
	}
}

// setupTime estimates how much longer a call takes in a new process than in a warm one.
func (g *warmGroup) setupTime() time.Duration {
	if g.firstCall == 0 {
		return assumedSetup
	}
	return min(g.firstCall-g.warmCall, maxSetup)
}

// mustWaitForWarm reports whether x must wait for a busy process instead of getting a new one.
// starting is the number of calls in its group that are already waiting for a new process. mu
// must be held.
func (ws *warmGroups) mustWaitForWarm(x *execution, starting int) bool {
	g := x.group
	if g == nil || g.setupTime() < minSetup {
		return false
	}
	processes := ws.table.countRunning(x.kind) + starting
	if processes < g.limit {
		return false
	}
	if g.backlogSince.IsZero() {
		g.backlogSince = time.Now()
	}
	remaining := g.setupTime() - time.Since(g.backlogSince)
	if remaining <= 0 {
		g.limit, g.backlogSince = 2*processes, time.Time{}
		return false
	}
	if g.timer == nil {
		g.timer = time.AfterFunc(remaining, func() {
			ws.mu.Lock()
			defer ws.mu.Unlock()
			ws.dispatcher.dispatch()
		})
	}
	g.timer.Reset(remaining)
	return true
}

// endBacklogs resets the groups that no longer have any calls held back. mu must be held.
func (ws *warmGroups) endBacklogs() {
	for _, g := range ws.byKey {
		if !g.backlogSince.IsZero() && !slices.ContainsFunc(ws.table.waiting, func(x *execution) bool { return x.held && x.group == g }) {
			g.backlogSince = time.Time{}
		}
	}
}
