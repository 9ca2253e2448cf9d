//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// slowLibrary uses CPU time between its imports, as a large package does.
const slowLibrary = `
import time
import colorsys
started = time.thread_time()
while time.thread_time() - started < 0.3:
    pass
import sched
`

const slowImportsModule = `import importlib, time
from coflux import task, workflow

def load():
    return importlib.import_module("lib" + "rary")

@task()
def slow(n):
    load()

@task(reuse_process=True)
def reused():
    load()

@task()
def small():
    import colorsys, sched

@task()
def long():
    started = time.monotonic()
    load()
    time.sleep(2 * (time.monotonic() - started))

@task()
def missing():
    started = time.thread_time()
    while time.thread_time() - started < 0.3:
        try:
            import optional.speedups
        except ImportError:
            pass

@workflow()
def main():
    for call in (reused, small, long, missing):
        call()
    for n in range(3):
        slow(n)
`

const unforkableModule = `import threading, time
from coflux import workflow
from lazy import load

threading.Thread(target=time.sleep, args=(600,), daemon=True).start()

@workflow()
def main():
    load()
`

func TestSlowImportIsReportedOnce(t *testing.T) {
	m := e2e.NewMesh(t)
	m.Write("library.py", slowLibrary)
	m.Write("lazy.py", slowImportsModule)
	m.Write("threads.py", unforkableModule)
	n := m.Add("--repo", "flows", "--repo", "lazy", "--repo", "threads")
	m.Ready()
	const advice = "spends most of its time importing"
	for workflow, want := range map[string]int{"lazy/main": 1, "threads/main": 0} {
		n.AwaitOutput(strings.TrimSuffix(workflow, "/main"), "workflows", "list")
		run := e2e.SubmitNoWait(n, workflow)
		n.ExpectResult(run, "null")
		for _, command := range []string{"logs", "costs"} {
			o := n.CLI(command, run)
			text := o.Stdout + o.Stderr
			if strings.Count(text, advice) != want || strings.Count(text, "slow "+advice+" library (lazy.py, line 5)") != want {
				t.Errorf("%s of %s: want %d notes\n%s", command, workflow, want, o)
			}
		}
	}
}
