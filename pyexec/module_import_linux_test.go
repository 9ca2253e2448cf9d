//go:build !portable

package pyexec

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// detectForkServer is Python code that detects a fork server by its marker.
const detectForkServer = "import os, resource\nin_fork_server = resource.getrlimit(10)[0] >= 1 << 62\n"

// A module is imported once for all executions, and each execution sees the module's state from
// right after the import.
func TestImportedOnce(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": `
import logging, os, random, sys
from coflux import task

here = os.path.dirname(__file__)
with open(os.path.join(here, "imports"), "a") as file:
    file.write("x")
seen = []
out = sys.stdout
logging.basicConfig(format="%(message)s")
code = open(__file__, "rb", buffering=0)
code.read(1)

@task()
def t():
    seen.append(1)
    print("printed", file=out)
    logging.warning("logged")
    return [len(seen), random.random(), code.read(6).decode(), os.get_inheritable(code.fileno())]
`})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"m"} })
	imports := func() int { b, _ := os.ReadFile(filepath.Join(dir, "imports")); return len(b) }
	before := imports()
	values := map[string]bool{}
	for range 6 {
		h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t)
		text := string(h.value)
		if !strings.HasPrefix(text, "[1,") || !strings.HasSuffix(text, `,"import",false]`) {
			t.Error(h.summary())
		}
		if diff := cmp.Diff([]string{"1 printed", "4 logged"}, h.logs); diff != "" {
			t.Error(diff)
		}
		values[text] = true
	}
	if len(values) != 6 {
		t.Errorf("random numbers are repeated: %v", values)
	}
	if n := imports(); n != before {
		t.Errorf("6 executions imported the module %d times", n-before)
	}
}

// A module that is not fork-safe causes a one-line warning and still works. Other modules are
// unaffected.
func TestForkUnsafeModules(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ code, want string }{
		"thread": {
			"import threading\nthreading.Thread(target=threading.Event().wait, daemon=True, name='waiter').start()\n",
			"its import starts threads (waiter)",
		},
		"non-daemon": {
			detectForkServer + "import threading\nif in_fork_server: threading.Thread(target=threading.Event().wait).start()\n",
			"its import starts threads (Thread-1",
		},
		"process": {
			"import subprocess\np = subprocess.Popen(['sleep', '1000'])\n",
			"its import starts processes",
		},
		"socket": {
			"import socket\ns = socket.socket()\n",
			"its import opens a socket and keeps it open",
		},
		"loop": {
			"import asyncio\nloop = asyncio.new_event_loop()\n",
			"its import opens an event loop and keeps it open",
		},
		"write mode": {
			"f = open('/proc/self/comm', 'r+')\n",
			"/comm for writing and keeps it open",
		},
		"append mode": {fmt.Sprintf("import logging\nlogging.FileHandler(%q)\n", filepath.Join(t.TempDir(), "app.log")), ""},
		"lock": {
			"import multiprocessing\nlock = multiprocessing.get_context('fork').Lock()\n",
			"its import shares memory with other processes (",
		},
		"forkserver lock": { // the default behavior of Lock since 3.14
			"import multiprocessing\nlock = multiprocessing.get_context('forkserver').Lock()\n",
			"its import starts processes",
		},
		"directory": {
			"import tempfile\nd = tempfile.TemporaryDirectory()\n",
			"its import creates a temporary directory",
		},
		"channel": {
			"import sys, types\ng = types.ModuleType('grpc')\nsys.modules['grpc'] = g\n" +
				"exec('class Channel: pass', g.__dict__)\nc = g.Channel()\n",
			"its import opens a gRPC channel",
		},
		"generator":                    {"import random, time\nr = random.Random(time.monotonic())\n", "its import creates a random number generator (random.Random)"},
		"unseeded":                     {"import random\nr = random.Random()\n", ""},
		"seeded":                       {"import random, good\nrandom.seed(42)\n", ""}, // each module gets its own fork server
		"sampled":                      {"import random, good\nrandom.random()\n", ""},
		"seeded without other imports": {"import random\nrandom.seed(42)\n", ""},
		"temp names": { // these check the process id themselves, and SystemRandom has no state
			"import random, tempfile\nr = random.SystemRandom()\nwith tempfile.TemporaryFile(): pass\n", "",
		},
		"hang":  {detectForkServer + "import time\nwhile in_fork_server: time.sleep(1)\n", "it was not imported within 10s"},
		"exit":  {detectForkServer + "if in_fork_server: os._exit(7)\n", "it exited (exit status 7)"},
		"crash": {detectForkServer + "import ctypes\nif in_fork_server: ctypes.string_at(0)\n", "segmentation fault"},
		"raise": {detectForkServer + "if in_fork_server: 1/0\n", "ZeroDivisionError: division by zero"},
		// OpenBLAS and similar libraries: native threads with fork handlers.
		"native": {
			"import ctypes\nlibc = ctypes.CDLL(None)\n" +
				"libc.pthread_create(ctypes.byref(ctypes.c_ulong()), None, libc.pause, None)\n",
			"",
		},
		"memory": {"import mmap\nm = mmap.mmap(-1, 4096, mmap.MAP_PRIVATE)\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "thread" && name != "crash" && name != "sampled" { // one case for each outcome
				skipUnlessSlow(t)
			}
			t.Parallel()
			logged := &logRecorder{}
			dir := source(t, map[string]string{"bad.py": c.code + trivialTask, "good.py": trivialTask})
			e := newEngine(t, func(cfg *Config) {
				cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: logged})
				cfg.Executor, cfg.Path, cfg.Modules, cfg.Warm = "fork", []string{dir}, []string{"bad", "good"}, 1
			}, func(p *Pool) {
				if name == "hang" {
					p.servers.preloadTimeout = 10 * time.Second
				}
			})
			if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
				t.Fatal(err)
			}
			for deadline := time.Now().Add(20 * time.Second); !e.serversSettled() && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			}
			for _, module := range []string{"bad", "good"} {
				if h := e.start(protocol.Job{Module: module, Target: "t"}).wait(t); h.summary() != "terminated 7" {
					t.Errorf("%s: %s", module, h.summary())
				}
			}
			got := logged.get()
			if c.want == "" && len(got) > 0 || c.want != "" && (len(got) == 0 || !strings.Contains(got[0], c.want) || !strings.Contains(got[0], "module=bad")) {
				t.Errorf("logged %q, want %q", got, c.want)
			}
		})
	}
}

// After a fork, GNU's OpenMP library waits forever for threads that only existed in the parent. Its
// thread count is set to the number of CPUs that the task needs.
func TestOpenMPBeforeFork(t *testing.T) {
	t.Parallel()
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	if exec.Command(b.python, "-c", "import ctypes; ctypes.CDLL('libgomp.so.1')").Run() != nil {
		t.Skip("this machine has no libgomp")
	}
	dir := source(t, map[string]string{"m.py": `
