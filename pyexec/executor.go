package pyexec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

const (
	maxLine       = 256 << 20 // a longer protocol line ends the execution; such values belong in files
	maxOutputLine = 64 << 10  // a longer output line is split
	readyTimeout  = 60 * time.Second
	tailSize      = 2 << 10 // output kept from before an executor gets a job
)

// process runs an executor. It is a supervisor.Process or a guest.
type process interface {
	PID() int
	Kill()
	Terminate()
	Interrupt()
	KillStrays() error
	Lease(terms supervisor.Lease)
	Expire()
	Resume(until int64)
	Confine(memory int64, cpus float64) error
	Measure() supervisor.Usage
	Base() int64
	Activity() (supervisor.Activity, bool)
	Resample()
	MayHoldLocks() bool
}

// executor is one process with its pipes, or a guest. It runs at most one execution at a time, unless
// it is shared by guests. mu guards the fields below it.
type executor struct {
	pool             *services
	name             string // also names its directories
	work             workdir.Dir
	temp             workdir.Dir // for temporary files
	valuesDir        string      // for value files; created by the SDK on demand, removed at the end
	generation       int
	serverGeneration int       // see generationOf; guarded by the pool's mu
	idleSince        time.Time // when it last became reusable; guarded by the pool's mu
	server           *forkServer
	proc             process
	proto            *pipes.Tap
	out, err         *pipes.Tap
	replies          *replies
	readyCh          chan error                       // receives one value, nil if the executor can take a job
	tryReuse         func(*execution, leftovers) bool // the reuse method; avoids an initialization cycle with handlers
	exited           chan struct{}
	host             *sharedProcess // the process that a guest runs in; nil for a test's thread

	index    int                       // its number in its process group; set before its first job, with the pool's mu held
	groupEnv atomic.Pointer[ImportEnv] // nil unless it belongs to a process group

	mu            sync.Mutex
	ready         bool
	nextProtocol  bool // it uses the newer protocol version
	execution     *execution
	guests        *sharedProcess // nil unless it has been opened as a shared process
	dead          bool
	fileHolds     int      // unreleased calls of hold
	cleanup       func()   // removes the process's files once it has exited and fileHolds is 0
	shared        []string // node files shared with the process; see shared_files.go
	expiredShared []string // shared files that are removed once fileHolds is 0
	tail          []byte
	timer         *time.Timer
	history       processHistory
}

func (e *executor) launch(sp *supervisor.Client, serverID uint64) error {
	thirdParty := e.server.py.thirdParty
	ps, err := pipes.New(thirdParty)
	if err != nil {
		return err
	}
	defer ps.CloseChild()
	if e.replies, err = newReplies(ps.CmdW, ps.InputGauge()); err != nil {
		ps.CloseAll()
		return err
	}
	if e.proto, err = pipes.NewTap(ps.ProtoR, maxLine, false); err != nil {
		ps.CloseAll()
		return err
	}
	e.proto.OnLine, e.proto.OnLineTooLong = e.onLine, e.onLineTooLong
	if e.err, err = pipes.NewTap(ps.ErrR, maxOutputLine, true); err != nil {
		ps.CloseAll()
		return err
	}
	e.err.OnLine = func(line []byte) { e.onOutput(3, line) }
	e.err.BeforeRead = e.proto.Drain // messages that were sent before this output come first
	if !thirdParty {
		if e.out, err = pipes.NewTap(ps.OutR, maxOutputLine, true); err != nil {
			ps.CloseAll()
			return err
		}
		e.out.OnLine = func(line []byte) { e.onOutput(1, line) }
		e.out.BeforeRead = e.proto.Drain
	}
	started := make(chan struct{})
	proc, err := sp.Spawn(e.spec(serverID, ps.ChildFiles(thirdParty, e.pool.supervision.null)), func(s supervisor.ExitStatus) {
		go func() {
			stack.Grow()
			<-started
			e.onExit(s)
		}()
	})
	if err != nil {
		ps.CloseAll()
		return err
	}
	e.proc = proc
	e.timer = time.AfterFunc(readyTimeout, e.kill)
	go func() {
		stack.Grow()
		e.proto.Pump()
	}()
	go e.err.Pump()
	if e.out != nil {
		go e.out.Pump()
	}
	close(started)
	return nil
}

// assign gives the executor a job, after readyCh has delivered nil. It returns false if the
// executor is already dead.
func (e *executor) assign(x *execution) bool {
	if !e.take(x) {
		return false
	}
	e.lease(x, 0) // before it can be extended
	if !e.pool.table.attach(x, e) {
		e.kill()
		return true
	}
	if e.pool.supervision.leaseExpired() {
		x.kill(true)
		return true
	}
	for _, warning := range x.warnings {
		x.call(func(h protocol.Caller) { h.WarnOnce(warning) })
	}
	line, err := e.executeLine(x)
	if err != nil {
		x.deliverError(err.Error())
		e.kill()
		return true
	}
	if e.history.calls == 1 { // later calls are for the same target
		e.confine(x)
	}
	e.start(x, line)
	return true
}

