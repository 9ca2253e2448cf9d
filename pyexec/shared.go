package pyexec

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// sharedProcess is a process that runs the calls of a target with share_process concurrently
// (sdk/coflux/_runtime/_shared_processes/_shared_process.py). It is in sharedProcesses while it has calls,
// and in reusePool otherwise. The pool's mu guards its fields.
type sharedProcess struct {
	*executor
	all     *sharedProcesses
	calls   map[string]*sharedCall   // by execution ID
	started int                      // the number of calls that it has received
	leases  map[supervisor.Lease]int // the number of calls with each lease
	lease   supervisor.Lease         // the lease that the supervisor has; Extra is -1 before the first
	overdue int                      // calls that have outlasted their grace period
	served  bool                     // a call has ended in it
	retired bool                     // it takes no more calls
	fenced  bool                     // it was killed because the lease of a call has expired
	exited  bool
	// blocker is the first overdue call. isPinged is set while the event loop owes an answer.
	blocker           string
	isPinged, isStuck bool
	// hasSecretValue is set once a call has received a value with a secret, which only that call masks.
	hasSecretValue atomic.Bool
	// ended holds the executions that may log after their end, by ID. See shared_late_logs.go.
	ended sync.Map
}

// callsPerSharedProcess is the number of calls after which a shared process is replaced.
const callsPerSharedProcess = 1_000_000

// stuckTimeout is how long the event loop of a process with an overdue call may be blocked.
const stuckTimeout = 30 * time.Second

// processAddress is the address of the messages that are about the process itself.
const processAddress = "-"

// sharedProcesses holds the processes that are running calls with share_process.
type sharedProcesses struct {
	*common
	table       *executionTable
	supervision *supervision

	processes    []*sharedProcess // those that have calls; guarded by mu
	stuckTimeout time.Duration    // overridden in tests
}

// joinShared starts x in the fullest process that has room for it, so that the others can empty. It
// reports whether there was one. mu must be held.
func (ss *sharedProcesses) joinShared(x *execution) bool {
	if ss.supervision.leaseExpired() { // the process would be killed, with the calls whose leases were extended
		return false
	}
	var fullest *sharedProcess
	for _, s := range ss.processes {
		hasRoom := !s.retired && !ss.table.pausedExecutors[s.executor] && len(s.calls) < x.kind.concurrent
		if s.history.kind == x.kind && hasRoom && (fullest == nil || len(s.calls) > len(fullest.calls)) {
			fullest = s
		}
	}
	if fullest != nil {
		fullest.start(x)
	}
	return fullest != nil
}

// openShared starts x in a new or idle process. mu must be held.
func (ss *sharedProcesses) openShared(e *executor, x *execution) {
	e.mu.Lock()
	if e.timer != nil {
		e.timer.Stop()
	}
	if e.guests == nil {
		e.guests = &sharedProcess{
			executor: e,
			all:      ss,
			calls:    map[string]*sharedCall{},
			leases:   map[supervisor.Lease]int{},
			lease:    supervisor.Lease{Extra: -1},
			exited:   e.dead,
		}
		e.history.kind, e.history.firstCallAt = x.kind, time.Now()
		e.replies.send([]byte(`{"method":"share","params":{}}` + "\n"))
		if x.limits.Memory > 0 {
			ss.wg.Go(func() { e.confine(x) })
		}
	}
	s := e.guests
	e.mu.Unlock()
	ss.processes = append(ss.processes, s)
	s.start(x)
}

// start adds a call. The pool's mu must be held.
func (s *sharedProcess) start(x *execution) {
	s.started++
	s.retired = s.retired || s.exited || s.started == x.kind.maxCalls || time.Since(s.history.firstCallAt) > maxProcessAge
	c := &sharedCall{process: s, number: s.started}
	name := s.pool.dirs.area.UnguessableName(fmt.Sprintf("%s-%d-values", s.name, c.number))
	e := &executor{server: s.server, work: s.work, temp: s.temp, valuesDir: filepath.Join(s.pool.dirs.area.Dir, name), host: s}
	c.guest = newGuest(x, e, c.send)
	e.proc, e.replies.jobSink = c, c.sendJob
	e.tryReuse = func(*execution, leftovers) bool { return true } // its exit follows its result
	s.calls[x.job.ExecutionID], s.pool.table.running[x] = c, e
	c.lease.Pausable = x.job.Pausable
	s.countLease(c.lease, 1)
	s.pool.wg.Go(func() {
		stack.Grow()
		e.assign(x)
		if !c.isSent.Load() {
			c.withdraw()
		}
	})
}

// countLease changes the number of calls with a lease. The process has the strictest terms of its
// calls, because only stopping it stops a call for certain. The pool's mu must be held.
func (s *sharedProcess) countLease(terms supervisor.Lease, n int) {
	if s.leases[terms] += n; s.leases[terms] == 0 {
		delete(s.leases, terms)
	}
	if len(s.leases) == 0 {
		return
	}
	strictest := supervisor.Lease{Extra: math.MaxInt64, Pausable: true}
	for l := range s.leases {
		strictest = supervisor.Lease{Extra: min(strictest.Extra, l.Extra), Pausable: strictest.Pausable && l.Pausable}
	}
	if strictest != s.lease {
		s.lease = strictest
		s.proc.Lease(strictest)
	}
}

// retireIfLocking keeps new calls away from a long one that holds locks, because the process would be
// killed at the end of their short leases. The pool's mu must be held.
func (s *sharedProcess) retireIfLocking() {
	if time.Since(s.history.firstCallAt) > LockLease/2 && s.proc.MayHoldLocks() {
		s.retired = true
	}
}

