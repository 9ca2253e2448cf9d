package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// effect records what one process actually did, independently of the engine.
type effect struct {
	execution, node string
	// end is when the process last ran. It is 0 while it is running, but not while it is paused.
	start, end time.Duration
	resumes    int
	killed     bool
	outcome    string // a value, or "!" and an error
	// holdsLock reports that it has taken a lock that all attempts of its step need. It keeps that during
	// a pause, until diedAt.
	holdsLock bool
	diedAt    time.Duration
}

// effects records the processes of a cluster in start order.
type effects struct {
	mu       sync.Mutex // guards all, and the entries
	all      []*effect
	observed []observedOutcome
}

// observedOutcome is an outcome that a process received.
type observedOutcome struct{ reader, execution, status, value string }

func (l *effects) recordStart(execution, node string, at time.Duration) *effect {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &effect{execution: execution, node: node, start: at}
	l.all = append(l.all, e)
	return e
}

func (l *effects) finish(e *effect, at time.Duration, killed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.end, e.killed = cmp.Or(e.end, at), killed
}

func (l *effects) recordDeath(e *effect, at time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.diedAt = at
}

func (l *effects) recordLock(e *effect) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.holdsLock = true
}

func (l *effects) holdsLock(e *effect) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return e.holdsLock
}

func (l *effects) recordResume(e *effect) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.end, e.resumes = 0, e.resumes+1
}

// setOutcome records the outcome that a process reported before it ended.
func (l *effects) setOutcome(e *effect, outcome string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.outcome = outcome
}

func (l *effects) list() []effect {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]effect, len(l.all))
	for i, e := range l.all {
		out[i] = *e
	}
	return out
}

// forExecution returns the processes of one execution in start order.
func (l *effects) forExecution(execution string) (out []effect) {
	for _, e := range l.list() {
		if e.execution == execution {
			out = append(out, e)
		}
	}
	return out
}

// simRunner replaces pyexec.Pool. Its processes are Go functions, and a simulated supervisor pauses
// or kills them at the deadline even if the node is frozen.
type simRunner struct {
	node *simNode

	mu            sync.Mutex // guards the fields below
	processes     map[string]*simProcess
	fenced        bool // Run refuses until Revive
	exited        bool // the node's process has ended
	unsupervised  bool // the supervisor has been removed
	ignoresAborts bool
	deadline      time.Duration
	timer         *time.Timer
	extensions    map[string]time.Duration // lease extensions beyond deadline, by execution
}

var _ agent.Runner = (*simRunner)(nil)

// Run starts a process; see pyexec.Pool.
func (r *simRunner) Run(job protocol.Job, host protocol.Caller) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.exited:
		return pyexec.ErrStopped
	case r.fenced:
		return pyexec.ErrFenced
	case r.processes[job.ExecutionID] != nil:
		return fmt.Errorf("execution %s is already running", job.ExecutionID)
	case r.deadline > 0 && r.node.c.clock() >= r.deadline:
		r.node.c.wg.Go(host.Lost)
		return nil
	}
	p := &simProcess{runner: r, job: job, host: host, dead: make(chan struct{}), ready: make(chan struct{}, 1)}
	p.effect = r.node.c.effects.recordStart(job.ExecutionID, r.node.name, r.node.c.clock())
	r.processes[job.ExecutionID] = p
	r.armLocked()
	r.node.c.wg.Go(p.main)
	r.node.c.wg.Go(p.readLoop)
	return nil
}

// Kill kills one process without a result.
func (r *simRunner) Kill(execution string) {
	r.mu.Lock()
	p, isIgnored := r.processes[execution], r.ignoresAborts
	r.mu.Unlock()
	if p != nil && !isIgnored {
		p.kill(false)
	}
}

// ignoreAborts makes Kill do nothing, as if its signal were delayed.
func (r *simRunner) ignoreAborts() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ignoresAborts = true
}

func (r *simRunner) Interrupt(execution string) { r.Kill(execution) }

// KillAll fences the node. It blocks while the node is frozen.
func (r *simRunner) KillAll() {
	if r.node.c.simNet.waitThawed(r.node.exited, r.node.name) {
		r.fence()
	}
}

