package leader

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// An execution with two threads waits for two children. As long as either thread is waiting, the
// execution holds no slot. Otherwise, with a single slot, the second child could never run.
func TestWaitingThreadsHoldNoSlot(t *testing.T) {
	t.Parallel()
	h, _ := newTestAgents(t, clock.Boot,
		&state.Session{ID: "S1", State: state.SessionOpen, Slots: 1},
		&state.Execution{Run: "R", Step: 1, Attempt: 1, Session: "S1", Due: true},
		&state.Execution{Run: "R", Step: 2, Attempt: 1, Due: true},
		&state.Execution{Run: "R", Step: 3, Attempt: 1, Due: true})
	agent, s := wire.Pipe()
	defer agent.Close()
	if !h.attach(helloFor("S1"), s, &wire.Welcome{}) {
		t.Fatal("not attached")
	}
	running := func() int { return h.Soft().Sessions["S1"].Running }
	h.handleSelect("S1", &wire.Select{Execution: "R:1:1", Number: 1, Handles: []string{"R:2:1"}})
	h.handleSelect("S1", &wire.Select{Execution: "R:1:1", Number: 2, Handles: []string{"R:3:1"}})
	if running() != 0 {
		t.Errorf("%d slots used while both threads wait", running())
	}
	h.unblock("S1", &wire.Unblock{Execution: "R:1:1", Number: 1})
	if running() != 0 {
		t.Errorf("%d slots used while one thread waits", running())
	}
	h.unblock("S1", &wire.Unblock{Execution: "R:1:1", Number: 2})
	if running() != 1 {
		t.Errorf("%d slots used when no thread waits", running())
	}
}

// A stream that breaks during a scheduler iteration does not mean that the agent's processes have
// exited. They may still be using limited resources.
func TestBrokenStreamReleasesNothing(t *testing.T) {
	t.Parallel()
	h, _ := newTestAgents(t, clock.Boot,
		&state.Session{ID: "S1", State: state.SessionOpen, Slots: 1},
		&state.Execution{Run: "R", Step: 1, Attempt: 1, Session: "S1", Due: true})
	agent, s := wire.Pipe()
	defer agent.Close()
	if !h.attach(helloFor("S1"), s, &wire.Welcome{}) {
		t.Fatal("not attached")
	}
	soft := h.Soft()
	h.detach("S1", s)
	if !soft.Holds("S1", "R:1:1") {
		t.Error("the execution is treated as finished although its agent is only disconnected")
	}
}

// A session that was lost between being admitted and receiving its Welcome is not treated as alive.
// Otherwise it would be renewed forever and never be assigned work.
func TestLostSessionIsNotAttached(t *testing.T) {
	t.Parallel()
	h, put := newTestAgents(t, clock.Boot, &state.Session{ID: "S1", State: state.SessionOpen})
	put(&state.Session{ID: "S1", State: state.SessionLost})
	h.sendEvents([]core.Event{{Kind: core.EventSessionLost, Session: "S1"}})
	agent, s := wire.Pipe()
	defer agent.Close()
	if h.attach(helloFor("S1"), s, &wire.Welcome{}) {
		t.Error("a lost session was attached")
	}
}

// A session is not renewed while its leases are being expired.
func TestExpiringLeasesAreNotRenewed(t *testing.T) {
	t.Parallel()
	now := time.Duration(0)
	h, _ := newTestAgents(t, func() time.Duration { return now }, &state.Session{ID: "S1", State: state.SessionOpen})
	if !h.recordRenewal("S1", time.Second) || !h.recordRenewal("S1", 0) {
		t.Fatal("not renewed")
	}
	now = 10 * time.Second
	if h.beginExpiry("S1", 10*time.Second, 2) {
		t.Error("expired too early: an older renewal was used")
	}
	now = 11 * time.Second
	if !h.beginExpiry("S1", 10*time.Second, 2) {
		t.Fatal("never expired")
	}
	for range 2 {
		if h.recordRenewal("S1", now) || h.beginExpiry("S1", 10*time.Second, 1) {
			t.Error("renewed, or expired again, while leases are being expired")
		}
		h.expiryDecided("S1")
	}
	if !h.recordRenewal("S1", now) || h.beginExpiry("S1", 10*time.Second, 1) {
		t.Error("not renewed after the expiry was decided")
	}
}

// A hung leader accepts the connection but never responds. The agent tries another node long before
// its lease expires.
func TestDialAbandonsHungLeader(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	start := time.Now()
	if s, err := wire.Dial(t.Context(), &http.Client{Transport: &http.Transport{}}, "http://"+ln.Addr().String()+"/"); err == nil {
		s.Close()
		t.Fatal("connected")
	}
	if elapsed := time.Since(start); elapsed > 2*wire.StallTimeout {
		t.Errorf("Dial took %v", elapsed)
	}
}

// attachReaders attaches agents: S1 writes the stream R:1_0, and the others request items from it.
// The returned function returns the next message to the writer's agent, or "" if there is none.
func attachReaders(t *testing.T, h *agents, requestedItems map[string]int64) (nextMessage func() string) {
	t.Helper()
	h.started -= reportGracePeriod // do not wait for other agents
	for _, session := range slices.Sorted(maps.Keys(requestedItems)) {
		hello := helloFor(session)
		hello.Demand = map[string]int64{"R:1_0": requestedItems[session]}
		agent, s := wire.Pipe()
		t.Cleanup(agent.Close)
		if !h.attach(hello, s, &wire.Welcome{}) {
			t.Fatal("not attached")
		}
	}
	writer, s := wire.Pipe()
	t.Cleanup(writer.Close)
	hello := helloFor("S1")
	hello.Held = []string{"R:1:1"}
	if !h.attach(hello, s, &wire.Welcome{}) {
		t.Fatal("not attached")
	}
	return func() (last string) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		for {
			frames, err := writer.Recv(ctx)
			if err != nil {
				return last
			}
			for _, f := range frames {
				switch {
				case f.StreamDemand != nil && f.StreamDemand.NoReaders:
					last = "no readers"
				case f.StreamDemand != nil:
					last = fmt.Sprint("item ", f.StreamDemand.Item)
				case f.Abort != nil:
					last = "abort"
				}
			}
		}
	}
}

