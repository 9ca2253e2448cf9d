//go:build !portable

package pyexec

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

const unlimited = "-1"

// cpuBoundTargets lists targets that saturate a CPU, each for one executor mode. The limit is set
// the same way in all modes.
var cpuBoundTargets = map[string]func(*engine) bool{
	"burn_cpu":                  func(e *engine) bool { return !e.pool.codebases.own.py.fork },
	"burn_cpu_ignoring_sigxcpu": func(e *engine) bool { return e.allImported() },
}

func TestLimits(t *testing.T) { forEachMode(t, testLimits) }

func testLimits(t *testing.T, setMode func(*Config)) {
	uncapped := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"limited"} })
	capped := newEngine(t, func(c *Config) {
		setMode(c)
		c.Modules, c.Limits = []string{"limited"}, confine.Limits{Memory: 1 << 30, CPU: 50, Files: 200}
	})
	for _, e := range []*engine{uncapped, capped} {
		d, err := e.pool.Catalog.Discover(context.Background())
		if err != nil || d.Modules[0].Error != "" {
			t.Fatal(err, d.Modules)
		}
		for _, target := range d.Modules[0].Targets {
			if target.Name == "bounded" {
				if diff := cmp.Diff(&confine.Limits{Memory: 128 << 20, CPU: 7, Files: 100}, target.Limits); diff != "" {
					t.Error(diff)
				}
			}
		}
	}
	taskLimits := fmt.Sprintf("terminated [[%d,%[1]d],[7,8],[100,100]]", 128<<20)
	nodeLimits := fmt.Sprintf("terminated [[%d,%[1]d],[50,51],[200,200]]", 1<<30)
	eof := "terminated internal EOF: the process ended without a result "
	for _, c := range []struct {
		e            *engine
		target, want string
	}{
		{uncapped, "bounded", taskLimits},
		{capped, "bounded", taskLimits},
		{capped, "unbounded", nodeLimits},
		{capped, "excessive_limits", nodeLimits},
		{uncapped, "exhaust_memory", "terminated builtins.MemoryError out of memory: the limit is 128 MiB limited.py:exhaust_memory"},
		{uncapped, "exhaust_fds", "terminated builtins.OSError [Errno 24] Too many open files: '/dev/null'"},
		{uncapped, "burn_cpu", eof + "(killed by signal 24, CPU time limit exceeded: it exceeded its CPU time limit (cpu) of 1 s)"},
		{uncapped, "burn_cpu_ignoring_sigxcpu", eof + "(killed by signal 9, killed: it exceeded its CPU time limit (cpu) of 1 s)"},
		{uncapped, "child", `terminated "64\n"`},
	} {
		t.Run(c.target, func(t *testing.T) {
			t.Parallel()
			if applies, ok := cpuBoundTargets[c.target]; ok && os.Getenv("COFLUX_SLOW") == "" && !applies(uncapped) {
				t.Skip("saturates a CPU for a second or two: set COFLUX_SLOW=1 to run in all modes")
			}
			if got := c.e.start(protocol.Job{Module: "limited", Target: c.target}).wait(t).summary(); !strings.HasPrefix(got, c.want) {
				t.Errorf("got %s\nwant %s", got, c.want)
			}
		})
	}
	if h := uncapped.start(protocol.Job{Module: "limited", Target: "unbounded"}).wait(t); !strings.Contains(string(h.value), "["+unlimited+","+unlimited+"]") {
		t.Errorf("without limits: %s", h.summary())
	}
}

// Executions have a lower priority than the node: the OOM killer picks them first, and their nice
// value is higher.
func TestExecutionsHaveLowerPriorityThanNode(t *testing.T) {
	forEachMode(t, executionsHaveLowerPriority)
}

func executionsHaveLowerPriority(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"limited"} })
	var score, supervisorScore, nice, supervisorNice int
	h := e.start(protocol.Job{Module: "limited", Target: "oom_scores_and_priorities"}).wait(t)
	if _, err := fmt.Sscanf(string(h.value), "[%d,%d,%d,%d]", &score, &supervisorScore, &nice, &supervisorNice); err != nil {
		t.Fatal(h.summary())
	}
	if score != min(supervisorScore+500, 1000) || nice != min(supervisorNice+5, 19) {
		t.Errorf("OOM score %d, the supervisor's is %d; nice %d, the supervisor's is %d", score, supervisorScore, nice, supervisorNice)
	}
}

// newMemoryCgroup creates a cgroup with a small memory limit, and returns a function that moves a
// process into it.
func newMemoryCgroup(t *testing.T, size int) func(pid int) {
	t.Helper()
	sandbox.RequireRoot(t)
	name := "coflux-test-" + rand.Text()
	for root, limit := range map[string]string{"/sys/fs/cgroup/memory": "memory.limit_in_bytes", "/sys/fs/cgroup": "memory.max"} {
		dir := filepath.Join(root, name)
		if os.Mkdir(dir, 0o700) != nil {
			continue
		}
		t.Cleanup(func() { os.Remove(dir) })
		// The kernel creates the file if the cgroup can have a limit. Elsewhere, as in the
		// directory that holds the version 1 cgroups, writing it would only create a regular file.
		if _, err := os.Stat(filepath.Join(dir, limit)); err != nil {
			continue
		}
		if os.WriteFile(filepath.Join(dir, limit), []byte(strconv.Itoa(size)), 0) == nil {
			return func(pid int) {
				if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	t.Skip("cannot create a memory cgroup on this machine")
	return nil
}

// An OOM-killed execution is reported as such. One that kills itself with the same signal is not.
func TestOutOfMemory(t *testing.T) {
	addProcess := newMemoryCgroup(t, 96<<20)
	e := newEngine(t, func(c *Config) { c.Modules = []string{"limited"} })
	if h := e.start(protocol.Job{Module: "basic", Target: "kill_self"}).wait(t); strings.Contains(h.summary(), "memory") {
		t.Errorf("a self-inflicted SIGKILL was reported as an OOM kill: %s", h.summary())
	}
	dir := t.TempDir()
	h := e.start(protocol.Job{Module: "limited", Target: "allocate_forever", Arguments: values(t, dir)})
	addProcess(waitPids(t, filepath.Join(dir, "pids"))[0])
	write(t, filepath.Join(dir, "gate"), "")
	if got := h.wait(t).summary(); !strings.Contains(got, "(killed by signal 9, killed: the kernel OOM-killed a process at that time") {
		t.Errorf("got %s, want an OOM kill", got)
	}
}

// A process pool waits forever for a worker that was OOM-killed, so the log must report the kill.
func TestSubprocessOutOfMemory(t *testing.T) {
	addProcess := newMemoryCgroup(t, 96<<20)
	// The test moves the subprocess to its own cgroup, so an executor's cgroup would miss the kill.
	e := newEngine(t, func(c *Config) { c.Modules = []string{"limited"} },
		func(p *Pool) { p.openGroups = func() confine.Groups { return confine.Groups{Reason: "disabled"} } })
	dir := t.TempDir()
	h := e.start(protocol.Job{Module: "limited", Target: "child_is_oom_killed", Arguments: values(t, dir)})
	warned := make(chan struct{})
	h.mu.Lock()
	h.onLog = func(line string) {
		if strings.Contains(line, "probably a subprocess of this execution") {
			close(warned) // a second warning panics
		}
	}
	h.mu.Unlock()
	addProcess(waitPids(t, filepath.Join(dir, "pids"))[0])
	write(t, filepath.Join(dir, "gate"), "")
	select {
	case <-warned:
	case <-time.After(time.Minute):
		t.Error("the log has no warning")
	}
}
