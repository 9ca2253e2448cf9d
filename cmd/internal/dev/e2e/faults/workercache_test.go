//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// labPreamble makes the import on any agent but the node wait for a gate, and then fail if a file exists.
const labPreamble = `import os, time
from pathlib import Path
import coflux as cf

GATES, POOL = Path(os.environ["GATES"]), {"pool": True}
if "coflux-worker-" in os.environ["COFLUX_DEPLOYED"]:
    (GATES / "importing").write_text("import")
    while not (GATES / "gate-import").exists():
        time.sleep(0.02)
    if (GATES / "broken").exists():
        raise RuntimeError("libcuda is missing")
`

func (m deployedMesh) deployLab(source string) {
	m.T.Helper()
	m.first.ExpectCLI(``, "deploy", m.WriteProject("lab", map[string]string{
		"lab.py": labPreamble + source, "data.txt": "original",
		"pyproject.toml": "[tool.coflux]\nmodules = [\"lab\"]\nsecrets = [\"PASSWORD\"]\npackages = false\n",
	}))
}

func (m deployedMesh) awaitText(file, text string) string {
	m.T.Helper()
	var data []byte
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if data, _ = os.ReadFile(file); !strings.Contains(string(data), text) {
			return file + " lacks " + text
		}
		return ""
	})
	return string(data)
}

func (m deployedMesh) awaitWorkerLog(name, text string) string {
	m.T.Helper()
	return m.awaitText(filepath.Join(m.Dir, name+".log"), text)
}

// stopDuringImport signals a worker once it imports the lab.
func (m deployedMesh) stopDuringImport(w *e2e.Proc, signal syscall.Signal) {
	m.T.Helper()
	m.awaitText(filepath.Join(m.Code, "importing"), "import")
	w.Signal(m.T, signal)
	w.Wait(m.T, e2e.WaitTimeout)
	m.Must(os.Remove(filepath.Join(m.Code, "importing")))
}

func TestWorkerInstallsOnlyWhatItHasWorkFor(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	m.deployLab(`
@cf.workflow(requires={"other": True})
def elsewhere(): pass
@cf.workflow(requires=POOL, needs={"licence": 2})
def licensed(): pass
@cf.workflow()
def anywhere(): return 1
`)
	e2e.SubmitNoWait(n, "lab/elsewhere")
	licensed := e2e.SubmitNoWait(n, "lab/licensed")
	m.startWorker("w1", n.Host(), "--resource", "licence=1")
	m.awaitWorkerLog("w1", "worker is up")
	n.AwaitMention("licence", "why", licensed)
	doc, err := n.Client.Deployments(t.Context(), m.Workspace)
	if shop := doc.Value["shop"]; err != nil || len(shop.Unmet) > 0 || fmt.Sprint(shop.Workers) != "map[w1:]" {
		t.Errorf("an idle worker is reported as a problem: %v %v %v", shop.Unmet, shop.Workers, err)
	}
	n.ExpectResult(e2e.SubmitNoWait(n, "lab/anywhere"), `1`)
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/features"), `["hi",15,3000000,"total",10]`)
	if _, err := os.Stat(filepath.Join(m.Code, "importing")); err == nil {
		t.Error("the worker has imported a deployment without work for it")
	}
}

func TestInstallationCostsNoAttempt(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	m.deployLab(`
@cf.task(requires=POOL, once="charge:{order}", restart=False, timeout="1m")
def charge(order): return order
@cf.workflow(durable=True)
def pay(): return charge(7)
`)
	run := e2e.SubmitNoWait(n, "lab/pay")
	for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		name := fmt.Sprint("w", i)
		w := m.startWorker(name, n.Host())
		n.AwaitMention("worker "+name+" is installing version 1 of lab", "why", run)
		m.stopDuringImport(w, signal)
	}
	w := m.startWorker("slow", n.Host(), "--idle-timeout", "3s")
	m.awaitWorkerLog("slow", "worker is up")
	expectExit(t, m.LaunchWorker(n.Host(), "idle.log", "--deployed", "--idle-timeout", "4s"), 0)
	m.OpenGate("import")
	n.ExpectResult(run, `7`)
	expectExit(t, w, 0)
	if attempts := len(m.Document(n, run).Steps[run+":2"].Executions); attempts != 1 {
		t.Errorf("%d attempts", attempts)
	}
}

