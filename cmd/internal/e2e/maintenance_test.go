package e2e

import "testing"

// TestMaintenance drains the only node in the web UI, restarts it, and returns it to service.
func TestMaintenance(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("labelled.py", labelledModule)
	n := m.add("--repo", "labelled")
	m.ready()
	page := openTab(t, "http://"+n.host()+"/#/nodes")
	clickButton := func(text string) {
		page.awaitText(text)
		page.eval(`[...document.querySelectorAll(".node button")].find((b) => b.textContent === "` + text + `").click()`)
	}
	clickButton("Drain")
	page.awaitText("not accepting new work. No executions are running.", n.name+" is drained")
	run := submitNoWait(n, "labelled/invoice", "1")
	n.gracefulStop()
	n.start()
	m.ready()
	n.expectCLI("alive, drained", "nodes")
	n.expectCLI("are drained: run 'coflux nodes back "+n.name+"'", "why", run)
	clickButton("Return to service")
	if got := m.value(n, run); got != "1" {
		t.Errorf("the run returned %s", got)
	}
	n.expectCLI(`"busy": ?0`, "nodes", "drain", n.name, "--wait", "-o", "json")
	n.expectCLI("", "nodes", "back", n.name)
	n.expectCLI("^R", "submit", "labelled/invoice", "2")
}
