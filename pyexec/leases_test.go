package pyexec

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// An execution ends when its own lease expires, enforced by either the pool or the supervisor.
// Other executions continue, and new ones start once contact is restored.
func TestLeasesExpireIndividually(t *testing.T) { forEachMode(t, leasesExpireIndividually) }

func leasesExpireIndividually(t *testing.T, setMode func(*Config)) {
	for name, expire := range map[string]func(e *engine, short *testHost){
		"by the supervisor": func(*engine, *testHost) {},
		"by the node":       func(e *engine, short *testHost) { e.pool.KillExpired([]string{short.id}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEngine(t, setMode)
			long, release := e.hold(t)
			short, _ := e.hold(t)
			e.pool.Extend(long.id, time.Hour)
			e.pool.AliveUntil(supervisor.Boottime() + int64(50*time.Millisecond))
			expire(e, short)
			if short.wait(t).summary() != "lost" {
				t.Errorf("the execution with the short lease ended as %q", short.summary())
			}
			for !e.pool.supervision.leaseExpired() {
				time.Sleep(time.Millisecond)
			}
			if h := e.run("echo", 1); h.summary() != "lost" {
				t.Errorf("an execution started without contact ended as %q", h.summary())
			}
			release()
			if long.wait(t).summary() != "terminated null" {
				t.Errorf("the execution with the long lease ended as %q", long.summary())
			}
			e.pool.AliveUntil(supervisor.Boottime() + int64(time.Hour))
			if h := e.run("echo", 1); h.summary() != "terminated 1" {
				t.Errorf("after contact was restored: %s", h.summary())
			}
		})
	}
}

// hold starts an execution and waits until its function runs. The function returns when release is
// called.
func (e *engine) hold(t *testing.T) (h *testHost, release func()) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "running")
	h = e.start(protocol.Job{Target: "wait_until_removed", Arguments: values(t, file)})
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		if _, err := os.Stat(file); err == nil {
			return h, func() { os.Remove(file) }
		} else if time.Now().After(deadline) {
			t.Fatal("the execution did not start")
		}
	}
}

// pid returns the id of the execution's process, or 0 if it has none yet.
func (h *testHost) pid(p *Pool) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.table.running[p.table.executions[h.id]]; e != nil {
		return e.proc.PID()
	}
	return 0
}
