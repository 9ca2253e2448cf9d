//go:build e2e

package compat

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

// While a node would ignore the layout, a project deploys as it did in 0.4.0, or is refused.
func TestProjectLayoutWithOlderNodes(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	commit := e2e.Baseline(t)[e2e.FromF4ae0209]
	m.Add()
	m.Add()
	m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	m.Add()
	m.Ready()
	const pyproject = "[project]\nname = 'shop'\nversion = '1.4'\n[build-system]\n[tool.pdm.build]\npackage-dir = 'lib'\n[tool.coflux]\npackages = false\n"
	const flows = "import coflux, importlib.metadata\nVERSION = importlib.metadata.version('shop')\n@coflux.workflow\ndef main(): return VERSION"
	for _, n := range m.Nodes[1:] {
		dir := m.WriteProject("shop-"+n.Name, map[string]string{"pyproject.toml": pyproject, "lib/rates.py": "", n.Name + ".py": flows})
		n.ExpectOutput(0, `(?s)warning: modules are imported only from.*3 nodes`, "deploy", dir, "--name", n.Name)
		n.ExpectResult(e2e.SubmitNoWait(n, n.Name+"/main"), `"1.4"`)
		m.WriteProject("shop-"+n.Name, map[string]string{"pyproject.toml": pyproject + "working-directory = 'project'"})
		n.ExpectFailure(`older version`, "deploy", dir, "--name", n.Name)
	}
}