import ctypes, os
from coflux import task

openmp = ctypes.CDLL("libgomp.so.1")
openmp.omp_set_num_threads(3)

def compute():
    openmp.GOMP_parallel(openmp.omp_get_num_threads, None, 0, 0)
    return openmp.omp_get_max_threads()

compute()

@task()
def t():
    return compute()

@task(needs={"cpu": 1.5})
def bounded():
    return [compute(), int(os.environ["OMP_NUM_THREADS"])]
`})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"m"} })
	for range 3 {
		if h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t); h.summary() != "terminated 3" {
			t.Error(h.summary())
		}
		if h := e.start(protocol.Job{Module: "m", Target: "bounded"}).wait(t); os.Getenv("OMP_NUM_THREADS") == "" && h.summary() != "terminated [2,2]" {
			t.Errorf("a task that needs 1.5 CPUs: %s", h.summary())
		}
	}
}

// A node imports modules for discovery, which must not truncate the files that they open. Steps do
// truncate those files, and the run's log reports this.
func TestFilesOpenedAtImport(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"result.csv": "yesterday", "m.py": "import os\nout = open(os.path.join(os.path.dirname(__file__), 'result.csv'), 'w')\n" + trivialTask})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules, c.Warm = "fork", []string{dir}, []string{"m"}, 1 })
	if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(30 * time.Second); !e.serversSettled(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the module is still being imported")
		}
	}
	file := filepath.Join(dir, "result.csv")
	if content, err := os.ReadFile(file); string(content) != "yesterday" {
		t.Errorf("the file contains %q, %v", content, err)
	}
	h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t)
	want := "4 each step imports module m separately, because its import opens " + file + " for writing, which truncates it each time; open it inside the function; see " + filepath.Join(dir, "m.py") + ", line 2"
	if diff := cmp.Diff([]string{want}, h.logs); diff != "" || h.summary() != "terminated 7" {
		t.Error(h.summary(), diff)
	}
	if content, err := os.ReadFile(file); len(content) > 0 || err != nil {
		t.Errorf("after an execution, the file contains %q, %v", content, err)
	}
}

func TestModuleForkServerDies(t *testing.T) {
	t.Parallel()
	logged := &logRecorder{}
	e := newEngine(t, func(c *Config) { c.Executor, c.Logger = modePreloaded, hclog.New(&hclog.LoggerOptions{Output: logged}) })
	e.waitImported()                     // until then, the second process may be an executor of the plain server
	old := waitForkServers(t, 2, e.pids) // the plain server and the module's server; freshly forked children look the same
	var inFlight []*testHost
	for range 12 {
		inFlight = append(inFlight, e.start(protocol.Job{Target: "echo", Arguments: values(t, 1)}))
	}
	for _, pid := range old {
		syscall.Kill(pid, syscall.SIGKILL)
	}
	for range 6 {
		inFlight = append(inFlight, e.start(protocol.Job{Target: "echo", Arguments: values(t, 1)}))
	}
	for _, h := range inFlight {
		if h.wait(t).summary() != "terminated 1" {
			t.Errorf("while the fork servers died: %s", h.summary())
		}
	}
	e.waitImported()
	if h := e.run("echo", 1); h.summary() != "terminated 1" {
		t.Error(h.summary())
	}
	if got := logged.get(); len(got) != 2 || !strings.Contains(strings.Join(got, ""), "killed by signal 9") {
		t.Errorf("logged %q", got)
	}
}

// New code gets a new fork server. An unchanged module keeps its fork server, and so does a broken
// one.
func TestReloadReplacesForkServers(t *testing.T) {
	t.Parallel()
	if os.Getenv(executorTestEnv) == "spawn" {
		t.Skip("executors are spawned: there are no fork servers")
	}
	r := newReloadingEngine(t, []string{"a", "b"}, map[string]string{"a.py": answerModule, "b.py": trivialTask, "helper.py": "N = 1\n"})
	r.waitImported()
	server := func(name string) (string, uint64) {
		r.pool.mu.Lock()
		defer r.pool.mu.Unlock()
		fs := r.pool.servers.byKey[serverKey{snapshot: r.pool.codebases.own.code.good[name].snapshot}]
		return fs.snapshot, fs.id
	}
	if n := r.pool.codebases.generation(); n != 1 {
		t.Errorf("got generation %d, although nothing has changed since startup", n)
	}
	_, a1 := server("a")
	b, b1 := server("b")
	r.wantResult("a", "answer", "1")
	r.write("helper.py", "N = 2\n")
	r.waitHealthy()
	r.wantResult("a", "answer", "2") // whether or not there is a fork server yet
	r.waitImported()
	r.wantResult("a", "answer", "2")
	_, a2 := server("a")
	if newSnapshot, b2 := server("b"); b != newSnapshot || b1 != b2 || a1 == a2 {
		t.Errorf("a: %d %d, b: %s %d %s %d", a1, a2, b, b1, newSnapshot, b2)
	}
	r.write("a.py", "def f(:\n")
	r.waitForDiscovery("broken code", func(d protocol.Discovery) bool { return d.Modules[0].Error != "" })
	r.wantResult("a", "answer", "2")
	if _, a3 := server("a"); a3 != a2 {
		t.Error("broken code replaced the fork server of the good code")
	}
	for deadline := time.Now().Add(10 * time.Second); len(r.pids()) != 3; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("fork servers %v, want the plain one and one for each module", r.pids())
		}
	}
}

// With many modules, the most recently used ones stay imported. The others still work.
func TestManyModules(t *testing.T) {
	t.Parallel()
	files := map[string]string{}
	var modules []string
	for i := range maxForkServers + 3 {
		name := fmt.Sprintf("m%02d", i)
		modules = append(modules, name)
		files[name+".py"] = trivialTask
	}
	dir := source(t, files)
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules, c.Warm = "fork", []string{dir}, modules, 1 })
	if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		for _, m := range modules {
			if h := e.start(protocol.Job{Module: m, Target: "t"}).wait(t); h.summary() != "terminated 7" {
				t.Errorf("%s: %s", m, h.summary())
			}
		}
	}
	for deadline := time.Now().Add(20 * time.Second); len(e.pids()) != maxForkServers+1; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d fork servers, want %d and the plain one", len(e.pids()), maxForkServers)
		}
	}
}

// An import sees the node's working directory, whether it runs in a fork server or in the execution
// itself.
func TestImportsSeeSameWorkingDirectory(t *testing.T) {
	t.Parallel()
	kinds := []struct {
		prelude  string
		distinct int
	}{
		{"RANDOM_AT_IMPORT = 0", 6},
		{"import random\nrandom.seed(42)\nRANDOM_AT_IMPORT = random.random()", 1},
		{"import random, time\nrandom.seed(time.time_ns())\nRANDOM_AT_IMPORT = 0", 6},
		{"import random\nrandom.random()\nRANDOM_AT_IMPORT = 0", 6},
	}
	files, modules, seen := map[string]string{}, []string{}, map[string]map[string]bool{}
	for i, kind := range kinds {
		module := fmt.Sprint("module", i)
		modules, seen[module] = append(modules, module), map[string]bool{}
		files[module+".py"] = kind.prelude + `
import os, random
from coflux import task
HERE = os.getcwd()
@task()
def probe():
    return [HERE, os.getcwd() != HERE, RANDOM_AT_IMPORT, random.random()]
`
	}
	dir := source(t, files)
	for _, mode := range []string{"spawn", "fork", modePreloaded} {
		e := newEngine(t, func(c *Config) { c.Path, c.Modules, c.Executor = []string{dir}, modules, mode })
		for _, module := range modules {
			for range 2 {
				h := e.start(protocol.Job{Module: module, Target: "probe"}).wait(t)
				var got []any
				if err := json.Unmarshal(h.value, &got); err != nil {
					t.Fatal(h.summary())
				}
				if cwd, err := os.Getwd(); err != nil || got[0] != cwd || got[1] != true {
					t.Errorf("%s: imported in %v, want %s; runs in a different directory: %v", mode, got[0], cwd, got[1])
				}
				seen[module][fmt.Sprint(got[2:]...)] = true
			}
		}
	}
	for i, kind := range kinds {
		if n := len(seen[modules[i]]); n != kind.distinct {
			t.Errorf("%s: %d different numbers, want %d", kind.prelude, n, kind.distinct)
		}
	}
}
