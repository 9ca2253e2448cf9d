//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// reloadLatency is how long new code takes to go live on an idle machine: one second, plus its
// import time.
const reloadLatency = 2 * time.Second

// versionedModule returns a module whose code reports the given version.
func versionedModule(version string) string {
	return `
import flows
from coflux import workflow

@workflow()
def version(token, gate):
    flows.effect("start", token)
    flows.wait_for_gate(gate)
    flows.effect("end", token)
    return "` + version + `"
`
}

// runVersion runs versions.version and returns its value.
func runVersion(m *e2e.Mesh, n *e2e.Node, token string) string {
	m.T.Helper()
	o := n.CLI("submit", "versions/version", `"`+token+`"`, `""`, "-o", "json")
	if o.Status != 0 {
		m.T.Fatalf("submit: %s", o)
	}
	for _, v := range []string{"one", "two", "three"} {
		if strings.Contains(o.Stdout, `"`+v+`"`) {
			return v
		}
	}
	m.T.Fatalf("no version in %s", o.Stdout)
	return ""
}

// TestReload edits a module: new executions use the new code, a running execution finishes on the
// old code, and if the code is broken, the last good version is still served.
func TestReload(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	save := func(text string) { // atomically, because the node would also serve the truncated file
		m.Write("versions.tmp", text)
		if err := os.Rename(m.Code+"/versions.tmp", m.Code+"/versions.py"); err != nil {
			t.Fatal(err)
		}
	}
	save(versionedModule("one"))
	n := m.Add("--repo", "flows", "--repo", "versions", "--reload")
	m.Ready()
	if got := runVersion(m, n, "v0"); got != "one" {
		t.Fatalf("version %s, want one", got)
	}
	running := e2e.Launch(t, m.Dir+"/running", m.Dir, []string{e2e.Bin + "/coflux", "--host", n.Host(), "-o", "json", "submit", "versions/version", `"v1"`, `"reload"`})
	m.AwaitStart("v1")

	save(versionedModule("two"))
	edited := time.Now()
	k := 0
	e2e.Await(t, e2e.WaitTimeout, func() string {
		k++
		if got := runVersion(m, n, "v2."+strings.Repeat("x", k)); got != "two" {
			return "new executions use version " + got
		}
		return ""
	})
	elapsed := time.Since(edited)
	t.Logf("the first execution on the new code finished %s after the edit (%s on an idle machine)", elapsed.Round(time.Millisecond), reloadLatency)
	m.OpenGate("reload")
	if status := running.Wait(t, e2e.WaitTimeout); status != 0 {
		t.Errorf("the in-progress run ended with status %d", status)
	}
	if out, _ := os.ReadFile(m.Dir + "/running"); !strings.Contains(string(out), `"one"`) || strings.Contains(string(out), `"two"`) {
		t.Errorf("the in-progress run did not finish on the old code: %s", out)
	}

	save("this is not valid Python\n")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		o := n.CLI("nodes")
		if !strings.Contains(o.Stdout, "n1: module versions failed to load (still serving the last working version):") || !strings.Contains(o.Stdout, "SyntaxError") {
			return "coflux nodes does not report that the code is broken: " + o.String()
		}
		return ""
	})
	if log := n.Tail(50); !strings.Contains(log, "module cannot be imported: module=versions") || !strings.Contains(log, "SyntaxError") {
		t.Errorf("the log does not report that the code is broken:\n%s", log)
	}
	if got := runVersion(m, n, "v3"); got != "two" {
		t.Errorf("version %s is served while the code is broken, want two", got)
	}

	save(versionedModule("three"))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		k++
		if got := runVersion(m, n, "v4."+strings.Repeat("x", k)); got != "three" {
			return "after the fix, version " + got + " is used"
		}
		return ""
	})
	if o := n.CLI("nodes"); strings.Contains(o.Stdout, "failed") {
		t.Errorf("after the fix: %s", o)
	}
	// Broken code does not count as a generation, and nothing is logged when the code is unchanged
	// after startup.
	if log := n.Tail(1000); strings.Count(log, "serving module: module=versions") != 3 || !strings.Contains(log, "generation=3") {
		t.Errorf("the log does not report that the module was served three times:\n%s", log)
	}
}

