//go:build !portable

package pyexec

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A process in its own session that is in the middle of an exec, so that its marker and its
// environment cannot be read, is still killed when its execution ends. Without special handling, a
// few in a thousand survive.
func TestStraysKilledDuringExec(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes half a minute: set COFLUX_SLOW=1")
	}
	e := newEngine(t, func(c *Config) { c.Warm = 4 })
	dir := t.TempDir()
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := range 200 {
				file := filepath.Join(dir, fmt.Sprint(w, "-", i))
				e.start(protocol.Job{Target: "crash_with_orphan", Arguments: values(t, file)}).wait(t)
				text, err := os.ReadFile(file)
				if err != nil {
					t.Error(err)
					return
				}
				if pid, err := strconv.Atoi(string(text)); err != nil || running(pid) {
					t.Errorf("process %q outlived its execution (%v)", text, err)
				}
			}
		})
	}
	wg.Wait()
}

// Subprocesses are killed when their execution ends for any reason, including subprocesses that do
// not share its process group, session or environment.
func TestSubprocessesDoNotOutliveExecution(t *testing.T) {
	forEachMode(t, testSubprocessesDoNotOutliveExecution)
}

func testSubprocessesDoNotOutliveExecution(t *testing.T, setMode func(*Config)) {
	for cause, terminate := range map[string]func(e *engine, h *testHost){
		"cancel":            func(e *engine, h *testHost) { e.pool.Kill(h.id) },
		"lease":             func(e *engine, h *testHost) { e.pool.KillExpired([]string{h.id}) },
		"supervisor killed": func(e *engine, _ *testHost) { e.pool.supervision.supervisor.Kill() },
		"timeout":           nil,
		"return":            nil,
		"crash":             nil,
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			e := newEngine(t, setMode)
			file := filepath.Join(t.TempDir(), "pids")
			job := protocol.Job{Target: "start_detached", Arguments: values(t, file, cause)}
			if cause == "timeout" {
				job.Timeout = 3 * time.Second
			}
			h := e.start(job)
			pids := waitPids(t, file)
			if terminate != nil {
				terminate(e, h)
			}
			h.wait(t)
			for _, pid := range pids {
				if running(pid) {
					t.Errorf("process %d of %v outlived its execution", pid, pids)
				}
			}
		})
	}
}