// Old code that was unloaded is imported after the assignment.
func TestStoppedWorkerReturnsUnstartedExecutions(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	n.ExpectCLI(``, "concurrency", "set", "charges", "0")
	var runs []string
	for i := range 6 {
		m.deployLab(fmt.Sprintf(`
@cf.task(requires=POOL, once="charge:{order}", restart=False, concurrency={"charges": 9})
def charge(order): return order
@cf.workflow(durable=True)
def pay(): return charge(%d)
`, i))
		runs = append(runs, m.startRun("lab/pay"))
	}
	m.deployLab("@cf.workflow()\ndef pay(): pass\n")
	m.OpenGate("import")
	w := m.startWorker("w1", n.Host(), "--concurrency", "6", "--drain-timeout", "0s")
	for _, run := range runs {
		n.AwaitMention("was set to 0", "why", run)
	}
	m.Must(os.Remove(filepath.Join(m.Code, "gate-import")))
	m.Must(os.Remove(filepath.Join(m.Code, "importing")))
	n.ExpectCLI(``, "concurrency", "clear", "charges")
	m.stopDuringImport(w, syscall.SIGTERM)
	m.OpenGate("import")
	m.startWorker("w2", n.Host())
	for i, run := range runs {
		n.ExpectResult(run, fmt.Sprint(i))
	}
}

func TestPoolThatCannotImportBacksOff(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	m.deployLab("@cf.workflow(requires=POOL)\ndef train(): pass\n")
	m.Write("broken", "")
	m.OpenGate("import")
	const cause = "libcuda is missing"
	n, file := m.first, m.writePool("gpu", "cache-dir = \"cache\"\n")
	n.ExpectOutput(1, cause, "pools", "check", file)
	if entries, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "cache", "coflux-code-*.zip")); len(entries) == 0 {
		t.Error("the check has not filled the cache")
	}
	m.startLauncher(file, "launcher.log")
	run := e2e.SubmitNoWait(n, "lab/train")
	n.AwaitMention("the next launch is at", "why", run)
	n.ExpectCLI(cause, "why", run)
	m.startWorker("w1", n.Host())
	n.AwaitOutput(`w1.*`+cause, "deployments", "-o", "json")
}

func TestIdleWorkerChecksRunsAndPollsTriggers(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	run := e2e.SubmitNoWait(n, "shop/two_steps", "a")
	w := m.startWorker("w1", n.Host(), "--drain-timeout", "1s")
	m.OpenGate("a1")
	m.awaitStarts("a2", 1)
	n.ExpectCLI(``, "runs", "cancel", run)
	w.Signal(t, syscall.SIGTERM)
	expectExit(t, w, 0)
	m.deploy(2)
	m.startWorker("w2", n.Host())
	m.awaitWorkerLog("w2", "worker is up")
	n.ExpectCLI(`1 of 1 run`, "runs", "check", run)

	m.OpenGate("import")
	m.deployLab(`
@cf.trigger(every="1s", requires=POOL)
def items():
    (GATES / "polled").write_text("poll")
    return []
@cf.workflow(on=items)
def arrived(item): pass
`)
	m.awaitText(filepath.Join(m.Code, "polled"), "poll")
}

// A call with a GPU is forked from the plain fork server, which a worker starts on demand.
func TestWorkerStartsPlainServerOnDemand(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	m.OpenGate("import")
	m.deployLab("@cf.workflow(requires=POOL, needs={'gpu': 1})\ndef train(): return 'CUDA_VISIBLE_DEVICES' in os.environ\n")
	m.startWorker("w1", m.first.Host(), "--resource", "gpu=1")
	m.first.ExpectResult(e2e.SubmitNoWait(m.first, "lab/train"), `true`)
}

func TestWorkersShareCache(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n, cache := m.first, filepath.Join(t.TempDir(), "cache")
	m.OpenGate("import")
	m.deployLab(`
DATA = Path(os.environ["COFLUX_DEPLOYED"], "data.txt")
DATA.with_name("settings").write_text(os.environ["PASSWORD"])
@cf.workflow(requires=POOL)
def overwrite():
    text = DATA.read_text()
    DATA.write_text(os.environ["PASSWORD"])
    return text
`)
	work := func(name string, wantRestored int) {
		t.Helper()
		w := m.startWorker(name, n.Host(), "--cache-dir", cache)
		n.ExpectResult(e2e.SubmitNoWait(n, "lab/overwrite"), `"original"`)
		w.Signal(t, syscall.SIGTERM)
		expectExit(t, w, 0)
		if got := strings.Count(m.awaitWorkerLog(name, ""), "restored from the cache"); got != wantRestored {
			t.Errorf("worker %s has restored %d entries, want %d", name, got, wantRestored)
		}
	}
	work("first", 0)
	work("second", 2)
	entries, _ := filepath.Glob(filepath.Join(cache, "*"))
	for _, entry := range entries {
		if strings.Contains(m.awaitText(entry, ""), "a-long-password") {
			t.Errorf("%s has the secret", entry)
		}
		m.Must(os.Truncate(entry, 100))
	}
	work("damaged", 0)
	work("repaired", 2)
	m.Must(os.Chmod(cache, 0o777))
	expectExit(t, m.startWorker("refused", n.Host(), "--cache-dir", cache), 2)
	m.awaitWorkerLog("refused", "other users can write")
}
