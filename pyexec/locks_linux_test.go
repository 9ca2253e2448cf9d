//go:build !portable

package pyexec

import (
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// listenSilently accepts connections, sends one byte on each, and keeps them open.
func listenSilently(t *testing.T, network, address string) net.Addr {
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			defer conn.Close()
			conn.Write([]byte{0})
		}
	}()
	return listener.Addr()
}

func newLockingEngine(t *testing.T) *engine {
	return newPausingEngine(t, func(c *Config) { c.Modules = []string{"locking"} })
}

// startHolding runs a setup function of locking.py. stop lets the task return.
func (e *engine) startHolding(t *testing.T, setup string) (h *testHost, stop func()) {
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil { // the task may run as another user
		t.Fatal(err)
	}
	listenSilently(t, "unix", filepath.Join(dir, "socket"))
	port := listenSilently(t, "tcp", "127.0.0.1:0").(*net.TCPAddr).Port
	h = e.start(protocol.Job{Module: "locking", Target: "hold", Arguments: values(t, setup, dir, port), Pausable: true})
	waitUntil(t, "the task is ready", func() bool {
		_, err := os.Stat(filepath.Join(dir, "ready"))
		return err == nil
	})
	return h, func() { write(t, filepath.Join(dir, "stop"), "") }
}

// The supervisor needs no help from the node to kill it.
func TestLockHolderIsKilledAtExpiry(t *testing.T) {
	const lock = "it holds a lock on /"
	const connection = "may hold locks in a database (port "
	for setup, want := range map[string]string{
		"flock": lock, "posix_lock": lock, "ofd_lock": lock, "sqlite_transaction": lock, "detached_flock": lock,
		"tcp": connection, "tcp_in_child": connection, "http_and_tcp": connection, "unix": "/socket)",
	} {
		t.Run(setup, func(t *testing.T) {
			t.Parallel()
			e := newLockingEngine(t)
			h, _ := e.startHolding(t, setup)
			waitUntil(t, "the lock is reported", func() bool { return e.pool.MayHoldLocks(h.id) })
			e.pool.AliveUntil(supervisor.Boottime())
			if got := h.wait(t).summary(); got != "lost" || !strings.Contains(h.printed(), want) {
				t.Errorf("the execution ended as %s, with the log %q", got, h.printed())
			}
		})
	}
}

func TestExecutionWithoutLocksStaysPaused(t *testing.T) {
	for _, setup := range []string{"http_call", "released", "own_sockets"} {
		t.Run(setup, func(t *testing.T) {
			t.Parallel()
			newLockingEngine(t).expectLastingPause(t, setup)
		})
	}
}

func (e *engine) expectLastingPause(t *testing.T, setup string) {
	h, stop := e.startHolding(t, setup)
	e.pool.Expire([]string{h.id})
	time.Sleep(fenceTimeout * 3 / 2) // past the search for locks
	if !slices.Contains(e.pool.Paused(), h.id) {
		t.Fatalf("it is not paused, and its log is %q", h.printed())
	}
	e.pool.Resume([]string{h.id}, math.MaxInt64)
	stop()
	if got := h.wait(t).summary(); got != "terminated null" {
		t.Errorf("the execution ended as %s, with the log %q", got, h.printed())
	}
}

// A new call's short lease would have the process killed, with the long call in it.
func TestSharedProcessWithLongLockHolderIsRetired(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	defer release()
	long := e.share(protocol.Job{Pausable: true}, "hold_locked", path)
	pid := long.readyPID(t)
	waitUntil(t, "the lock is reported", func() bool { return e.pool.MayHoldLocks(long.id) })
	e.pool.mu.Lock()
	e.pool.table.running[e.pool.table.executions[long.id]].host.history.firstCallAt = time.Now().Add(-LockLease)
	e.pool.mu.Unlock()
	e.pool.Extend(long.id, LockLease)
	if e.share(protocol.Job{Pausable: true}, "hold", path).readyPID(t) == pid {
		t.Error("a new call has joined the process")
	}
}

func TestLockHolderIsPausedWithinLongerLease(t *testing.T) {
	t.Parallel()
	const extra = 20 * time.Second
	e := newLockingEngine(t)
	h, _ := e.startHolding(t, "flock")
	e.pool.Extend(h.id, extra)
	deadline := supervisor.Boottime() - int64(extra)
	e.pool.AliveUntil(deadline)
	waitUntil(t, "it is paused", func() bool { return slices.Contains(e.pool.Paused(), h.id) })
	got := h.wait(t).summary()
	if elapsed := time.Duration(supervisor.Boottime() - deadline); got != "lost" || elapsed < extra*5/4 {
		t.Errorf("the execution ended as %s after %s", got, elapsed)
	}
}
