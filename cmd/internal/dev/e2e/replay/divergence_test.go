//go:build e2e

package replay

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// divergentModule is a module of incorrect workflows, which the generator in TestLedger never
// produces.
const divergentModule = `
import os, uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import coflux
from coflux import task, workflow


@task
def transfer(account, reference):
    return reference


def crash_once(name):
    marker = Path(__file__).with_name(name)
    if not marker.exists():
        marker.touch()
        os.kill(os.getpid(), 9)


@workflow(durable=True, strict=False)
def lenient():
    transfer("4711", uuid.uuid4().hex)
    crash_once("lenient")
    return "done"


@workflow(durable=True, strict=True)
def strict():
    try:
        transfer("4711", uuid.uuid4().hex)
    finally:
        crash_once("strict")


@workflow(durable=True, strict=True)
def reordered():
    resumed = Path(__file__).with_name("reordered").exists()
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(transfer, "abc", ["new", "old", "older"] if resumed else []))
        if not resumed:
            transfer("b", "old"), transfer("c", "older")
    crash_once("reordered")
    return "done"


@workflow(durable=True, strict=True)
def unmemoized():
    transfer.with_memo(False)("4711", uuid.uuid4().hex)
    crash_once("unmemoized")


@workflow(durable=True)
def suspends():
    transfer("4711", "once")
    coflux.suspend(0)


@workflow(durable=True, strict=True)
def sleeper():
    transfer("4711", coflux.now().isoformat())
    coflux.sleep("3d")
`

func TestDivergenceAndSleep(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("divergent.py", divergentModule)
	n := m.Add("--repo", "divergent")
	m.Ready()
	inspect := func(name, want string) (run, text string) {
		run = e2e.SubmitNoWait(n, "divergent/"+name)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if text = n.CLI("runs", "inspect", run).Stdout; !strings.Contains(text, want) {
				return name + " does not show " + want + ":\n" + text
			}
			return ""
		})
		return run, text
	}
	if _, text := inspect("lenient", `Result: "done"`); !strings.Contains(text, "warning: lenient is not deterministic") || !strings.Contains(text, "Argument 2 differs") {
		t.Errorf("the run has no warning that names the argument:\n%s", text)
	}
	for _, name := range []string{"strict", "unmemoized"} {
		if run, _ := inspect(name, "NondeterminismError"); len(m.Document(n, run).Steps) != 2 {
			t.Errorf("%s started the divergent call", name)
		}
	}
	if _, text := inspect("reordered", `Result: "done"`); strings.Contains(text, "warning") {
		t.Errorf("calls that were only reordered caused a warning:\n%s", text)
	}
	run, _ := inspect("suspends", "use coflux.sleep()")
	n.ExpectCLI(``, "runs", "cancel", run)

	run, _ = inspect("sleeper", "1:2 divergent/sleeper") // the next attempt waits without a process
	n.ExpectCLI(`(?s)now\(\) returned .*slept from .* for 3d`, "runs", "observations", run)
}
