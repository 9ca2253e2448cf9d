package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const trivialTask = "\nfrom coflux import task\n\n@task()\ndef t():\n    return 7\n"

// The fork handler of the threading module is skipped only for the fork that creates an executor.
// Inside an executor it works as usual, including when user code forks.
func TestExecutorThreads(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": `
import concurrent.futures, os, threading
from coflux import task

lock = threading._active_limbo_lock

@task()
def t():
    same_lock = threading._active_limbo_lock is lock
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        squares = list(pool.map(lambda n: n * n, range(3)))
    stop = threading.Event()
    other = threading.Thread(target=stop.wait)
    other.start()
    is_main = [thread is threading.main_thread() for thread in threading.enumerate()]
    pid = os.fork()
    if pid == 0:
        os._exit(len(threading.enumerate()) + (other.is_alive() << 1) + (threading.main_thread().is_alive() << 2))
    child = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    stop.set()
    other.join()
    return [same_lock, squares, is_main, child]
`})
	for _, mode := range executorModes {
		e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = mode, []string{dir}, []string{"m"} })
		if h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t); string(h.value) != "[true,[0,1,4],[true,false],5]" {
			t.Errorf("%s: %v %s", mode, h.summary(), h.logs)
		}
	}
}

// A module sees the same arguments as a script, and may set the working directory of its functions
// at import time.
func TestModulesBehaveLikeScripts(t *testing.T) {
	t.Parallel()
	const probe = `
from coflux import task

@task(reuse_process=True)
def probe():
    found = " ".join([*seen, *sys.argv, "in", os.getcwd()])
    os.chdir(os.environ["TMPDIR"])
    return found
`
	dir := source(t, map[string]string{
		"restores_cwd.py": "import argparse, os, sys\nseen = sys.argv[:]\nargparse.ArgumentParser().parse_args()\nhere = os.getcwd()\nos.chdir(os.path.dirname(__file__))\nos.chdir(here)\n" + probe,
		"changes_cwd.py":  "import os, sys\nseen = sys.argv[:]\nos.chdir(os.path.dirname(__file__))\nsys.argv.append('more')\n" + probe,
		"names.py":        "import os, sys\nseen = sys.argv[:]\nos.chdir('.')\n" + probe, // already the working directory
	})
	cwd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range executorModes {
		e := newEngine(t, func(c *Config) {
			c.Executor, c.Path, c.Modules, c.MaxIdle = mode, []string{dir}, []string{"restores_cwd", "changes_cwd", "names"}, 1
		})
		for module, suffix := range map[string]string{"restores_cwd": " in " + e.pool.cfg.Scratch + "/", "changes_cwd": " more in " + dir + `"`, "names": " in " + cwd + `"`} {
			file := filepath.Join(dir, module+".py")
			want := file + " " + file + suffix
			for range 2 {
				if h := e.start(protocol.Job{Module: module, Target: "probe"}).wait(t); !strings.Contains(string(h.value), want) {
					t.Errorf("%s: %s, want %s", mode, h.summary(), want)
				}
			}
			h := e.start(protocol.Job{Module: module, Target: "probe", Details: call.Details{Items: 2}, Arguments: values(t, []any{[]any{}, []any{}}, map[string]any{})}).wait(t)
			if strings.Count(string(h.value), want) != 2 {
				t.Errorf("%s, two calls: %s, want %s", mode, h.summary(), want)
			}
		}
	}
}

// Libraries read some environment variables at import time, so an execution with its own variables
// imports the module again instead of using the preloaded copy.
func TestEnvironmentIsSetBeforeImport(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": "import os\nfrom coflux import task\nearly = os.environ.get('GPUS')\n" +
		"@task()\ndef seen(): return [early, os.environ.get('GPUS')]\n"})
	for _, mode := range supportedModes("spawn", "fork", modePreloaded) {
		e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = mode, []string{dir}, []string{"m"} })
		for _, c := range []struct {
			environment map[string]string
			want        string
		}{{map[string]string{"GPUS": "1"}, `["1","1"]`}, {nil, `[null,null]`}} {
			if got := string(e.start(protocol.Job{Module: "m", Target: "seen", Environment: c.environment}).wait(t).value); strings.ReplaceAll(got, " ", "") != c.want {
				t.Errorf("%s: %s, want %s", mode, got, c.want)
			}
		}
	}
}
