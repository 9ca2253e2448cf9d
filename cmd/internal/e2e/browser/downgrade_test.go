//go:build e2e

package browser

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

// TestWebUIAsksBeforeEndOfDowngrade dismisses a failure just after an upgrade from 0.4.0.
func TestWebUIAsksBeforeEndOfDowngrade(t *testing.T) {
	t.Parallel()
	chromium(t)
	m, commit := e2e.NewMesh(t), e2e.Baseline(t)[e2e.FromF4ae0209]
	m.DelaySchema, m.Program = true, e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	n := m.Add()
	m.Ready()
	n.GracefulStop()
	n.Program = filepath.Join(e2e.Bin, "coflux-node")
	n.Start()
	m.Ready()
	shopProject(m, "import coflux\n@coflux.workflow\ndef fail(): raise ValueError")
	n.ExpectCLI("", "deploy", m.Code)
	run := e2e.SubmitNoWait(n, "shop/fail")
	n.AwaitOutput("still possible until", "nodes")

	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.clickText("button", "Dismiss")
	page.awaitText("Rule out a downgrade?", "downgraded to version 0.4.0, because dismissing failures")
	page.clickText("dialog button", "Cancel")
	page.awaitText("a downgrade is still possible")
	n.ExpectCLI("still possible", "nodes")

	page.clickText("button", "Dismiss")
	page.clickText("dialog button", "Continue")
	page.awaitText("Dismissed")
	n.AwaitOutput("no longer possible", "nodes")
}