// receive handles a protocol line.
func (s *sharedProcess) receive(line []byte) {
	address, line, _ := bytes.Cut(line, []byte(" "))
	s.pool.mu.Lock()
	c := s.calls[string(address)]
	if string(address) == processAddress {
		s.retired, s.isPinged = true, s.isPinged && string(line) != "pong" // only a retired one is pinged
	}
	s.pool.mu.Unlock()
	switch {
	case c == nil:
		s.receiveLate(string(address), line)
	case string(line) == keepLine:
		s.keepLog(c.execution)
	case c.receive(line) && s.remove(c, true):
		c.end(c.execution.outcome(supervisor.ExitStatus{}))
	}
}

// remove takes a call out of the process, and reports whether it was still there.
func (s *sharedProcess) remove(c *sharedCall, hasRun bool) bool {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.calls[c.execution.job.ExecutionID] != c {
		return false
	}
	delete(s.calls, c.execution.job.ExecutionID)
	c.isRemoved.Store(true)
	s.countLease(c.lease, -1)
	if s.served = s.served || hasRun; c.isOverdue {
		s.overdue--
	}
	if c.graceTimer != nil {
		c.graceTimer.Stop()
	}
	if len(s.calls) > 0 {
		s.killIfOverdue()
		return true
	}
	s.all.processes = slices.DeleteFunc(s.all.processes, func(other *sharedProcess) bool { return other == s })
	if s.retired {
		s.closeInput()
	} else {
		s.pool.dispatcher.addIdle(s.executor, false)
	}
	return true
}

// killIfOverdue kills the process if it has only calls that refuse to end. The pool's mu must be held.
func (s *sharedProcess) killIfOverdue() {
	if s.overdue == len(s.calls) {
		s.kill()
	}
}

// watchLoop kills the process if its event loop stops responding, because its other calls could then
// never finish. The pool's mu must be held.
func (s *sharedProcess) watchLoop() {
	s.isPinged = true
	s.replies.send([]byte(processAddress + ` {"method":"ping"}` + "\n"))
	time.AfterFunc(s.all.stuckTimeout, func() {
		s.pool.mu.Lock()
		defer s.pool.mu.Unlock()
		switch {
		case s.exited || s.overdue == 0:
			s.blocker = ""
		case s.isPinged && !s.pool.table.pausedExecutors[s.executor]:
			s.isStuck = true
			s.kill()
		default:
			s.watchLoop()
		}
	})
}

// crashNote returns what to add to the errors of n calls that have been lost with the process. The
// pool's mu must be held.
func (s *sharedProcess) crashNote(n int) string {
	const next = "Each call gets its own process if it is retried"
	switch {
	case s.isStuck:
		return fmt.Sprintf(". Its event loop was blocked for %s after execution %s had outlasted its grace period. %s", s.all.stuckTimeout, s.blocker, next)
	case n > 1:
		return fmt.Sprintf(". It was shared by %d calls, any of which may be the cause. %s", n, next)
	}
	return ""
}

// onExit ends the calls of a process that has exited. It had read the given number of bytes.
func (s *sharedProcess) onExit(status supervisor.ExitStatus, read int) {
	s.pool.mu.Lock()
	s.exited, s.retired = true, true
	status.Fenced = status.Fenced || s.fenced
	served, calls := s.served, slices.Collect(maps.Values(s.calls))
	calls = slices.DeleteFunc(calls, func(c *sharedCall) bool { return !c.isSent.Load() }) // start withdraws those
	note := s.crashNote(len(calls))
	s.pool.mu.Unlock()
	for _, c := range calls {
		x := c.execution
		if served && c.offset >= read && !status.Fenced && !x.timedOut.Load() {
			c.withdraw() // the process exited before the call began
		} else if s.remove(c, false) {
			x.logIfNotUnwound(status)
			result := x.outcome(status)
			if result.Error != nil {
				result.Error.Message += note
			}
			c.end(result)
		}
	}
}

// sharedOutputPrefix marks output that cannot be attributed to a call.
const sharedOutputPrefix = "[shared process] "

// oldest returns the oldest running call, which logs the output of the process itself, or nil.
func (s *sharedProcess) oldest() *execution {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	var oldest *sharedCall
	for _, c := range s.calls {
		if c.isSent.Load() && !c.isStopping && (oldest == nil || c.number < oldest.number) {
			oldest = c
		}
	}
	if oldest == nil {
		return nil
	}
	return oldest.execution
}

// outputOwner is like oldest, but returns nil if the output may reveal another call's secret.
func (s *sharedProcess) outputOwner() *execution {
	x := s.oldest()
	if x == nil || !s.hasSecretValue.Load() {
		return x
	}
	x.call(func(h protocol.Caller) {
		h.WarnOnce(sharedOutputPrefix + "the output of subprocesses and threads is not logged, because a call in this process has received a value with a secret")
	})
	return nil
}

// warnIfFilesAreLeft replaces a process whose working directory has files. x.mu must be held.
func (s *sharedProcess) warnIfFilesAreLeft(x *execution) {
	if s.work.IsCleanSince(s.history.firstCallAt) {
		return
	}
	var leftover workdir.Leftovers
	_ = confine.AsOwner(s.work.Path, func() error {
		leftover = workdir.FindLeftovers(s.work.Path, map[string]bool{})
		return nil
	})
	if leftover.Count == 0 {
		return
	}
	s.pool.mu.Lock()
	s.retired = true
	s.pool.mu.Unlock()
	x.host.WarnOnce("calls of " + x.job.Target + " have written to their working directory. With share_process they share it, and can overwrite each other's files: use tempfile.mkdtemp() or TemporaryDirectory()")
}
