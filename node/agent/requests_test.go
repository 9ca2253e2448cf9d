package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/hashicorp/go-hclog"
)

// slowRunner is a fake runner that calls the onRun hook while starting an execution.
type slowRunner struct {
	onRun func(id string)

	mu      sync.Mutex // guards the rest
	callers map[string]protocol.Caller
}

func (r *slowRunner) Run(job protocol.Job, caller protocol.Caller) error {
	if r.onRun != nil {
		r.onRun(job.ExecutionID)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.callers[job.ExecutionID] = caller
	return nil
}

func (r *slowRunner) Interrupt(id string) { r.Kill(id) }

func (r *slowRunner) Kill(id string) {
	r.mu.Lock()
	caller := r.callers[id]
	delete(r.callers, id)
	r.mu.Unlock()
	if caller != nil {
		caller.Terminated()
	}
}

func (r *slowRunner) KillAll()                     {}
func (r *slowRunner) AliveUntil(int64)             {}
func (r *slowRunner) Extend(string, time.Duration) {}

func (r *slowRunner) Memory(string, bool) (int64, bool) { return 0, false }
func (r *slowRunner) KillExpired([]string)              {}
func (r *slowRunner) Expire([]string)                   {}
func (r *slowRunner) MayHoldLocks(string) bool          { return false }
func (r *slowRunner) Paused() []string                  { return nil }
func (r *slowRunner) Resume([]string, int64)            {}
func (r *slowRunner) Revive(context.Context) error      { return nil }

func newDisconnectedAgent(t *testing.T) (*Agent, *slowRunner) {
	t.Helper()
	r := &slowRunner{callers: map[string]protocol.Caller{}}
	a := New(Config{Runner: r, Log: hclog.NewNullLogger(), Clock: clock.Boot,
		Dial: func(context.Context) (wire.Conn, error) { return nil, errors.New("no leader") }})
	a.Start()
	t.Cleanup(a.Stop)
	return a, r
}

// If more requests are pending than a stream can queue, the next stream to a leader still delivers
// them all, in order.
func TestManyRequestsReachNextLeader(t *testing.T) {
	t.Parallel()
	const numRequests = 3 * wire.MaxQueuedFrames
	a, _ := newDisconnectedAgent(t)
	a.mu.Lock()
	for i := range numRequests {
		a.sendRequestLocked(&calls.RegisterGroup{Execution: "R:1:1", ID: i}, nil)
	}
	a.mu.Unlock()
	agentConn, leader := wire.Pipe()
	if err := a.handleWelcome(agentConn, &wire.Welcome{Term: 1, LeaseMS: 10_000}, clock.Boot()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for next := uint64(1); next <= numRequests; {
		frames, err := leader.Recv(ctx)
		if err != nil {
			t.Fatalf("the stream ended before request %d of %d: %v", next, numRequests, err)
		}
		for _, f := range frames {
			if f.Request.ID != next {
				t.Fatalf("got request %d, want %d", f.Request.ID, next)
			}
			next++
			a.handleResponse(&wire.Response{ID: f.Request.ID})
		}
	}
}

// If an execution is cancelled while its process is still starting, the process is killed anyway.
func TestAbortWhileStarting(t *testing.T) {
	t.Parallel()
	a, r := newDisconnectedAgent(t)
	r.onRun = a.abort
	a.handleAssign(&wire.Assign{Execution: "R:1:1"})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if !a.waitIdle(ctx) {
		t.Fatal("the process of an aborted execution is still running")
	}
}

// If the process exits before its result is handled, the result file is kept until the result has
// been handled.
func TestResultFileOutlivesTheProcess(t *testing.T) {
	t.Parallel()
	a, r := newDisconnectedAgent(t)
	a.handleAssign(&wire.Assign{Execution: "R:1:1"})
	var e *execution
	for deadline := time.Now().Add(10 * time.Second); e == nil; time.Sleep(time.Millisecond) {
		r.mu.Lock()
		if caller := r.callers["R:1:1"]; caller != nil {
			e = caller.(*host).execution
		}
		r.mu.Unlock()
		if time.Now().After(deadline) {
			t.Fatal("the process was not started")
		}
	}
	path := filepath.Join(t.TempDir(), "value")
	if err := os.WriteFile(path, []byte(`"large"`), 0o600); err != nil {
		t.Fatal(err)
	}
	busy, done := make(chan struct{}), make(chan struct{})
	e.effects.queue.Do(func() { <-busy })
	release := func() {
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
	e.Result(protocol.Result{Value: &protocol.Value{Type: "file", Path: path}, Release: release})
	e.Terminated()
	e.effects.queue.Do(func() { close(done) })
	close(busy)
	<-done
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, q := range a.requests {
		if got, err := scheduler.DecodeRequest(q.body); err != nil {
			t.Error(err)
		} else if r := got.(*executions.ReportResult).Result; r.Type != state.ResultValue || string(r.Value.Data) != `"large"` {
			t.Errorf("the result is %s", fmt.Sprintf("%+v", r))
		}
	}
	if len(a.requests) != 1 {
		t.Errorf("%d results", len(a.requests))
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("the file was not released")
	}
}

// Memory stays bounded in a run with a very large number of executions, because unrequested
// outcomes are dropped.
func TestOutcomesAreBounded(t *testing.T) {
	t.Parallel()
	a, _ := newDisconnectedAgent(t)
	a.handleAssign(&wire.Assign{Execution: "R:1:1"})
	for i := range maxOutcomes + 100 {
		a.handleOutcome(&wire.Outcome{Execution: state.ExecutionID{Run: "R", Step: i + 2, Attempt: 1}.String(), Result: &state.Result{}})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.runs["R"].outcomes); n > maxOutcomes {
		t.Errorf("%d outcomes kept", n)
	}
}

// blockingBlobs has no blobs and blocks until the context is done.
type blockingBlobs struct{ values.BlobStore }

func (blockingBlobs) Path(ctx context.Context, _ string) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

// Fencing a session does not block on values that its executions are still waiting for.
func TestFencedWhileValuesAreUnavailable(t *testing.T) {
	t.Parallel()
	a, _ := newDisconnectedAgent(t)
	a.Values = values.Store{Blobs: blockingBlobs{}}
	a.handleAssign(&wire.Assign{Execution: "R:1:1", Arguments: []state.Value{{BlobKey: "unavailable"}}})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := a.handleFenced(ctx, "test"); err != nil {
		t.Fatal(err)
	}
}

// A stream item that is waiting for the leader does not block node shutdown. Its process counts as
// exited only when all its messages have been handled.
func TestStopWhileItemsWait(t *testing.T) {
	t.Parallel()
	a, _ := newDisconnectedAgent(t)
	a.handleAssign(&wire.Assign{Execution: "R:1:1"})
	a.mu.Lock()
	e := a.executions["R:1:1"]
	a.mu.Unlock()
	if err := e.writers.backlog.Acquire(t.Context(), maxBacklog); err != nil {
		t.Fatal(err)
	}
	handled := make(chan struct{})
	go e.writers.StreamItem(0, protocol.StreamItem{Value: protocol.Inline([]byte("1"))}, func() { close(handled) })
	a.Stop()
	select {
	case <-handled:
	case <-time.After(10 * time.Second):
		t.Error("the item is still waiting")
	}
}

// A warning that applies to all executions of a run is logged once per node, not once per
// execution.
func TestRunWarningsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	a, _ := newDisconnectedAgent(t)
	logged := &logRecorder{}
	a.Lines = logged
	a.mu.Lock()
	a.runs = map[string]*runCache{"R1": {}, "R2": {}}
	a.mu.Unlock()
	for _, run := range []string{"R1", "R1", "R2", "R1"} {
		newExecution(a, &wire.Assign{}, run).log.WarnOnce("a")
	}
	newExecution(a, &wire.Assign{}, "R1").log.WarnOnce("b")
	if got := strings.Join(logged.messages, " "); got != "R1:a R2:a R1:b" {
		t.Error(got)
	}
}

type logRecorder struct{ messages []string }

func (e *logRecorder) Add(line journal.Entry) {
	e.messages = append(e.messages, line.RunID+":"+*line.Template)
}
