package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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
func (m *mesh) runVersion(n *node, token string) string {
	m.t.Helper()
	o := n.cli("submit", "versions/version", `"`+token+`"`, `""`, "-o", "json")
	if o.status != 0 {
		m.t.Fatalf("submit: %s", o)
	}
	for _, v := range []string{"one", "two", "three"} {
		if strings.Contains(o.stdout, `"`+v+`"`) {
			return v
		}
	}
	m.t.Fatalf("no version in %s", o.stdout)
	return ""
}

// TestReload edits a module: new executions use the new code, a running execution finishes on the
// old code, and if the code is broken, the last good version is still served.
func TestReload(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	save := func(text string) { // atomically, because the node would also serve the truncated file
		m.write("versions.tmp", text)
		if err := os.Rename(m.code+"/versions.tmp", m.code+"/versions.py"); err != nil {
			t.Fatal(err)
		}
	}
	save(versionedModule("one"))
	n := m.add("--repo", "flows", "--repo", "versions", "--reload")
	m.ready()
	if got := m.runVersion(n, "v0"); got != "one" {
		t.Fatalf("version %s, want one", got)
	}
	running := launch(t, m.dir+"/running", m.dir, []string{bin + "/coflux", "--host", n.host(), "-o", "json", "submit", "versions/version", `"v1"`, `"reload"`})
	m.awaitStart("v1")

	save(versionedModule("two"))
	edited := time.Now()
	k := 0
	await(t, waitTimeout, func() string {
		k++
		if got := m.runVersion(n, "v2."+strings.Repeat("x", k)); got != "two" {
			return "new executions use version " + got
		}
		return ""
	})
	elapsed := time.Since(edited)
	t.Logf("the first execution on the new code finished %s after the edit (%s on an idle machine)", elapsed.Round(time.Millisecond), reloadLatency)
	if elapsed > 5*reloadLatency {
		t.Errorf("reloading the code took %s", elapsed)
	}
	m.openGate("reload")
	if status := running.wait(t, waitTimeout); status != 0 {
		t.Errorf("the in-progress run ended with status %d", status)
	}
	if out, _ := os.ReadFile(m.dir + "/running"); !strings.Contains(string(out), `"one"`) || strings.Contains(string(out), `"two"`) {
		t.Errorf("the in-progress run did not finish on the old code: %s", out)
	}

	save("this is not valid Python\n")
	await(t, waitTimeout, func() string {
		o := n.cli("nodes")
		if !strings.Contains(o.stdout, "n1: module versions failed to load (still serving the last working version):") || !strings.Contains(o.stdout, "SyntaxError") {
			return "coflux nodes does not report that the code is broken: " + o.String()
		}
		return ""
	})
	if log := n.tail(50); !strings.Contains(log, "module cannot be imported: module=versions") || !strings.Contains(log, "SyntaxError") {
		t.Errorf("the log does not report that the code is broken:\n%s", log)
	}
	if got := m.runVersion(n, "v3"); got != "two" {
		t.Errorf("version %s is served while the code is broken, want two", got)
	}

	save(versionedModule("three"))
	await(t, waitTimeout, func() string {
		k++
		if got := m.runVersion(n, "v4."+strings.Repeat("x", k)); got != "three" {
			return "after the fix, version " + got + " is used"
		}
		return ""
	})
	if o := n.cli("nodes"); strings.Contains(o.stdout, "failed") {
		t.Errorf("after the fix: %s", o)
	}
	// Broken code does not count as a generation, and nothing is logged when the code is unchanged
	// after startup.
	if log := n.tail(1000); strings.Count(log, "serving module: module=versions") != 3 || !strings.Contains(log, "generation=3") {
		t.Errorf("the log does not report that the module was served three times:\n%s", log)
	}
}

// TestSubmissionsWhileCodeIsBroken saves code that cannot be imported. Submissions report that, and
// do not import it repeatedly.
func TestSubmissionsWhileCodeIsBroken(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("versions.py", versionedModule("one"))
	n := m.add("--repo", "flows", "--repo", "versions", "--reload")
	m.ready()
	imports := filepath.Join(t.TempDir(), "imports")
	m.write("versions.py", fmt.Sprintf("open(%q, 'a').write('x')\nundefined\n", imports))
	var counts []int
	for range 4 {
		if o := n.cli("submit", "versions/version", "a", "", "--no-wait"); o.status != 0 || !strings.Contains(o.stderr, "cannot be imported: NameError") {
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

// TestSubmissionAfterModuleFix checks that a submission waits for the fix of a module that has
// never been imported successfully.
func TestSubmissionAfterModuleFix(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("versions.py", "undefined\n")
	n := m.add("--repo", "flows", "--repo", "versions", "--reload")
	m.ready()
	for _, name := range []string{"versions/version", "version"} {
		if o := n.cli("submit", name, "a", ""); o.status != 2 || !strings.Contains(o.stderr, "module versions failed to import on node n1: NameError") {
			t.Errorf("before the fix: %s", o)
		}
	}
	m.write("versions.py", versionedModule("one"))
	n.expectCLI("one", "submit", "--result", "versions/version", "a", "")
	if o := n.cli("submit", "versions", "version"); o.status != 2 || !strings.Contains(o.stderr, "such as versions/") {
		t.Errorf("submitting a module name: %s", o)
	}
}

// TestBrokenModule includes a module that cannot be imported. The other modules are served, and the
// node and the CLI report the reason.
func TestBrokenModule(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("broken.py", "import no_such_module\n")
	n := m.add("--repo", "broken", "--repo", "flows")
	m.ready()
	n.expectCLI(`(?m)^n1 \* .* broken \(failed\), flows$`, "nodes")
	n.expectCLI(`(?m)^n1: module broken failed to load \(not served\):\n  .*no_such_module`, "nodes")
	if log := n.tail(100); !strings.Contains(log, "module cannot be imported: module=broken") || !strings.Contains(log, "no_such_module") {
		t.Errorf("the log does not name the module and the reason:\n%s", log)
	}
	run := n.expectCLI(`^R\w+\n$`, "submit", "flows/hello", `"Joe"`)
	n.expectCLI(`^"Hello, Joe!"\n$`, "runs", "result", run)
	if o := n.cli("submit", "broken/anything"); o.status != 2 || !strings.HasPrefix(o.stderr, "failed to get workflow: ") {
		t.Errorf("submit to the broken module: %s", o)
	}
}
