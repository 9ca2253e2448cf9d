// Package testkit provides helpers shared by the tests of several node packages.
package testkit

import (
	"bytes"
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// Eventually polls condition until it returns true, and fails the test on timeout.
func Eventually(t *testing.T, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %s: %s", timeout, description)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// MemoryDir returns a temporary directory in memory, where fsync is fast.
func MemoryDir(t testing.TB) string {
	dir, err := os.MkdirTemp("/dev/shm", "coflux-sim-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func Credentials(t testing.TB, node string) *transport.Credentials {
	t.Helper()
	c, err := transport.Secrets{}.Credentials(node)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Store returns a state store with the given rows, and a function that inserts more rows.
func Store(t testing.TB, rows ...state.Row) (*state.Store, func(...state.Row)) {
	t.Helper()
	store := state.New()
	put := func(rows ...state.Row) {
		scratch := store.Scratch()
		err := scratch.Try(func(tx *state.Tx) error {
			for _, r := range rows {
				tx.Put(r)
			}
			return nil
		})
		if err == nil && !scratch.Empty() {
			var entry []byte
			if entry, err = scratch.Entry(1).Encode(); err == nil {
				err = store.Apply(entry)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	put(rows...)
	return store, put
}

// Decider returns a function that decides requests on store, as a leader would.
func Decider(store *state.Store) func(context.Context, core.Request) (core.Reply, error) {
	var mu sync.Mutex
	return func(_ context.Context, r core.Request) (core.Reply, error) {
		mu.Lock()
		defer mu.Unlock()
		return decide(store, time.Now(), r)
	}
}

// Decide decides requests with now as the current time, and fails the test if any is refused.
func Decide(t testing.TB, store *state.Store, now time.Time, requests ...core.Request) {
	t.Helper()
	for _, r := range requests {
		if reply, err := decide(store, now, r); err != nil || reply.Err != nil {
			t.Error(err, reply.Err)
		}
	}
}

func decide(store *state.Store, now time.Time, r core.Request) (core.Reply, error) {
	scratch := store.Scratch()
	reply := scheduler.Step(scratch, core.Input{Now: now.UnixMilli(), Requests: []core.Request{r}}).Replies[0]
	if scratch.Empty() {
		return reply, nil
	}
	data, err := scratch.Entry(now.UnixMilli()).Encode()
	if err == nil {
		err = store.Apply(data)
	}
	return reply, err
}

// Logger returns a logger and the buffer that receives its output.
func Logger() (hclog.Logger, *bytes.Buffer) {
	buf := new(bytes.Buffer)
	return hclog.New(&hclog.LoggerOptions{Output: buf}), buf
}

// Next reads frames until one satisfies match, and returns it. It returns nil if the stream ends.
func Next(t testing.TB, s wire.Conn, match func(*wire.Frame) bool) *wire.Frame {
	for {
		frames, err := s.Recv(t.Context())
		if err != nil {
			return nil
		}
		for _, f := range frames {
			if match(f) {
				return f
			}
		}
	}
}
