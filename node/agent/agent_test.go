package agent

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-hclog"
)

// withFakeLeaders runs an agent in virtual time against leaders that the test simulates. Each
// connection that the agent opens is sent on the channel.
func withFakeLeaders(t *testing.T, test func(t *testing.T, a *Agent, conns <-chan wire.Conn)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		conns := make(chan wire.Conn)
		a := New(Config{Open: sessions.OpenSession{Node: "a", Slots: 1}, Runner: &slowRunner{callers: map[string]protocol.Caller{}}, Log: hclog.NewNullLogger(),
			Clock: func() time.Duration { return time.Since(start) },
			Dial: func(ctx context.Context) (wire.Conn, error) {
				agentConn, leaderConn := wire.Pipe()
				select {
				case conns <- leaderConn:
					return agentConn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}})
		a.Start()
		defer a.Stop()
		test(t, a, conns)
	})
}

// If a reader advances while the hello frame is in flight, the agent must report the new position
// to the leader, or the reader would wait forever.
func TestAgentReportsReaderProgressDuringHello(t *testing.T) {
	withFakeLeaders(t, func(t *testing.T, a *Agent, conns <-chan wire.Conn) {
		activeReader := &streamReaders{}
		removedReader := &streamReaders{}
		newReader := &streamReaders{}
		setDemand := func(stream string, r *streamReaders, item int64) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.setDemandLocked(stream, r, item)
		}
		setDemand("R:1_0", activeReader, 3)
		setDemand("R:1_1", removedReader, 5)
		(<-conns).Close()
		s := <-conns
		hello := testkit.Next(t, s, wire.IsHello).Hello
		setDemand("R:1_0", activeReader, 4)
		setDemand("R:1_1", removedReader, -1)
		setDemand("R:1_2", newReader, 0)
		if got := fmt.Sprint(hello.Demand); got != "map[R:1_0:3 R:1_1:5]" {
			t.Errorf("hello changed to %s while it was being sent", got)
		}
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
		received := map[string]int64{}
		testkit.Next(t, s, func(f *wire.Frame) bool {
			if f.StreamDemand != nil {
				received[f.StreamDemand.Stream] = f.StreamDemand.Item
			}
			return len(received) == 3
		})
		if got := fmt.Sprint(received); got != "map[R:1_0:4 R:1_1:-1 R:1_2:0]" {
			t.Errorf("the leader received %s", got)
		}
	})
}

// The agent refuses a leader whose term is lower than one it has already seen.
func TestAgentRefusesEarlierTerms(t *testing.T) {
	withFakeLeaders(t, func(t *testing.T, a *Agent, conns <-chan wire.Conn) {
		for _, term := range []uint64{5, 4, 5, 6} {
			s := <-conns
			testkit.Next(t, s, wire.IsHello)
			s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: term, LeaseMS: 10_000}})
			synctest.Wait()
			a.mu.Lock()
			accepted := a.conn != nil
			a.mu.Unlock()
			if accepted != (term != 4) {
				t.Errorf("term %d: accepted %v", term, accepted)
			}
			s.Close()
		}
	})
}

// The leader may have received a renewal at any time after it was sent, so a late reply must not
// extend the lease.
func TestLeaseCountsFromSendTime(t *testing.T) {
	t.Parallel()
	a := New(Config{Runner: &slowRunner{}, Log: hclog.NewNullLogger(), Clock: func() time.Duration { return 3 * time.Second }})
	a.lease.lastContact, a.lease.sent = 0, map[uint64]time.Duration{1: time.Second}
	if a.handleRenewed(1, false); a.lease.lastContact != time.Second {
		t.Errorf("the lease counts from %v, want 1s", a.lease.lastContact)
	}
}

// leaseRecordingStore records which blob leases are renewed.
type leaseRecordingStore struct {
	values.BlobStore
	held chan []string
}

func (s leaseRecordingStore) Hold(_ context.Context, keys []string) error { s.held <- keys; return nil }

// If the blob leases of a result expire while the agent is disconnected, they are renewed before
// the result is sent.
func TestAgentRenewsBlobLeasesOfDelayedResult(t *testing.T) {
	withFakeLeaders(t, func(t *testing.T, a *Agent, conns <-chan wire.Conn) {
		store := leaseRecordingStore{held: make(chan []string)}
		a.mu.Lock()
		a.Values.Blobs = store
		a.sendRequestLocked(&executions.ReportResult{Session: a.session, Execution: "R:1:1",
			Result: state.Result{Type: state.ResultValue, Value: &state.Value{BlobKey: "ab"}}}, nil)
		a.mu.Unlock()
		time.Sleep(3 * time.Hour)
		s := <-conns
		testkit.Next(t, s, wire.IsHello)
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
		synctest.Wait()
		sent := make(chan *wire.Frame, 1)
		go func() { sent <- testkit.Next(t, s, func(f *wire.Frame) bool { return f.Request != nil }) }()
		synctest.Wait()
		if len(sent) > 0 {
			t.Error("the result was sent before its blob leases were renewed")
		}
		if keys := <-store.held; len(keys) != 1 || keys[0] != "ab" {
			t.Errorf("renewed the leases of %v", keys)
		}
		if f := <-sent; f == nil || f.Request.ID != 1 {
			t.Errorf("sent %+v after the renewal", f)
		}
	})
}

// unloadedRunner refuses jobs unless their code is loaded.
type unloadedRunner struct {
	slowRunner
	loaded string
}

func (r *unloadedRunner) Run(job protocol.Job, caller protocol.Caller) error {
	if job.Code != r.loaded {
		return pyexec.ErrUnloaded
	}
	return r.slowRunner.Run(job, caller)
}

func TestAssignmentLoadsUnloadedCode(t *testing.T) {
	t.Parallel()
	runner := &unloadedRunner{slowRunner: slowRunner{callers: map[string]protocol.Caller{}}}
	a := &Agent{Config: Config{Runner: runner, LoadCode: func(_ context.Context, code string) (func(), error) {
		runner.loaded = code
		return func() { runner.loaded = "" }, nil
	}}}
	if err := a.runLoading(
		t.Context(),
		protocol.Job{ExecutionID: "R:1:1", Code: "shop@1"},
		&host{},
	); err != nil || runner.callers["R:1:1"] == nil ||
		runner.loaded != "" {
		t.Errorf("runJob returned %v, started %v, and holds the code %q", err, runner.callers, runner.loaded)
	}
}
