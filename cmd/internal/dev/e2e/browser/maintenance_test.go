//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestMaintenance drains the only node in the web UI, restarts it, and returns it to service.
func TestMaintenance(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("labelled.py", labelledModule)
	n := m.Add("--repo", "labelled")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/nodes")
	clickButton := func(text string) {
		page.awaitText(text)
		page.eval(`[...document.querySelectorAll(".node button")].find((b) => b.textContent === "` + text + `").click()`)
	}
	page.awaitText("Drain")
	page.answerDialogs(true)
	clickButton("Drain")
	page.awaitQuestion("It is the last node in service")
	page.awaitText("All nodes are drained")
	page.awaitText("not accepting new work. No executions are running.", n.Name+" is drained")
	run := e2e.SubmitNoWait(n, "labelled/invoice", "1")
	n.GracefulStop()
	n.Start()
	m.Ready()
	n.ExpectCLI("alive, drained", "nodes")
	n.ExpectCLI("are drained: run 'coflux nodes back "+n.Name+"'", "why", run)
	clickButton("Return to service")
	if got := m.Value(n, run); got != "1" {
		t.Errorf("the run returned %s", got)
	}
	n.ExpectCLI(`"busy": ?0`, "nodes", "drain", n.Name, "--wait", "-o", "json")
	n.ExpectCLI("", "nodes", "back", n.Name)
	n.ExpectCLI("^R", "submit", "labelled/invoice", "2")
}

func TestOfflineNodeInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.StartMesh(t, 3)
	page := openTab(t, "http://"+m.Nodes[0].Host()+"/#/nodes")
	const drainButtons = `document.querySelectorAll(".node [aria-label^=Drain]").length`
	page.awaitEval("3", drainButtons)
	m.Nodes[2].HardKill()
	page.awaitText("Offline since", "Start it again, or remove it with coflux nodes remove "+m.Nodes[2].Name)
	page.awaitEval("2", drainButtons)
	page.checkLayouts("offline-node")
}
