package pyexec

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
)

// ThreadsConfig configures Threads.
type ThreadsConfig struct {
	// Dir is the directory for execution files. The caller removes it.
	Dir string
	// Send delivers a protocol line to an execution's thread. It must not call back into Threads.
	Send func(executionID string, line []byte)
	// AfterFunc starts a job's timeout timer, and returns a function that stops it.
	AfterFunc func(d time.Duration, f func()) (stop func() bool)
	Logger    hclog.Logger
}

// Threads runs executions as threads of an external Python process: a test that uses the pytest
// plugin (sdk/coflux/_testing). Like Pool, it implements the agent's Runner. Each thread is a guest.
type Threads struct {
	cfg      ThreadsConfig
	pool     *services // of a pool that is never started
	codebase *codebase // has no modules

	mu      sync.Mutex // guards threads
	threads map[string]*guest
}

// NewThreads returns a runner with no executions.
func NewThreads(cfg ThreadsConfig) *Threads {
	own := &codebase{py: &python{}, code: newCodeStore(cfg.Dir)}
	pool := newPool(Config{KillGrace: exitTimeout, Logger: cfg.Logger}, workdir.Area{}, own)
	pool.afterFunc = cfg.AfterFunc
	return &Threads{cfg: cfg, pool: &pool.services, codebase: own, threads: map[string]*guest{}}
}

// Run sends a job to the Python process, which starts a thread for it.
func (ts *Threads) Run(job protocol.Job, host protocol.Caller) error {
	dir, err := os.MkdirTemp(ts.cfg.Dir, "x")
	if err != nil {
		return err
	}
	x := &execution{
		job:      job,
		host:     host,
		pool:     ts.pool,
		codebase: ts.codebase,
		lines:    map[int]*partialLine{},
		files:    map[string]bool{},
	}
	e := &executor{
		server:    &forkServer{py: ts.codebase.py},
		work:      workdir.Dir{Path: filepath.Join(dir, "work")},
		valuesDir: filepath.Join(dir, "values"),
	}
	if err := os.Mkdir(e.work.Path, 0o700); err != nil {
		return err
	}
	t := newGuest(x, e, func(line []byte) { ts.cfg.Send(job.ExecutionID, line) })
	e.take(x)
	line, err := e.executeLine(x)
	if err != nil {
		return err
	}
	ts.pool.table.attach(x, e)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.threads[job.ExecutionID] = t
	e.start(x, line)
	return nil
}

func (ts *Threads) remove(executionID string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	delete(ts.threads, executionID)
}

func (ts *Threads) find(executionID string) *guest {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.threads[executionID]
}

// Receive handles a protocol line from an execution's thread. The message "exit" reports that the
// thread has ended. Calls must not be concurrent.
func (ts *Threads) Receive(executionID string, line []byte) {
	if t := ts.find(executionID); t != nil && t.receive(line) {
		ts.remove(executionID)
		t.close()
		t.execution.end(t.execution.outcome(supervisor.ExitStatus{}))
	}
}

// Kill terminates an execution without a result.
func (ts *Threads) Kill(executionID string) {
	if t := ts.find(executionID); t != nil {
		t.execution.kill(false)
	}
}

// Interrupt is like Kill, but raises Interrupted in the function.
func (ts *Threads) Interrupt(executionID string) {
	if t := ts.find(executionID); t != nil {
		t.execution.cancel()
	}
}

// KillExpired kills executions and reports them as lost.
func (ts *Threads) KillExpired(executionIDs []string) {
	for _, id := range executionIDs {
		if t := ts.find(id); t != nil {
			t.execution.kill(true)
		}
	}
}

// KillAll kills all executions and reports them as lost.
func (ts *Threads) KillAll() {
	var ids []string
	ts.mu.Lock()
	for id := range ts.threads {
		ids = append(ids, id)
	}
	ts.mu.Unlock()
	ts.KillExpired(ids)
}

// AliveUntil does nothing: a test node is the only voter, so its leases do not expire.
func (*Threads) AliveUntil(int64) {}

// Extend does nothing, like AliveUntil.
func (*Threads) Extend(string, time.Duration) {}

// Expire is KillExpired, because a thread cannot be paused.
func (ts *Threads) Expire(executionIDs []string) { ts.KillExpired(executionIDs) }

func (*Threads) Paused() []string       { return nil }
func (*Threads) Resume([]string, int64) {}

// MayHoldLocks returns false, because no lease depends on it.
func (*Threads) MayHoldLocks(string) bool { return false }

// Revive does nothing, because KillAll does not prevent further executions.
func (*Threads) Revive(context.Context) error { return nil }

// Memory reports that a thread's memory usage is unknown.
func (*Threads) Memory(string, bool) (int64, bool) { return 0, false }
