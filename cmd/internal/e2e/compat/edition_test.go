//go:build e2e

package compat

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

func TestEditionAgainstOlderNode(t *testing.T) {
	t.Parallel()
	const (
		settings = "[tool.coflux]\nedition = \"2027\"\n"
		flow     = "import coflux\n\n@coflux.workflow\ndef greet():\n    pass\n"
		refusal  = `edition = "2027" requires version 0.6.0 or newer on every node`
	)
	commit := e2e.Baseline(t)[e2e.FromF643f01f]
	m := e2e.NewMesh(t)
	m.DelaySchema, m.Program = true, e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	m.Write("hello.py", flow)
	old := m.Add("--repo", "hello")
	m.Ready()

	project := m.WriteProject("deployed", map[string]string{"pyproject.toml": settings, "jobs.py": "import coflux\n\n@coflux.task\ndef job():\n    pass\n"})
	script := m.WriteProject("script", map[string]string{"report.py": "# /// script\n# [tool.coflux]\n# edition = \"2027\"\n# ///\n" + flow})
	old.ExpectFailure("edition in", "deploy", project, "--yes")

	m.Write("pyproject.toml", settings)
	m.Write("shop.py", flow)
	m.Program = filepath.Join(e2e.Bin, "coflux-node")
	n := m.Add("--repo", "shop")
	n.AwaitLog(`(edition = \W*2027\W* requires version 0.6.0)`)
	n.ExpectFailure(refusal, "deploy", project, "--yes")
	n.ExpectFailure(refusal, "run", filepath.Join(script, "report.py"))
	n.ExpectFailure("", "submit", "shop/greet")

	old.GracefulStop()
	old.Program = m.Program
	old.Start()
	n.AwaitOutput(`^R\w+`, "submit", "shop/greet")
	n.ExpectCLI("deployed 1", "deploy", project, "--yes")
}
