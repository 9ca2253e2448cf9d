//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const ridesModule = `
from pathlib import Path

from coflux import File, Prompt, finished, task, workflow


@workflow(schedule="0 0 29 2 *")
def report(city: str = "oslo"):
    """Builds the ride report.

    Args:
        city: whose <b>stations</b> to include, such as ` + "`oslo`" + `
    """
    if city == "atlantis":
        raise ValueError("no such city")
    Path("rides.md").write_text(city)
    return {"rows": [{"station": "harbour", "rides": 229}], "summary": File("rides.md")}


@workflow(concurrency={"depot": 1}, keep_limits=True, strict=True)
def restock():
    return Prompt("Restock?", bool)()


@workflow(on=finished("rides.restock"))
def audit(run):
    pass


@workflow
def export(city="oslo", later=0):
    pass


@task
def send(to):
    raise ValueError("no address")


@workflow
def newsletter():
    Prompt("Send?", bool)()
    send.submit("ann")
`

func openRides(t *testing.T) (*e2e.Node, *tab) {
	t.Helper()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("rides.py", ridesModule)
	n := m.Add("--repo", "rides", "--pause-schedules")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	return n, page
}

func TestWorkflowOverview(t *testing.T) {
	t.Parallel()
	n, page := openRides(t)
	n.ExpectCLI("^R", "submit", "rides/report")
	n.CLI("submit", "rides/report", "atlantis")
	n.ExpectCLI("", "webhooks", "add", "reports", "rides/report")
	page.eval(`location.hash = "#/workflows/rides/audit"`)
	page.awaitText("has no schedule", "Triggers", "rides/restock", "has no recent runs")
	page.eval(`location.hash = "#/workflows/rides/report"`)
	page.awaitText("declared in code", "none: paused", "webhook reports", "50 % failed", "1 of 2 runs", "median duration", "no such city")
	page.awaitEval("Builds the ride report.", `document.querySelector(".prompt").innerText`)
	page.awaitEval(
		"Whose <b>stations</b> to include, such as oslo.",
		`document.getElementById("argument-0-help").innerText`,
	)
	page.checkLayouts("workflow")
	page.fillAndClick("Resume")
	page.awaitText("-02-29")
	page.eval(`document.getElementById("schedule-name").closest("details").open = true`)
	page.awaitText(`Schedule("0 2 * * *", name="report", timezone=`)
	page.awaitEval("true", `document.getElementById("schedule-zone").getBoundingClientRect().bottom <= innerHeight`)

	page.eval(`location.hash = "#/workflows/rides/report?schedule=new"`)
	page.awaitText("already has 1 schedule")
	page.answerDialogs(false)
	page.fillAndClick("Create the schedule", "argument-0", "oslo")
	page.awaitQuestion("report is already scheduled with these arguments")
	// Other arguments need no confirmation, and the name is still free.
	page.fillAndClick("Create the schedule", "argument-0", "bergen")
	page.awaitEval("#/schedules", `location.hash`)
	n.ExpectCLI("bergen", "schedules", "inspect", "report", "-o", "json")

	page.eval(`import("/api.js").then(async ({ post }) => {
	  for (let i = 0; i < 110; i++) {
	    await post("/api/create_schedule", { workspaceId: "` + n.Mesh.Workspace + `", name: "city-" + i, module: "rides", target: "report", arguments: [], cron: "0 3 * * *", paused: true });
	  }
	})`)
	page.eval(`location.hash = "#/workflows/rides/report"`)
	page.awaitEval("5", `document.querySelectorAll("[aria-label=Schedules] tbody tr").length`)
	page.fillAndClick("All 112 schedules")
	page.awaitText("12 more schedules")
	page.eval(`location.hash += "&q=city-99"`)
	page.awaitEval("city-99", `[...document.querySelectorAll(".schedule .name")].map((a) => a.innerText).join()`)
	page.checkLayouts("workflow-schedules")
}

func TestScheduleWithSkippedArguments(t *testing.T) {
	t.Parallel()
	n, page := openRides(t)
	n.ExpectCLI("", "schedules", "set", "late", "rides/export", "--cron", "0 3 * * *", "-a", "later=1")
	page.eval(`location.hash = "#/schedules?name=late"`)
	page.awaitText("Every day at 03:00")
	page.typeAndPress("Save", "When", "0 4 * * *")
	page.awaitText("Every day at 04:00")
	page.eval(`location.hash = "#/workflows/rides/export?schedule=new"`)
	page.awaitText("later=1", "already has 1 schedule")
	page.answerDialogs(false)
	page.fillAndClick("Create the schedule", "argument-1", "1")
	page.awaitQuestion("export is already scheduled with these arguments")
}

func TestResultPanel(t *testing.T) {
	t.Parallel()
	n, page := openRides(t)
	page.eval(`location.hash = "#/run/` + n.ExpectCLI("^R", "submit", "rides/report") + `"`)
	page.awaitText("harbour")
	page.awaitEval("rides.md", `String(document.querySelector("main").innerText.match(/rides\.md|<asset/g))`)
	page.awaitEval("oslo", `fetch(document.querySelector(".outcome a[download]").href).then((r) => r.text())`)
	for _, visible := range []string{"false", "true"} {
		page.eval(`document.querySelector(".outcome [aria-expanded]").click()`)
		page.awaitEval(visible, `document.body.innerText.includes("harbour")`)
	}
}

func TestWaitingRunLinksToLimitHolder(t *testing.T) {
	t.Parallel()
	n, page := openRides(t)
	submit := func() string {
		return e2e.Document[struct{ RunID string }](n, "submit", "rides/restock", "--no-wait").RunID
	}
	holder := submit()
	n.AwaitPrompt(holder)
	page.eval(`location.hash = "#/run/` + submit() + `"`)
	page.awaitEval("#/run/"+holder, `document.querySelector(".outcome p a")?.hash`)
}

func TestUnhandledFailureInWebUI(t *testing.T) {
	t.Parallel()
	n, page := openRides(t)
	run := e2e.Document[struct{ RunID string }](n, "submit", "rides/newsletter", "--no-wait").RunID
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("Send?") // the task fails while the page is open
	n.ExpectCLI("", "inputs", "respond", run+"/i1", "true")
	const mark = "1 task failed: ValueError: no address"
	page.awaitText("Completed in", "1 failed task", mark)
	page.fillAndClick("Show task")
	page.awaitText("rides · step 2")
	for view, text := range map[string]string{"runs": "Waiting for you", "workflows/rides/newsletter": "1 with failed tasks", "home": "1 run with failed tasks"} {
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(text, mark)
	}
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("rides · step 2")
	page.eval(`location.hash = "#/alerts"`)
	page.awaitText("No alerts")
	page.typeAndPress("Add the alert", "Name", "ops", "Send to", "workflow:rides/audit")
	page.awaitText("Added alert ops", "failed, task-failed, retrying, recovered", "skipped, question")
}
