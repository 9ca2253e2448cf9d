//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestWebUIAsksBeforeEndOfDowngrade dismisses a failure just after an upgrade to a version in
// which that needs a new format.
func TestWebUIAsksBeforeEndOfDowngrade(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	m.Program = e2e.BuildPreviousNode(t)
	m.Write("shop.py", "import coflux\n@coflux.workflow\ndef fail(): raise ValueError")
	n := m.Add("--repo", "shop")
	m.Ready()
	n.GracefulStop()
	n.Program = e2e.BuildNextNode(t)
	n.Start()
	m.Ready()
	run := e2e.SubmitNoWait(n, "shop/fail")
	n.AwaitOutput("still possible until", "nodes")

	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.clickText("button", "Dismiss")
	page.awaitText("Rule out a downgrade?", "because dismissing failures")
	page.clickText("dialog button", "Cancel")
	page.awaitText("a downgrade is still possible")
	n.ExpectCLI("still possible", "nodes")

	page.clickText("button", "Dismiss")
	page.clickText("dialog button", "Continue")
	page.awaitText("Dismissed")
	n.AwaitOutput("no longer possible", "nodes")
}
