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
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

var numberPattern = regexp.MustCompile(`\d+`)

// serversSettled reports whether no fork server is starting.
func (e *engine) serversSettled() bool {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	return !slices.ContainsFunc(e.pool.servers.recent, func(fs *forkServer) bool { return fs.state == serverStarting })
}

// Processes that a call started and detached have exited before the next call starts.
func TestReusedProcessesLeaveNoOrphans(t *testing.T) {
	t.Parallel()
	e := newReuseEngine(t, func(c *Config) { c.Executor = modePreloaded })
	file := filepath.Join(t.TempDir(), "pid")
	first, _ := e.act(protocol.Job{}, "orphan", []any{file})
	text, _ := os.ReadFile(file)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Kill(pid, 0); err != unix.ESRCH {
		t.Errorf("the orphan is still alive: %v", err)
	}
	if second, _ := e.act(protocol.Job{}); second.PID != first.PID {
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
				job := protocol.Job{Module: module, Target: "pid", Details: call.Details{Items: items}, Run: run}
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

// A process that is reused must not keep its journals, nor the files of the one that it has replaced.
func TestBatchesLeaveNoJournals(t *testing.T) {
	t.Parallel()
	const module = `
import os
from coflux import task

@task(reuse_process=True)
def item(action):
    if action == "exit":
        os._exit(1)
    return action
`
	dir := source(t, map[string]string{"items.py": module})
	e := newEngine(t, func(c *Config) {
		c.Executor = "fork"
		c.Path = []string{dir}
		c.Modules = []string{"items"}
		c.MaxIdle = 2
	}).mustDiscover()
	pattern := filepath.Join(e.pool.dirs.area.Dir, "*", "*.items")
	for _, last := range []string{"return", "return", "exit"} {
		job := protocol.Job{Module: "items", Target: "item", Details: call.Details{Items: 2}, Run: "R1"}
		settings := map[string]any{"type": "dict", "items": []any{"single", true, "seconds", 1000}}
		job.Arguments = values(t, []any{"first", last}, settings)
		if h := e.start(job).wait(t); !strings.Contains(string(h.value), "first") {
			t.Fatalf("%s: the batch has returned %s", last, h.value)
		}
		if journals, _ := filepath.Glob(pattern); last == "return" && len(journals) > 0 {
			t.Fatalf("these journals remain: %q", journals)
		}
	}
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		journals, _ := filepath.Glob(pattern)
		if len(journals) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("these journals remain: %q", journals)
		}
	}
}
