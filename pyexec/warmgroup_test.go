package pyexec

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A burst of calls waits for warm processes, but a sustained backlog starts more processes.
func TestCallsWaitForWarmProcesses(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": `
import os, time
from coflux import task

@task(reuse_process=True)
def rendezvous(barrier_dir, count):
    open(os.path.join(barrier_dir, str(os.getpid())), "w").close()
    while len(os.listdir(barrier_dir)) < count:
        time.sleep(0.01)
`})
	for _, c := range []struct {
		setup            time.Duration
		calls, processes int
	}{{time.Hour, 24, initialProcesses}, {minSetup, 6, 6}} {
		t.Run(c.setup.String(), func(t *testing.T) {
			e := newEngine(t, func(c *Config) {
				c.Executor, c.Path, c.Modules, c.MaxIdle = modePreloaded, []string{dir}, []string{"m"}, 24
			})
			barrierDir := t.TempDir()
			var calls []*testHost
			for i := range c.calls {
				// No call returns until the count is reached, so the setup time is not measured
				// yet.
				calls = append(calls, e.start(protocol.Job{Module: "m", Target: "rendezvous", Arguments: values(t, barrierDir, c.processes+1)}))
				if i == 0 {
					e.pool.mu.Lock()
					for _, g := range e.pool.warm.byKey {
						g.firstCall = c.setup
					}
					e.pool.mu.Unlock()
				}
			}
			waitUntil(t, "the processes are running", func() bool {
				entries, _ := os.ReadDir(barrierDir)
				return len(entries) >= c.processes
			})
			if busy, _, _ := e.pool.Processes(); busy != c.processes {
				t.Errorf("%d calls got %d processes, want %d", c.calls, busy, c.processes)
			}
			mustRun(t, "touch", filepath.Join(barrierDir, "last"))
			for _, h := range calls {
				if h.wait(t).res.Error != nil {
					t.Error(h.summary())
				}
			}
		})
	}
}