// TestSubmissionsWhileCodeIsBroken saves code that cannot be imported. Submissions report that, and
// do not import it repeatedly.
func TestSubmissionsWhileCodeIsBroken(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("versions.py", versionedModule("one"))
	n := m.Add("--repo", "flows", "--repo", "versions", "--reload")
	m.Ready()
	imports := filepath.Join(t.TempDir(), "imports")
	m.Write("versions.py", fmt.Sprintf("open(%q, 'a').write('x')\nundefined\n", imports))
	var counts []int
	for range 4 {
		if o := n.CLI("submit", "versions/version", "a", "", "--no-wait"); o.Status != 0 || !strings.Contains(o.Stderr, "cannot be imported: NameError") {
			t.Errorf("submit: %s", o)
		}
		data, err := os.ReadFile(imports)
		if err != nil {
			t.Fatal(err)
		}
		counts = append(counts, len(data))
	}
	if counts[3] > 2 { // the first submission, and the change itself
		t.Errorf("the module was imported %v times", counts)
	}
}

// slowReloadClient submits while the node imports new code. Only its first request waits for that.
const slowReloadClient = `
import sys
import coflux
from coflux._client import _jobs

client = coflux.Client(sys.argv[1])
try:
    coflux.Client(sys.argv[1], timeout=4).submit("versions/version", "abandoned", "")
except coflux.OutcomeUnknown:
    pass
else:
    sys.exit("the submission did not wait for the import")
assert client.submit("versions/version", "submitted", "").result() == "one"
job = _jobs.Job("versions", "version", ["enqueued", ""])
assert client.run(_jobs.submit(client, job)).result() == "one"
`

// TestSubmissionsDuringSlowReload checks that no run gets the previous code without a warning.
func TestSubmissionsDuringSlowReload(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("versions.py", versionedModule("one"))
	n := m.Add("--repo", "flows", "--repo", "versions", "--reload")
	m.Ready()
	m.Write("versions.tmp", "import time\ntime.sleep(600)\n"+versionedModule("two"))
	m.Must(os.Rename(filepath.Join(m.Code, "versions.tmp"), filepath.Join(m.Code, "versions.py")))
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", slowReloadClient, n.Host())
	python.Dir, python.Env = m.Dir, append(e2e.Environment(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	if out, err := python.CombinedOutput(); err != nil || strings.Count(string(out), "This run uses the previous code") != 2 {
		t.Errorf("want a warning for each of two runs: %v\n%s", err, out)
	}
	if runs := m.Runs(n); len(runs) != 2 {
		t.Errorf("got %d runs, want none for the abandoned submission", len(runs))
	}
}

// TestOutdatedCodeInRunLog checks that a run reports outdated code even if no client submitted it.
func TestOutdatedCodeInRunLog(t *testing.T) {
	t.Parallel()
	for server, want := range map[string]string{"--reload": "cannot be imported: NameError", "--reload=false": "restart the node", "worker": "since worker"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			m := e2e.NewMesh(t)
			m.Write("jobs.py", "import coflux\n@coflux.task()\ndef part(): return 1\n@coflux.workflow(durable=True)\ndef job(n=0): return part() + part()\n")
			args := []string{"--repo", "flows"}
			if server != "worker" {
				args = append(args, "--repo", "jobs", server)
			}
			n := m.Add(args...)
			m.Ready()
			if server == "worker" {
				m.StartWorker(n.Host(), "--register", "jobs")
				n.AwaitOutput("jobs/job", "workflows")
			}
			run := e2e.Document[struct{ RunID string }](n, "submit", "--no-wait", "jobs/job").RunID
			n.ExpectResult(run, "2")
			if log := n.CLI("logs", run); log.Status != 0 || strings.Contains(log.Stdout, "has changed") {
				t.Errorf("with current code: %s", log)
			}
			m.Write("jobs.tmp", "undefined\n")
			m.Must(os.Rename(filepath.Join(m.Code, "jobs.tmp"), filepath.Join(m.Code, "jobs.py")))
			rerun := n.CLI("runs", "rerun", run)
			n.AwaitOutput("jobs.py has changed.*"+want, "logs", run)
			if log := n.CLI("logs", run); strings.Count(log.Stdout, "has changed") != 1 {
				t.Errorf("want one warning: %s", log)
			}
			if server == "worker" {
				return // the node does not see its files
			}
			if o := n.CLI("runs", "check", run); !strings.Contains(o.Stdout, ": unknown") || strings.Count(o.Stderr, want) != 1 {
				t.Errorf("want an unknown result, and one warning: %s", o)
			}
			for _, o := range []e2e.Output{rerun, n.CLI("submit", "jobs/job"), n.CLI("submit", "--result", "jobs/job"),
				n.CLI("runs", "repair", run+":1", "--arg", "n=1", "--yes", "--no-wait")} {
				if o.Status != 0 || strings.Count(o.Stderr, want) != 1 {
					t.Errorf("want one warning: %s", o)
				}
			}
		})
	}
}

