//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestWebUIReportsMissingData checks that the web UI reports what it cannot show and which actions
// failed, even if the user has since navigated away.
func TestWebUIReportsMissingData(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	n := m.Add("--repo", "flows", "--repo", "questions")
	m.Ready()
	n.ExpectCLI("^R", "submit", "flows/hello", `"Joe"`)
	page := openTab(t, "http://"+n.Host()+"/#/runs?q=nothing")
	page.awaitText("No runs match this filter")
	page.eval(`(() => { const f = document.getElementById("filter"); f.value = ""; f.dispatchEvent(new Event("input", { bubbles: true })); })()`)
	page.awaitText(`"Joe"`)
	page.eval(`(() => { const f = document.getElementById("filter"); f.value = "hello "; f.dispatchEvent(new Event("input", { bubbles: true })); })()`)
	page.awaitEval("#/runs?q=hello", `location.hash`)
	page.awaitText("Save this view")
	page.awaitEval("hello ", `document.getElementById("filter").value`) // the space is kept for typing the next word
	page.eval(`location.hash = "#/compare/Rnothing"`)
	page.awaitText(`run "Rnothing" does not exist`)
	page.eval(`location.hash = "#/runs?workspace=gone"`)
	page.awaitText("Workspace gone does not exist")
	page.eval(`(() => { const s = document.getElementById("workspace"); s.value = "default"; s.dispatchEvent(new Event("change", { bubbles: true })); })()`)
	page.awaitText(`"Joe"`)

	page.eval(`location.hash = "#/workflows/flows/hello?schedule=new"`)
	page.awaitEval("schedule-when", `document.getElementById("schedule-when")?.focus(); document.activeElement.id`)
	page.eval(`document.getElementById("argument-0").value = "Eve"`)
	page.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "Enter", "code": "Enter", "text": "\r", "windowsVirtualKeyCode": 13})
	page.awaitEval("#/schedules", `location.hash`)
	page.eval(`location.hash = "#/runs"`)
	page.awaitText(`"Joe"`)
	page.awaitEval("1", `document.querySelectorAll(".row").length`)

	run := e2e.Document[struct{ RunID string }](n, "submit", "questions/order", `"Ann"`, "--no-wait").RunID
	page.eval(`location.hash = "#/questions"`)
	page.awaitText("An order of Ann")
	page.eval(`document.querySelector(".question .dismiss").click()`)
	page.awaitText("Undo")
	n.ExpectCLI("", "inputs", "dismiss", run+"/i1")
	page.eval(`location.hash = "#/nodes"`)
	page.awaitText("Failed:")
	page.eval(`[...document.querySelectorAll(".toasts button")].find((b) => b.textContent === "Close").click()`)
	page.awaitEval("null", `String(document.querySelector(".toasts"))`)
}