func writerAndReaders(streamEnd *state.StreamEnd) []state.Row {
	return []state.Row{
		&state.Workspace{ID: "W", Project: "p"}, &state.Workspace{ID: "V", Project: "q"},
		&state.Session{ID: "S1", Workspace: "W"}, &state.Session{ID: "S2", Workspace: "W"}, &state.Session{ID: "S3", Workspace: "W"}, &state.Session{ID: "S4", Workspace: "V"},
		&state.Execution{Run: "R", Step: 1, Attempt: 1, Workspace: "W", Session: "S1", Lease: 1, Result: &state.Result{Type: state.ResultValue}},
		&state.Stream{Run: "R", Step: 1, Attempt: 1, Workspace: "W", End: streamEnd},
	}
}

// A reader on a dead machine may have a lease of an hour. The stream continues without it.
func TestWritersDoNotWaitForUnresponsiveReaders(t *testing.T) {
	t.Parallel()
	now := time.Duration(0)
	h, _ := newTestAgents(t, func() time.Duration { return now }, writerAndReaders(nil)...)
	nextMessage := attachReaders(t, h, map[string]int64{"S2": 3, "S3": 7})
	if got := nextMessage(); got != "item 3" {
		t.Errorf("got %q, want the slowest reader's item", got)
	}
	now = 20 * time.Second
	h.recordRenewal("S3", now)
	h.disconnectUnresponsive("S2", 10*time.Second)
	h.disconnectUnresponsive("S3", 10*time.Second)
	if got := nextMessage(); got != "item 7" {
		t.Errorf("got %q after the slowest reader was disconnected", got)
	}
}

// A writer whose stream has no current or future readers is stopped, which frees its slot and
// limits.
func TestUnreadStreamsAreStopped(t *testing.T) {
	t.Parallel()
	now := time.Duration(0)
	rows := writerAndReaders(nil)
	h, put := newTestAgents(t, func() time.Duration { return now }, rows...)
	nextMessage := attachReaders(t, h, map[string]int64{"S2": 3})
	check := func(want string) {
		t.Helper()
		nextMessage() // discard earlier messages
		h.stopUnreadWriters(h.l.Store.View())
		if got := nextMessage(); got != want {
			t.Errorf("after %v the writer received %q, want %q", now, got, want)
		}
	}
	check("")
	h.HandleStreamDemand("S2", h.conns["S2"].conn, &wire.StreamDemand{Stream: "R:1_0", Item: -1})
	h.started = now
	check("") // a new leader may not have all readers' reports yet
	now += reportGracePeriod
	check("no readers")
	returned := *rows[len(rows)-2].(*state.Execution)
	returned.Result = &state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(`{"type":"stream","id":"R:1_0"}`)}}
	put(&returned)
	h.unread = nil
	check("")
	now += unreadTimeout - 1
	check("") // a client may still connect
	now++
	check("no readers")
}

// An agent's message on an old connection may be handled after the agent has reconnected.
func TestStaleReaderRequestIsIgnoredAfterReconnect(t *testing.T) {
	t.Parallel()
	h, _ := newTestAgents(t, clock.Boot, writerAndReaders(nil)...)
	nextMessage := attachReaders(t, h, map[string]int64{"S2": 3})
	oldConn := h.conns["S2"].conn
	hello := helloFor("S2")
	hello.Demand = map[string]int64{"R:1_0": 5}
	agent, s := wire.Pipe()
	defer agent.Close()
	if !h.attach(hello, s, &wire.Welcome{}) {
		t.Fatal("not attached")
	}
	h.HandleStreamDemand("S2", oldConn, &wire.StreamDemand{Stream: "R:1_0", Item: 4})
	if got := nextMessage(); got != "item 5" {
		t.Errorf("last message is %q, want the reader's current request", got)
	}
}

// Readers that have no access to a stream do not block it.
func TestReadersInOtherProjectsAreIgnored(t *testing.T) {
	t.Parallel()
	h, _ := newTestAgents(t, clock.Boot, writerAndReaders(nil)...)
	nextMessage := attachReaders(t, h, map[string]int64{"S2": 3, "S4": 0})
	h.HandleStreamDemand("S4", h.conns["S4"].conn, &wire.StreamDemand{Stream: "R:1_0", Item: 1})
	if got := nextMessage(); got != "item 3" {
		t.Errorf("got %q", got)
	}
}

// The agent receives an abort on reconnect. Otherwise a writer that waits for readers would never
// detect that its stream was cancelled.
func TestStreamCancelledWhileWriterIsDisconnected(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{query.StreamCancelled: "abort", query.StreamComplete: ""} {
		h, _ := newTestAgents(t, clock.Boot, writerAndReaders(&state.StreamEnd{Reason: reason})...)
		if got := attachReaders(t, h, nil)(); got != want {
			t.Errorf("%s: the agent received %q, want %q", reason, got, want)
		}
	}
}
