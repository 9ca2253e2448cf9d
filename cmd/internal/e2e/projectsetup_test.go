package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// writeProject writes files to a directory of the mesh, and returns the directory.
func (m *mesh) writeProject(name string, files map[string]string) string {
	dir := filepath.Join(m.dir, name)
	for file, text := range files {
		m.must(os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o700))
		m.must(os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	return dir
}

// expectOutput runs a command, and checks its status and its combined output.
func (n *node) expectOutput(status int, want string, args ...string) {
	n.m.t.Helper()
	if o := n.cli(args...); o.status != status || !regexp.MustCompile(want).MatchString(o.stderr+o.stdout) {
		n.m.t.Errorf("coflux %v: want status %d and output that matches %s\n%s", args, status, want, o)
	}
}

func TestProjectSetup(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("entry.py", "import os\nos.environ['READY'] = '1'\nimport found")
	m.write("found.py", "import os, coflux\nassert os.environ['READY']\n@coflux.workflow\ndef fail(): return int(os.environ.get('FIXED', 'no'))")
	n := m.add("--repo", "entry")
	m.ready()

	const jobs = `
import datetime, os, pathlib, boot
TODAY = datetime.date.today()
def report():
    pathlib.Path(__file__).with_name("report.csv").write_text("x")
    assert boot.ready
    return int(os.environ.get("FIXED", "no"))
`
	const flow = "from coflux import workflow\n@workflow\ndef ship(): pass\n"
	dir := m.writeProject("site", map[string]string{
		".gitignore": "pyproject.toml",
		"manage.py":  "import django",
		"boot.py":    "def setup():\n    global ready\n    ready = True\n    import jobs\n    __import__('coflux').workflow(jobs.report)",
		"jobs.py":    jobs,
	})
	n.expectOutput(2, `no module .* imports coflux(?s).*setup = "coflux.django:setup"`, "deploy", dir)

	// The setup module is the only entry module, because the others are Django's or are broken views.
	m.writeProject("site", map[string]string{
		"pyproject.toml":           "[tool.coflux]\nsetup = 'boot:setup'",
		"site/wsgi.py":             "import coflux\n1/0",
		"shop/migrations/first.py": "import coflux\n1/0",
		"shop/views.py":            "import coflux, missing\nclient = coflux.Client()",
	})
	n.expectOutput(0, `(?s)^warning: skipped shop.views, .*warning: jobs.py, line 3 calls date.today\(\).*site 1 → 1 node`, "deploy", dir)
	n.expectOutput(0, `site 1 is already deployed`, "deploy", dir)
	n.expectOutput(0, `ok +modules`, "doctor", "--skip", "disks,backups,quorum")
	if log := n.tail(100); !regexp.MustCompile(`jobs.py, line 3 calls`).MatchString(log) {
		t.Errorf("the node's log has no warning:\n%s", log)
	}

	// 'coflux fix' imports the code as the node does.
	for workflow, log := range map[string]string{"jobs/report": `(?s)line 3 calls date.today.*wrote report.csv beside`, "found/fail": ""} {
		run := regexp.MustCompile(`R\w+`).FindString(n.expectCLI("submitted", "submit", "--no-wait", workflow))
		n.awaitFailure(run, "invalid literal")
		n.expectCLI(log, "logs", run)
		if o := runBinary(t, m.code, []string{"COFLUX_HOST=" + n.host(), "FIXED=7"}, waitTimeout, "coflux", "fix", run); !regexp.MustCompile(`returned 7`).MatchString(o.stdout) {
			t.Errorf("fix of %s: %s", workflow, o)
		}
	}

	// A broken module is never skipped if it may have workflows.
	m.writeProject("site", map[string]string{"shop/worker.py": "import missing\n" + flow + "client = None"})
	n.expectOutput(2, `module shop.worker cannot be imported`, "deploy", dir)
}