// start sends the job, and starts its timeout.
func (e *executor) start(x *execution, line []byte) {
	if extra := x.leaseExtension.Load(); extra > 0 { // it was granted while the job waited for a process
		e.lease(x, time.Duration(extra))
	}
	if x.job.Timeout > 0 {
		x.timesOutAt.Store(new(time.Now().Add(x.job.Timeout)))
		x.mu.Lock()
		x.cancelTimer = e.pool.afterFunc(x.job.Timeout, x.expire)
		x.mu.Unlock()
	}
	e.replies.sendJob(line)
	if onJobSent := x.pool.cfg.OnJobSent; onJobSent != nil {
		onJobSent(x.job.ExecutionID)
	}
}

// onLine handles one protocol line. The tap calls it one line at a time.
func (e *executor) onLine(line []byte) {
	if len(bytes.TrimSpace(line)) == 0 {
		return
	}
	e.mu.Lock()
	ready, x, guests := e.ready, e.execution, e.guests
	e.mu.Unlock()
	if guests != nil {
		guests.receive(line)
		return
	}
	m, ok := message{}, false
	var printed []byte
	if !e.server.py.thirdParty {
		m, ok = splitMessage(line)
	}
	if !ok {
		m, printed = parseLine(line)
	}
	if len(printed) > 0 && x != nil && !x.interrupted.Load() { // an interruption may truncate a message
		e.onOutput(1, printed)
	}
	if m.Method == "" {
		return
	}
	if !ready {
		e.handshake(m)
		return
	}
	if x != nil {
		e.dispatch(x, m)
	}
}

// parseLine extracts the message from a line. With the published package, output that a generator
// prints after its task's result goes to the same pipe, either before a message or on a line of its
// own.
func parseLine(line []byte) (m message, printed []byte) {
	if json.Unmarshal(line, &m) == nil && m.Method != "" {
		return m, nil
	}
	for _, prefix := range []string{`{"method":`, `{"id":`} {
		for i := bytes.Index(line, []byte(prefix)); i >= 0; {
			var m message
			if json.Unmarshal(line[i:], &m) == nil && m.Method != "" {
				return m, line[:i]
			}
			next := bytes.Index(line[i+1:], []byte(prefix))
			if next < 0 {
				break
			}
			i += 1 + next
		}
	}
	return message{}, line
}

func (e *executor) dispatch(x *execution, m message) {
	if !x.accepts(m) {
		return
	}
	f, ok := handlers[m.Method]
	if !ok {
		x.deliverError("unknown message method: " + m.Method)
		return
	}
	if f.request && m.ID == nil {
		e.pool.log.Error("ignoring an executor request without an ID", "method", m.Method)
		return
	}
	var id int64
	if m.ID != nil {
		id = *m.ID
	}
	err := e.handle(f, x, id, m)
	switch {
	case err == nil:
	case f.request:
		e.replies.ordered(id, f.code).reply(nil, err)
	default:
		e.pool.warnOnce(m.Method, err)
	}
}

// handle handles a message. If the handler panics, the execution fails and its process is killed,
// because the request may have been partially applied.
func (e *executor) handle(f messageHandler, x *execution, id int64, m message) error {
	defer func() {
		if p := recover(); p != nil {
			e.pool.log.Error("recovered from a panic (this is a bug); the node keeps running", "while_handling", m.Method+" of execution "+x.job.ExecutionID, "panic", p, "stack", string(debug.Stack()))
			x.deliverError(fmt.Sprintf("the node could not handle message %s (this is a bug): %v", m.Method, p))
			e.kill()
		}
	}()
	return f.handle(x, id, m.Params)
}

func (e *executor) onLineTooLong() {
	e.mu.Lock()
	x := e.execution
	e.mu.Unlock()
	if x != nil {
		x.deliverError(fmt.Sprintf("a message is longer than %d MiB; pass such a value as a file", maxLine>>20))
	}
	e.kill()
}

// handshake validates the first message.
func (e *executor) handshake(m message) {
	next, err := checkReady(m)
	e.mu.Lock()
	e.nextProtocol = next
	e.ready = err == nil
	if e.timer != nil {
		e.timer.Stop()
	}
	e.mu.Unlock()
	e.signalReady(err)
	if err != nil {
		e.kill()
	}
}

func (e *executor) signalReady(err error) {
	select {
	case e.readyCh <- err:
	default:
	}
}

// onOutput handles a line from descriptor 1 or 2.
func (e *executor) onOutput(level int, line []byte) {
	line, message, marked := cutMessage(line)
	if marked {
		defer e.onEmbeddedLog(message)
	}
	line = pipes.VisibleLine(line)
	if len(line) == 0 {
		return
	}
	x, prefix := e.outputOwner()
	if x == nil {
		e.logBetweenCalls(string(line))
		e.mu.Lock()
		defer e.mu.Unlock()
		e.tail = append(append(e.tail, line...), '\n')
		if extra := len(e.tail) - tailSize; extra > 0 {
			e.tail = append([]byte(nil), e.tail[extra:]...)
		}
		return
	}
	text := prefix + string(line)
	if !utf8.ValidString(text) {
		text = strings.ToValidUTF8(text, "\uFFFD")
	}
	x.output(level, text)
}

