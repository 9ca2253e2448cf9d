//go:build e2e

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func packageTOML(name string) string {
	return "[project]\nname = '" + name + "'\nversion = '1.4'\n[build-system]\nrequires = ['setuptools']\n"
}

func workflowSource(imports, result string) string {
	return "import coflux, " + imports + "\n@coflux.workflow\ndef main(): return " + result + "\n"
}

func TestProjectLayouts(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	const root = "[tool.uv.workspace]\nmembers = ['packages/*']\n[tool.coflux]\npackages = false\nworking-directory = 'project'\n"
	dir := m.WriteProject("mono", map[string]string{
		"pyproject.toml":                          root,
		"rate.txt":                                "7",
		"packages/old/pyproject.toml":             packageTOML("old"),
		"packages/old/src/old/flows.py":           "import coflux\n@coflux.workflow\ndef main():\n    import old.flows\n    return old.flows.main is main",
		"packages/shop-jobs/pyproject.toml":       packageTOML("shop-jobs") + "[project.entry-points.'shop.plugins']\nrate = 'core:RATE'",
		"packages/shop-jobs/src/jobs/__init__.py": "from importlib.metadata import *\nVERSION = version('shop-jobs')",
		"packages/shop-jobs/src/jobs/flows.py":    workflowSource("jobs", `f"{jobs.VERSION} {jobs.entry_points(group='shop.plugins')['rate'].load()} {open('rate.txt').read()}"`),
		"packages/core/pyproject.toml":            packageTOML("core") + "[tool.setuptools.package-dir]\ncore = 'lib'",
		"packages/core/lib/__init__.py":           "RATE = 19",
		"code/report.py":                          workflowSource("jobs", "int(jobs.VERSION + open('rate.txt').read())"),
		"scripts/nightly.py":                      workflowSource("common", "common.main.module"),
		"scripts/common.py":                       workflowSource("os", "1"),
	})
	n.ExpectOutput(0, `^(waiting.*\n)*note: packages.old.src.old.flows is named after its path.*\nnote: .*its own copy.*
serving jobs.flows/main
serving packages.old.src.old.flows/main
serving report/main
serving scripts.common/main
serving scripts.nightly/main
`, "deploy", dir)
	n.ExpectOutput(0, `already deployed`, "deploy", dir)
	expect := func(dir, want string, args ...string) {
		t.Helper()
		if o := e2e.RunBinary(t, dir, []string{"COFLUX_HOST=" + n.Host()}, e2e.WaitTimeout, "coflux", args...); !strings.Contains(o.Stdout+o.Stderr, want) {
			t.Errorf("%v: want %s\n%s", args, want, o)
		}
	}
	for workflow, want := range map[string]string{"jobs.flows/main": `"1.4 19 7"`, "scripts.nightly/main": `"scripts.common"`} {
		n.ExpectResult(e2e.SubmitNoWait(n, workflow), want)
		expect(dir, want, "dev", "--run", workflow)
	}

	n.ExpectResult(e2e.SubmitNoWait(n, "packages.old.src.old.flows/main"), "true")

	// Code that cannot be imported under its long names gets the short ones, and keeps them.
	for _, imports := range []string{"shop.rates", "os"} {
		n.ExpectOutput(0, `^(waiting.*\n)*serving shop.flows/main\n`, "deploy", m.WriteProject("shop", map[string]string{
			"pyproject.toml": "[tool.pdm.build]\npackage-dir = 'lib'", "lib/shop/rates.py": "", "lib/shop/flows.py": workflowSource(imports, "1"),
		}))
	}

	// A repair runs and deploys with the same layout.
	run := e2e.SubmitNoWait(n, "report/main")
	n.AwaitFailure(run, "invalid literal")
	expect(m.Dir, "'1.47'", "fix", run)
	m.Must(os.WriteFile(filepath.Join(m.Dir, "fix-"+run, "code/code/report.py"), []byte(workflowSource("jobs", "jobs.VERSION")), 0o600))
	n.ExpectOutput(0, `mono 2`, "fix", run, "--done")
	n.ExpectResult(run, `"1.4"`)

	if o := n.CLI("run", filepath.Join(dir, "scripts/nightly.py")); !strings.Contains(o.Stderr, "scripts/common.py is in the project") || strings.Contains(o.Stderr, "requirements.txt") {
		t.Errorf("a single file that imports its neighbor: %s", o)
	}
}
