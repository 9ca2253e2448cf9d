//go:build e2e

package cli

import (
	"regexp"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestProjectSetup(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("entry.py", "import os\nos.environ['READY'] = '1'\nimport found")
	m.Write("found.py", "import os, coflux\nassert os.environ['READY']\n@coflux.workflow\ndef fail(): return int(os.environ.get('FIXED', 'no'))")
	n := m.Add("--repo", "entry")
	m.Ready()

	const jobs = `
import datetime, os, pathlib, boot
TODAY = datetime.date.today()
def report():
    pathlib.Path(__file__).with_name("report.csv").write_text("x")
    assert boot.ready
    return int(os.environ.get("FIXED", "no"))
`
	const flow = "from coflux import workflow\n@workflow\ndef ship(): pass\n"
	dir := m.WriteProject("site", map[string]string{
		".gitignore": "pyproject.toml",
		"manage.py":  "import django",
		"boot.py":    "def setup():\n    global ready\n    ready = True\n    import jobs\n    __import__('coflux').workflow(jobs.report)",
		"jobs.py":    jobs,
	})
	n.ExpectOutput(2, `no module .* imports coflux(?s).*setup = "coflux.django:setup"`, "deploy", dir)

	// The setup module is the only entry module, because the others are Django's or are broken views.
	m.WriteProject("site", map[string]string{
		"pyproject.toml":           "[tool.coflux]\nsetup = 'boot:setup'",
		"site/wsgi.py":             "import coflux\n1/0",
		"shop/migrations/first.py": "import coflux\n1/0",
		"shop/views.py":            "import coflux, missing\nclient = coflux.Client()",
	})
	n.ExpectOutput(0, `(?s)^warning: skipped shop.views, .*site 1 → 1 node`, "deploy", dir)
	n.ExpectOutput(0, `site 1 is already deployed`, "deploy", dir)

	// 'coflux fix' imports the code as the node does.
	for workflow, log := range map[string]string{"jobs/report": `wrote report.csv beside`, "found/fail": ""} {
		run := regexp.MustCompile(`R\w+`).FindString(n.ExpectCLI("submitted", "submit", "--no-wait", workflow))
		n.AwaitFailure(run, "invalid literal")
		n.ExpectCLI(log, "logs", run)
		if o := e2e.RunBinary(t, m.Code, []string{"COFLUX_HOST=" + n.Host(), "FIXED=7"}, e2e.WaitTimeout, "coflux", "fix", run); !regexp.MustCompile(`returned 7`).MatchString(o.Stdout) {
			t.Errorf("fix of %s: %s", workflow, o)
		}
	}

	// A broken module is never skipped if it may have workflows.
	m.WriteProject("site", map[string]string{"shop/worker.py": "import missing\n" + flow + "client = None"})
	n.ExpectOutput(2, `module shop.worker cannot be imported`, "deploy", dir)
}
