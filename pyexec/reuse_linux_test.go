//go:build !portable

package pyexec

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/pyexec/call"
)

var numberPattern = regexp.MustCompile(`\d+`)

// serversSettled reports whether no fork server is starting.
func (e *engine) serversSettled() bool {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	return !slices.ContainsFunc(e.pool.recent, func(fs *forkServer) bool { return fs.state == serverStarting })
}

// Processes that a call started and detached have exited before the next call starts.
func TestReusedProcessesLeaveNoOrphans(t *testing.T) {
	t.Parallel()
	e := newReuseEngine(t, func(c *Config) { c.Executor = modePreloaded })
	file := filepath.Join(t.TempDir(), "pid")
	first, _ := e.act(Job{}, "orphan", []any{file})
	text, _ := os.ReadFile(file)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Kill(pid, 0); err != unix.ESRCH {
		t.Errorf("the orphan is still alive: %v", err)
	}
	if second, _ := e.act(Job{}); second.PID != first.PID {
		t.Error("the process was not reused")
	}
}

// Batches of a parallel map share a process if each would otherwise import the module itself. Other
// calls and other runs never do. Threads started by the module itself do not cause the process to
// exit.
func TestBatchesShareAnImport(t *testing.T) {
	t.Parallel()
	const thread = "import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n"
	const pid = "import os\nfrom coflux import task\n\n@task()\ndef pid():\n    return os.getpid()\n"
	dir := source(t, map[string]string{"unforkable.py": thread + pid, "forkable.py": pid, "data.csv": "1"})
	e := newEngine(t, func(c *Config) {
		c.Executor, c.Path, c.Modules, c.MaxIdle = "fork", []string{dir}, []string{"unforkable", "forkable"}, 2
	}).mustDiscover()
	for deadline := time.Now().Add(30 * time.Second); !e.serversSettled(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the modules are still being imported")
		}
	}
	for module, want := range map[string]int{"unforkable": 2, "forkable": 3} {
		for items, want := range map[int]int{0: 3, 1: want} {
			seen := map[string]bool{}
			for _, run := range []string{"R1", "R1", "R2"} {
				job := Job{Module: module, Target: "pid", Details: call.Details{Items: items}, Run: run}
				if items > 0 {
					job.Arguments = values(t, []any{[]any{}}, map[string]any{})
				}
				h := e.start(job).wait(t)
				seen[numberPattern.FindString(string(h.value))] = true
				if module == "forkable" && len(h.logs) > 0 {
					t.Errorf("the log contains %q", h.logs)
				}
			}
			if len(seen) != want {
				t.Errorf("%s: 3 executions with %d items used %d processes, want %d", module, items, len(seen), want)
			}
		}
	}
}