// TestRerunAfterSave checks that reruns and repairs wait for the import of the fix, even if a module
// that contains the fixed one is imported sooner.
func TestRerunAfterSave(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	save := func(seconds int, body string) {
		m.Write("shop/jobs.tmp", fmt.Sprintf("import time, coflux\ntime.sleep(%d)\n@coflux.workflow()\ndef job(n): %s\n", seconds, body))
		m.Must(os.Rename(filepath.Join(m.Code, "shop/jobs.tmp"), filepath.Join(m.Code, "shop/jobs.py")))
	}
	m.Must(os.Mkdir(filepath.Join(m.Code, "shop"), 0o755))
	m.Write("shop/__init__.py", "")
	save(0, "raise ValueError('first')")
	n := m.Add("--repo", "flows", "--repo", "shop.jobs", "--repo", "shop", "--reload")
	m.Ready()
	run := e2e.Document[struct{ RunID string }](n, "submit", "--no-wait", "shop.jobs/job", "1").RunID
	n.AwaitFailure(run, "first")
	save(1, "raise ValueError('second')")
	if o := n.CLI("runs", "rerun", run); !strings.Contains(o.Stderr, "ValueError: second") || strings.Contains(o.Stderr, "has changed") {
		t.Errorf("rerun: %s", o)
	}
	save(1, "return n * 10")
	n.ExpectCLI("", "runs", "repair", run+":1", "--arg", "n=2", "--note", "wrong number")
	n.ExpectResult(run, "20")
}

// TestSubmissionAfterTaskFix checks that a submission waits for another served module whose task the
// workflow calls, although its own module is imported sooner.
func TestSubmissionAfterTaskFix(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	const lib = "import sys, time, coflux\nif 'app' not in sys.modules: time.sleep(%d)\n@coflux.task()\ndef part(): return %q\n"
	m.Write("lib.py", fmt.Sprintf(lib, 0, "old"))
	m.Write("app.py", "import coflux, lib\n@coflux.workflow()\ndef job(): return lib.part()\n")
	n := m.Add("--repo", "flows", "--repo", "app", "--repo", "lib", "--reload")
	m.Ready()
	m.Write("lib.tmp", fmt.Sprintf(lib, 2, "new"))
	m.Must(os.Rename(filepath.Join(m.Code, "lib.tmp"), filepath.Join(m.Code, "lib.py")))
	n.ExpectCLI("new", "submit", "--result", "app/job")
}

// TestSubmissionAfterModuleFix checks that a submission waits for the fix of a module that has
// never been imported successfully.
func TestSubmissionAfterModuleFix(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("versions.py", "undefined\n")
	n := m.Add("--repo", "flows", "--repo", "versions", "--reload")
	m.Ready()
	for _, name := range []string{"versions/version", "version"} {
		if o := n.CLI("submit", name, "a", ""); o.Status != 2 || !strings.Contains(o.Stderr, "module versions failed to import on node n1: NameError") {
			t.Errorf("before the fix: %s", o)
		}
	}
	// The fix is saved during an import that fails. That failure must not end the wait.
	importing := filepath.Join(t.TempDir(), "importing")
	m.Write("versions.py", fmt.Sprintf("import time\nopen(%q, 'w')\ntime.sleep(1.5)\nundefined\n", importing))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if _, err := os.Stat(importing); err != nil {
			return err.Error()
		}
		return ""
	})
	m.Write("versions.py", versionedModule("one"))
	n.ExpectCLI("one", "submit", "--result", "versions/version", "a", "")
	if o := n.CLI("submit", "versions", "version"); o.Status != 2 || !strings.Contains(o.Stderr, "such as versions/") {
		t.Errorf("submitting a module name: %s", o)
	}
}

// TestBrokenModule includes a module that cannot be imported. The other modules are served, and the
// node and the CLI report the reason.
func TestBrokenModule(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("broken.py", "import no_such_module\n")
	n := m.Add("--repo", "broken", "--repo", "flows")
	m.Ready()
	n.ExpectCLI(`(?m)^n1 \* .* broken \(failed\), flows$`, "nodes")
	n.ExpectCLI(`(?m)^n1: module broken failed to load \(not served\):\n  .*no_such_module`, "nodes")
	if log := n.Tail(100); !strings.Contains(log, "module cannot be imported: module=broken") || !strings.Contains(log, "no_such_module") {
		t.Errorf("the log does not name the module and the reason:\n%s", log)
	}
	run := n.ExpectCLI(`^R\w+\n$`, "submit", "flows/hello", `"Joe"`)
	n.ExpectCLI(`^"Hello, Joe!"\n$`, "runs", "result", run)
	if o := n.CLI("submit", "broken/anything"); o.Status != 2 || !strings.HasPrefix(o.Stderr, "failed to get workflow: ") {
		t.Errorf("submit to the broken module: %s", o)
	}
}
