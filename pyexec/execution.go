package pyexec

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// execution is one job with its host. mu is held during each call to the host, which serializes the
// calls. Because Log may block for a long time, kill does not acquire it.
type execution struct {
	keepsProcess bool // release-waiting does not apply

	job  protocol.Job
	host protocol.Caller
	pool *services
	exec *executor // set before the job is written

	limits   confine.Limits // the node's and the target's limits combined
	codebase *codebase      // contains its module
	snapshot string         // the code it runs; empty for the live files
	env      ImportEnv      // the variables that its import sees
	envKey   string         // env.key()
	server   *forkServer    // source of its executor; guarded by the pool's mu
	kind     reuseKey       // determines which executions may share a process
	group    *warmGroup     // nil unless its task reuses processes
	held     bool           // waiting for a warm process; guarded by the pool's mu
	warnings []string       // written to the run's log

	cpus float64 // CPUs that the target needs; 0 if unspecified

	inGroup bool                   // its target has a process group
	detach  atomic.Pointer[func()] // takes the place of stopping its process; see onEndAttempt

	checksIsolation bool        // see isolation.go
	logsAfterEnd    atomic.Bool // see shared_late_logs.go

	// These fields are for handover.go.
	isWorkflow  bool
	hasSIGTERM  atomic.Bool
	hasReturned atomic.Bool               // the function has ended, and has no open stream
	timesOutAt  atomic.Pointer[time.Time] // nil without a timeout

	leaseExtension atomic.Int64 // from Extend

	slowImport atomic.Pointer[string] // see slow_imports.go

	childOOM    atomic.Bool // the OOM kill of a subprocess was logged
	killed      atomic.Bool // the host receives no more calls except the final one
	fenced      atomic.Bool // the last call to the host is Lost
	timedOut    atomic.Bool
	cancelled   atomic.Bool          // it will not continue elsewhere
	cleansUp    atomic.Bool          // a timeout starts its clean-up
	interrupted atomic.Bool          // its function is unwinding, so its output is logged even if it was killed
	suspension  atomic.Pointer[slot] // the reply to its suspend request, unless that was refused
	cancelTimer func() bool          // nil without a timeout
	startedAt   time.Time            // when it got its process

	mu            sync.Mutex
	done          bool             // the host has the result
	ended         bool             // its process has exited
	batchResult   *protocol.Result // the result of a batch in which a call has timed out
	files         map[string]bool  // working directory files not to log; see leftover_files.go
	createdAssets bool             // it has created assets from files
	workDirClean  bool             // its working directory is unchanged

	// mu also guards these. earlierUsage is that of a batch's dead processes, and part of usage.
	batch               batchState
	usage, earlierUsage protocol.Usage

	streams openStreams

	afterExport atomic.Pointer[func()] // terminates its process once; nil unless it has a span

	linesMu sync.Mutex           // taken before mu
	lines   map[int]*partialLine // by process
}

// call calls f with the host, unless the execution was killed. It is used for all calls except the
// final ones.
func (x *execution) call(f func(protocol.Caller)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.killed.Load() {
		f(x.host)
	}
}

// output logs a line captured from a descriptor.
func (x *execution) output(level int, line string) {
	x.sendLog(logMessage{Level: level, Template: &line})
}

func (x *execution) sendLog(m logMessage) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.killed.Load() || x.interrupted.Load() && !x.fenced.Load() && !x.ended || x.ended && x.logsAfterEnd.Load() {
		if host, ok := x.host.(protocol.InlineCaller); ok && m.Call != 0 {
			host.LogInline(m.Call, m.Level, m.Template, m.Values)
		} else {
			x.host.Log(m.Level, m.Template, m.Values)
		}
	}
}

