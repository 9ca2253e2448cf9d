//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestSchedulingInWebUI creates a schedule in the web UI, finds it in the next 24 hours, and pauses
// everything for maintenance.
func TestSchedulingInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	page.eval(`location.hash = "#/schedules"`)
	page.awaitText("Add a schedule")
	page.eval(`(() => { const s = document.querySelector("select[aria-label='Add a schedule']"); s.value = "flows/hello"; s.dispatchEvent(new Event("change", { bubbles: true })); })()`)
	page.awaitText("Schedule name", "Every day at 02:00")
	page.awaitEval("Create the schedule", `[...document.querySelectorAll("form button.primary")].map((b) => b.innerText).join()`)
	fill := func(id, text string) {
		page.eval(`(() => { const f = document.getElementById("` + id + `"); f.value = "` + text + `"; f.dispatchEvent(new Event("input", { bubbles: true })); })()`)
	}
	clickButton := func(text string) {
		page.awaitEval("true", `(() => { const b = [...document.querySelectorAll("button")].find((b) => b.textContent === "`+text+`"); b?.click(); return Boolean(b); })()`)
	}
	fill("schedule-when", "3h")
	clickButton("Create the schedule")
	page.awaitText("Fill this in.")
	fill("argument-0", "Joe")
	fill("schedule-name", "greetings")
	page.awaitText(`@workflow(every="3h")`)
	clickButton("Create the schedule")
	page.awaitText("Next 24 hours", "greetings", "Every 3 h")
	page.awaitEval("8", `document.querySelectorAll(".lane i").length`)
	n.ExpectCLI("(?s)flows/hello.*every 3h", "schedules", "inspect", "greetings")
	page.eval(`document.querySelector(".schedule a").click()`)
	page.awaitText("Edit")
	page.eval(`(() => { const f = document.querySelector(".times input"); f.value = "6h"; f.dispatchEvent(new Event("input", { bubbles: true })); })()`)
	clickButton("Save")
	page.awaitText("Every 6 h")
	n.ExpectCLI("(?s)every 6h", "schedules", "inspect", "greetings")
	clickButton("Delete")
	clickButton("Now")
	clickButton("Pause all")
	page.awaitText("Workspace default is paused")
	page.awaitText("Nothing is scheduled")
}
