//go:build !portable

package pyexec

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func childPids(pid int) []int {
	tasks, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children")
	var pids []int
	for _, f := range tasks {
		b, _ := os.ReadFile(f)
		for _, c := range strings.Fields(string(b)) {
			n, _ := strconv.Atoi(c)
			pids = append(pids, n)
		}
	}
	return pids
}

const guardsPerExecutor = 0

func prepareBackend() {}

// forkServersOf returns the live fork servers among the children of a supervisor. Their markers
// (RLIMIT_LOCKS) are higher than those of all other processes.
func forkServersOf(sup int) []int {
	var found []int
	for _, pid := range childPids(sup) {
		var locks unix.Rlimit
		if unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &locks) == nil && locks.Cur != unix.RLIM_INFINITY && locks.Cur >= 1<<62 && running(pid) {
			found = append(found, pid)
		}
	}
	return found
}

func waitForkServers(t *testing.T, n int, find func() []int) []int {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if found := find(); len(found) == n {
			return found
		}
	}
	t.Fatalf("fork servers %v, want %d", find(), n)
	return nil
}

// plainServerPID returns the process id of the plain fork server of an engine that has discovered
// nothing.
func plainServerPID(t *testing.T, e *engine) int {
	t.Helper()
	return waitForkServers(t, 1, e.pids)[0]
}

// pids returns the process ids of the engine's fork servers.
func (e *engine) pids() []int { return forkServersOf(e.pool.supervision.supervisor.PID()) }

// forkServersUnder returns the n fork servers of a node's supervisor.
func forkServersUnder(t *testing.T, node, n int) []int {
	t.Helper()
	return waitForkServers(t, n, func() []int {
		var all []int
		for _, sup := range childPids(node) {
			all = append(all, forkServersOf(sup)...)
		}
		return all
	})
}

// A forked executor is equivalent to a spawned one.
func TestForkedMatchesSpawned(t *testing.T) {
	t.Parallel()
	got := map[string]map[string]any{}
	for _, mode := range []string{modePreloaded, "fork", "spawn"} {
		e := newEngine(t, func(c *Config) { c.Executor, c.BootID, c.Warm = mode, "like-"+strconv.Itoa(os.Getpid()), 1 })
		h := e.run("process_info")
		var items struct{ Items []any }
		if err := json.Unmarshal(h.value, &items); err != nil {
			t.Fatal(h.summary())
		}
		info := map[string]any{}
		for i := 0; i+1 < len(items.Items); i += 2 {
			info[items.Items[i].(string)] = items.Items[i+1]
		}
		if int(info["parent"].(float64)) != e.pool.supervision.supervisor.PID() {
			t.Errorf("%s: the parent is %v, not the supervisor", mode, info["parent"])
		}
		if info["pdeathsig"] != 9.0 || info["is_group_leader"] != true {
			t.Errorf("%s: %v", mode, info)
		}
		if mode != "spawn" && info["extra_fds"] != 1.0 { // the descriptor used for the listing
			t.Errorf("%v descriptors do not belong to the executor", info["extra_fds"])
		}
		delete(info, "parent")
		delete(info, "extra_fds") // the supervisor may have inherited descriptors and passed them on to spawned executors
		path := info["path"].([]any)
		info["path"] = len(path) // the embedded package is in its own scratch directory
		got[mode] = info
	}
	for _, mode := range []string{"fork", modePreloaded} {
		if diff := cmp.Diff(got["spawn"], got[mode]); diff != "" {
			t.Errorf("spawned (-) and %s (+): %s", mode, diff)
		}
	}
}

// Executors do not repeat the random numbers of the fork server, and each draws a different number.
func TestForkedExecutorsHaveIndependentRandomness(t *testing.T) {
	t.Parallel()
	site := source(t, map[string]string{"sitecustomize.py": "import random\nrandom.random()\n"})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path = "fork", []string{site, "testdata/mods"} })
	seen := map[string]bool{}
	for range 4 {
		h := e.run("random_values")
		var v []any
		if err := json.Unmarshal(h.value, &v); err != nil {
			t.Fatal(h.summary())
		}
		for _, x := range v {
			b, _ := json.Marshal(x)
			seen[string(b)] = true
		}
	}
	if len(seen) != 8 {
		t.Errorf("seen %v", seen)
	}
}