// fence kills every process and refuses new ones.
func (r *simRunner) fence() {
	r.mu.Lock()
	r.fenced = true
	processes := r.processes
	r.processes = map[string]*simProcess{}
	r.mu.Unlock()
	for _, p := range processes {
		p.kill(true)
	}
}

// AliveUntil sets the time at which the supervisor expires the leases.
func (r *simRunner) AliveUntil(nanos int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.fenced {
		r.deadline = time.Duration(nanos)
		r.armLocked()
	}
}

// Extend lengthens the lease of an execution in the supervisor.
func (r *simRunner) Extend(execution string, extension time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.extensions[execution] = extension
	r.armLocked()
}

// KillExpired kills executions whose leases have expired. It blocks while the node is frozen.
func (r *simRunner) KillExpired(executions []string) {
	if !r.node.c.simNet.waitThawed(r.node.exited, r.node.name) {
		return
	}
	for _, p := range r.find(executions) {
		p.kill(true)
	}
}

// Expire pauses or kills executions whose leases have expired. It blocks while the node is frozen.
func (r *simRunner) Expire(executions []string) {
	if r.node.c.simNet.waitThawed(r.node.exited, r.node.name) {
		for _, p := range r.find(executions) {
			p.expire()
		}
	}
}

func (r *simRunner) find(executions []string) (found []*simProcess) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range executions {
		if p := r.processes[id]; p != nil {
			found = append(found, p)
		}
	}
	return found
}

func (r *simRunner) MayHoldLocks(execution string) bool {
	found := r.find([]string{execution})
	return len(found) > 0 && r.node.c.effects.holdsLock(found[0].effect)
}

// pauseLimit returns how long a process may stay paused from now on.
func (r *simRunner) pauseLimit(p *simProcess) time.Duration {
	if !r.node.c.effects.holdsLock(p.effect) {
		return pyexec.PauseLimit
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	terms := supervisor.Lease{Extra: r.extensions[p.job.ExecutionID]}
	return min(pyexec.PauseLimit, terms.LockLimit()-max(0, r.node.c.clock()-r.deadline))
}

// Paused lists the paused executions.
func (r *simRunner) Paused() (executions []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, p := range r.processes {
		if p.isPaused() {
			executions = append(executions, id)
		}
	}
	slices.Sort(executions)
	return executions
}

// Resume lets executions continue. It blocks while the node is frozen.
func (r *simRunner) Resume(executions []string, until int64) {
	if !r.node.c.simNet.waitThawed(r.node.exited, r.node.name) || r.node.c.clock() >= time.Duration(until) {
		return
	}
	for _, p := range r.find(executions) {
		p.resume()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.armLocked()
}

// armLocked sets the supervisor's timer to the next lease expiry. mu must be held.
func (r *simRunner) armLocked() {
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.exited || r.unsupervised || r.deadline == 0 {
		return
	}
	next := time.Duration(math.MaxInt64)
	for id, p := range r.processes {
		if !p.isDead() && !p.isPaused() {
			next = min(next, r.deadline+r.extensions[id])
		}
	}
	if next < math.MaxInt64 {
		r.timer = time.AfterFunc(next-r.node.c.clock(), r.expireLeases)
	}
}

// disarm removes the supervisor.
func (r *simRunner) disarm() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsupervised = true
	if r.timer != nil {
		r.timer.Stop()
	}
}

// expireLeases pauses or kills the processes whose leases have expired, as the supervisor does.
func (r *simRunner) expireLeases() {
	r.mu.Lock()
	var expired []*simProcess
	for id, p := range r.processes {
		if !r.fenced && !r.exited && r.deadline > 0 && r.node.c.clock() >= r.deadline+r.extensions[id] {
			expired = append(expired, p)
		}
	}
	r.mu.Unlock()
	for _, p := range expired {
		p.expire()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.armLocked()
}

// Revive puts the runner back into service.
func (r *simRunner) Revive(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.exited {
		return pyexec.ErrStopped
	}
	r.fenced = false
	return nil
}

// crash simulates a crash of the node's process. Its supervisor kills all task processes and sends
// no report.
func (r *simRunner) crash() {
	r.mu.Lock()
	r.exited = true
	if r.timer != nil {
		r.timer.Stop()
	}
	r.mu.Unlock()
	r.fence()
}

func (r *simRunner) Memory(string, bool) (int64, bool) { return 0, false }