// onEmbeddedLog handles a log message that was embedded in the output.
func (e *executor) onEmbeddedLog(m logMessage) {
	x, prefix := e.outputOwner()
	if x == nil {
		if m.Template != nil {
			e.logBetweenCalls(*m.Template)
		}
		return
	}
	if m.Template != nil {
		m.Template = new(prefix + *m.Template)
	}
	x.log(m)
}

// outputOwner returns the execution that logs what the process writes, if any, and a prefix for it.
func (e *executor) outputOwner() (x *execution, prefix string) {
	e.mu.Lock()
	x, guests := e.execution, e.guests
	e.mu.Unlock()
	if guests != nil {
		return guests.outputOwner(), sharedOutputPrefix
	}
	return x, ""
}

func (e *executor) drainOutput() {
	for _, t := range []*pipes.Tap{e.owner().out, e.owner().err} {
		if t != nil {
			t.Drain()
			t.Flush()
		}
	}
}

// onExit runs when the supervisor has reported the end of the process and its group. EOF on its
// output is not a reliable signal, because subprocesses may hold the pipes open. Data still in the
// pipes is processed.
func (e *executor) onExit(s supervisor.ExitStatus) {
	e.mu.Lock()
	x, read := e.execution, math.MaxInt
	isShared := e.guests != nil
	e.mu.Unlock()
	if isShared {
		read = e.replies.bytesRead()
	}
	if x != nil && s.Fenced {
		x.outcome(s) // ignore everything from here on
	}
	jobUnread := x != nil && e.history.calls > 1 && !s.Fenced && !x.timedOut.Load() && e.replies.jobUnread()
	e.proto.Finish()
	if e.out != nil {
		e.out.Finish()
	}
	e.err.Finish()
	e.replies.close()
	e.markDead()
	e.mu.Lock()
	x = e.execution
	guests, ready, tail := e.guests, e.ready, strings.TrimSpace(string(e.tail))
	e.mu.Unlock()
	if !ready {
		e.signalReady(startError(s, tail))
	}
	e.pool.dispatcher.onExit(e, s)
	if guests != nil {
		guests.onExit(s, read)
	} else if jobUnread { // the process exited between two calls
		x.mu.Lock()
		x.stopTimer()
		x.mu.Unlock()
		e.pool.dispatcher.requeue(x, protocol.Result{})
	} else if x != nil {
		x.logLeftRunning(s.Leftovers)
		x.logIfNotUnwound(s)
		x.recordExitUsage(s)
		if r := x.outcome(s); x.restartBatch(r) {
			e.pool.dispatcher.requeue(x, r)
		} else {
			x.end(r)
		}
	}
	e.removeFiles(func() { e.releaseDirs(s) })
	close(e.exited)
	e.pool.wg.Done()
}

func (e *executor) markDead() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.dead = true
	if e.timer != nil {
		e.timer.Stop()
	}
}

// removeFiles removes the files of an executor that has exited, once they are no longer held, and
// then calls release.
func (e *executor) removeFiles(release func()) {
	e.removeShared()
	e.mu.Lock()
	e.cleanup = func() {
		if workdir.MayExist(e.valuesDir) { // most executors have none
			confine.RemoveTree(e.valuesDir)
		}
		release()
	}
	held := e.fileHolds
	e.mu.Unlock()
	if held == 0 {
		e.cleanup()
	}
}

// releaseDirs returns the directories for reuse. If the supervisor is gone, processes may still be
// using them, so they are removed instead.
func (e *executor) releaseDirs(s supervisor.ExitStatus) {
	if s.Fenced {
		confine.RemoveTree(e.work.Path)
		confine.RemoveTree(e.temp.Path)
		return
	}
	e.pool.dirs.work.Put(e.work)
	e.pool.dirs.temps.Put(e.temp)
}

// spec returns the specification for starting the process. Third-party adapters get the temporary
// directory from the environment. Our SDK receives it with the job, because its modules are
// imported in the node's environment.
func (e *executor) spec(serverID uint64, files []*os.File) supervisor.Spec {
	py := e.server.py
	s := supervisor.Spec{Argv: py.command("execute"), Env: e.pool.supervision.environment(py), Dir: py.dir, Files: files, ForkServerID: serverID, OnChildOOM: e.onChildOOM, OnPause: e.onPause}
	if py.thirdParty {
		s.Env = append(slices.Clone(s.Env), "TMPDIR="+e.temp.Path)
	}
	return s
}

func (e *executor) usesNextProtocol() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.nextProtocol
}