func TestForkServerDies(t *testing.T) {
	t.Parallel()
	logged := &logRecorder{}
	e := newEngine(t, func(c *Config) {
		c.Executor, c.Logger = "fork", hclog.New(&hclog.LoggerOptions{Output: logged})
	})
	file := filepath.Join(t.TempDir(), "flag")
	survivor := e.start(protocol.Job{Target: "wait_for_file", Arguments: values(t, file)})
	e.waitIdle(2)
	old := plainServerPID(t, e)
	var inFlight []*testHost
	for range 12 {
		inFlight = append(inFlight, e.start(protocol.Job{Target: "echo", Arguments: values(t, 1)}))
	}
	syscall.Kill(old, syscall.SIGKILL)
	for _, h := range inFlight {
		if h.wait(t).summary() != "terminated 1" {
			t.Errorf("while the fork server died: %s", h.summary())
		}
	}
	for range 4 {
		if h := e.run("echo", 1); h.summary() != "terminated 1" {
			t.Errorf("without a fork server: %s", h.summary())
		}
	}
	newPID := 0
	for deadline := time.Now().Add(20 * time.Second); newPID == 0 && time.Now().Before(deadline); {
		if h := e.run("echo", 1); h.summary() != "terminated 1" {
			t.Fatal(h.summary())
		}
		if found := forkServersOf(e.pool.supervision.supervisor.PID()); len(found) == 1 && found[0] != old {
			newPID = found[0]
		}
	}
	if newPID == 0 {
		t.Error("no new fork server")
	}
	write(t, file, "")
	if survivor.wait(t).summary() != "terminated null" {
		t.Errorf("an execution died with the fork server: %s", survivor.summary())
	}
	if got := logged.get(); len(got) != 1 || !strings.Contains(got[0], "killed by signal 9") {
		t.Errorf("logged %q", got)
	}
}

func TestForkServerCannotStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ site, want string }{
		"threads":   {"import threading\nthreading.Thread(target=threading.Event().wait, daemon=True).start()\n", "Python startup starts threads (Thread-1"},
		"dies":      {"import sys, os\nif sys.argv[-1] == 'fork': os._exit(7)\n", "exit status 7"},
		"no ctypes": {"import sys\nsys.modules['ctypes'] = None\n", "ctypes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			logged := &logRecorder{}
			site := source(t, map[string]string{"sitecustomize.py": c.site})
			e := newEngine(t, func(cfg *Config) {
				cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: logged})
				cfg.Executor, cfg.Path, cfg.Warm = "fork", []string{site, "testdata/mods"}, 1
			})
			for range 3 {
				if h := e.run("echo", 1); h.summary() != "terminated 1" {
					t.Error(h.summary())
				}
			}
			if got := logged.get(); len(got) != 1 || !strings.Contains(got[0], c.want) {
				t.Errorf("logged %q, want %q once", got, c.want)
			}
		})
	}
}

// An unresponsive fork server is abandoned.
func TestForkServerHangs(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("waits for a 10 s timeout; set COFLUX_SLOW=1")
	}
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Executor, c.Warm = "fork", 1 })
	e.waitIdle(1)
	syscall.Kill(plainServerPID(t, e), syscall.SIGSTOP)
	var all []*testHost
	for range 5 {
		all = append(all, e.start(protocol.Job{Target: "echo", Arguments: values(t, 1)}))
	}
	for _, h := range all {
		if h.wait(t).summary() != "terminated 1" {
			t.Error(h.summary())
		}
	}
}

func TestInvalidExecutor(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{Executor: "thread"}, "invalid --executor thread: use fork or spawn"},
		{Config{Executor: "fork", Adapter: []string{"true"}}, "cannot be used with an adapter"},
	} {
		c.cfg.Scratch, c.cfg.Logger = t.TempDir(), hclog.NewNullLogger()
		if _, err := New(c.cfg); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
