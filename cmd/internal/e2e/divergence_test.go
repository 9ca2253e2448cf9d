package e2e

import (
	"strings"
	"testing"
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


@workflow(durable=True)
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


total, position = coflux.Checkpoint("total", default=0), coflux.Checkpoint("position", default=0)


@workflow(durable=True)
def double_counted():
    for account in "ab":
        transfer(account, "item")
        total.set(total.get() + 10)
    coflux.flush()
    crash_once("double_counted")
    return total.get()


@workflow(durable=True, strict=True)
def uncheckpointed_local():
    references = []
    for i in range(position.get(), 2):
        references.append(transfer("4711", i))
        position.set(i + 1)
    coflux.flush()
    crash_once("uncheckpointed_local")
    return references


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
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("divergent.py", divergentModule)
	n := m.add("--repo", "divergent")
	m.ready()
	inspect := func(name, want string) (run, text string) {
		run = submitNoWait(n, "divergent/"+name)
		await(t, waitTimeout, func() string {
			if text = n.cli("runs", "inspect", run).stdout; !strings.Contains(text, want) {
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
		if run, _ := inspect(name, "NondeterminismError"); len(m.document(n, run).Steps) != 2 {
			t.Errorf("%s started the divergent call", name)
		}
	}
	if _, text := inspect("reordered", `Result: "done"`); strings.Contains(text, "warning") {
		t.Errorf("calls that were only reordered caused a warning:\n%s", text)
	}
	inspect("double_counted", "are counted twice")
	inspect("uncheckpointed_local", "the variable 'references' is missing")
	run, _ := inspect("suspends", "use coflux.sleep()")
	n.expectCLI(``, "runs", "cancel", run)

	run, _ = inspect("sleeper", "1:2 divergent/sleeper") // the next attempt waits without a process
	n.expectCLI(`(?s)now\(\) returned .*slept from .* for 3d`, "runs", "observations", run)
}

const sagaModule = `
from coflux import task, workflow


@task
def charge():
    raise ValueError("declined")


@task
def release():
    pass


@workflow(durable=True)
def order():
    try:
        charge()
    except ValueError:
        release()
        raise
`

// TestWebUIConfirmsRetryOfCaughtFailure retries a workflow that has compensated for a failure.
func TestWebUIConfirmsRetryOfCaughtFailure(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("saga.py", sagaModule)
	n := m.add("--repo", "saga")
	m.ready()
	run := submitNoWait(n, "saga/order")
	page := openTab(t, "http://"+n.host()+"/#/run/"+run)
	page.awaitText("Retry from failure")
	page.eval(`window.confirm = (text) => { window.confirmText = text; return true; }; document.querySelector(".actions .primary").click()`)
	page.awaitText("This attempt does not replay that failure")
	page.awaitEval("true", `/charge .* continued and called release/.test(window.confirmText)`)
}