// deliver forwards the result after all output that preceded it. The process is then reused or
// exits on its own.
//
// Non-daemon threads and exit handlers keep running for a while, as in plain Python, so that they
// can upload, flush and report. The SDK terminates the process when their grace period
// (Config.Linger) expires, because it has the names of the threads. If that fails, the pool kills
// the process.
func (x *execution) deliver(r protocol.Result, linger time.Duration, left leftovers) {
	x.hasReturned.Store(!x.streams.anyOpen())
	x.exec.drainOutput()
	x.endLines()
	x.reportResult(r)
	if !x.streams.outlivesResult(r, linger) && !x.exec.tryReuse(x, left) {
		x.exec.allowExit(x, linger)
	}
}

// deliverError delivers a failure that user code did not raise.
func (x *execution) deliverError(message string) {
	x.deliver(protocol.Result{Error: internalError(message)}, 0, leftovers{})
}

// reportResult passes the result to the host, unless the host already has one or the execution was
// killed or timed out.
func (x *execution) reportResult(r protocol.Result) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.done && !x.killed.Load() && !x.timedOut.Load() {
		x.logLeftoverFiles()
		x.logDeployedWrites()
		x.done = true
		x.stopTimer()
		x.host.Result(r)
	} else if r.Release != nil {
		r.Release()
	}
}

func (x *execution) finished() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.done
}

func (x *execution) stopTimer() {
	if x.cancelTimer != nil {
		x.cancelTimer()
	}
}

// kill ends the execution without a result. If fence is set, the last call to the host is Lost.
func (x *execution) kill(fence bool) {
	if fence {
		x.fenced.Store(true)
	}
	x.killed.Store(true)
	e := x.pool.table.executorOf(x)
	switch suspension := x.suspension.Load(); {
	case e == nil:
	case fence:
		e.stop(x, e.kill)
	case x.interrupted.Load(): // its grace period has begun
	case x.detach.Load() != nil:
		(*x.detach.Load())()
	case suspension != nil:
		suspension.reply(struct{}{}, nil) // the leader's abort may arrive before its reply
		e.stop(x, e.closeInput)
	default:
		e.stop(x, func() { e.terminateAfterExport(x) })
	}
}

// end is called once, when the process and its descendants have exited and all their output has
// been handled.
func (x *execution) end(r protocol.Result) {
	x.endLines()
	x.mu.Lock()
	x.stopTimer()
	x.logLeftoverFiles() // including files written after the result
	if !x.done {
		x.logDeployedWrites()
	}
	if !x.done && !x.killed.Load() {
		x.done = true
		if x.batchResult != nil {
			r = *x.batchResult
			r.Release = x.exec.hold(r.Value)
		}
		x.host.Result(r)
	}
	if x.exec != nil {
		x.host.ReleaseFiles(x.exec.hold(nil))
		x.releaseBatchFiles()
	}
	x.ended = true
	lost := !x.done && x.fenced.Load()
	x.killed.Store(true)
	x.mu.Unlock()
	x.pool.dispatcher.removeExecution(x)
	if lost {
		x.host.Lost()
		return
	}
	x.host.Terminated()
}

// outcome returns the result of an execution whose process exited without one.
func (x *execution) outcome(s supervisor.ExitStatus) protocol.Result {
	if s.PauseFailure != "" {
		x.output(logWarning, "the lease of this attempt expired, and it was killed because "+s.PauseFailure)
	}
	if s.Fenced {
		x.fenced.Store(true)
		x.killed.Store(true)
	}
	if x.timedOut.Load() {
		return protocol.Result{Timeout: true}
	}
	exitErr := internalError(fmt.Sprintf("EOF: the process ended without a result (%s)", s.Explain(x.limits)))
	exitErr.Crashed, exitErr.Terminated = true, s.Signal == int(syscall.SIGTERM)
	if s.Shortage != nil {
		exitErr.Shortage = s.Shortage.Resource
	}
	return protocol.Result{Error: exitErr}
}

func internalError(text string) *protocol.Error {
	return &protocol.Error{Type: protocol.TypeInternal, Message: text}
}
