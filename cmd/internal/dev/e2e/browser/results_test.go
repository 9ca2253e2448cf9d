//go:build e2e

package browser

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const resultsModule = `
from coflux import workflow


@workflow()
def customers():
    return [{"name": f"customer {i}", "revenue": i * 0.1} for i in range(300)]


@workflow()
def letter():
    return "# Month end\n\nAll **fine** <img src=x onerror='top.bad = 1'>"
`

// TestResultRendering checks that a list of records is shown as a table, and a string with a
// heading as Markdown in which nothing can execute.
func TestResultRendering(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("results.py", resultsModule)
	n := m.Add("--repo", "results")
	m.Ready()
	table, letter := n.ExpectCLI("^R", "submit", "results/customers"), n.ExpectCLI("^R", "submit", "results/letter")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+table)
	page.awaitText("customer 199", "200 of 300 rows")
	page.awaitEval("0.3", `document.querySelectorAll(".outcome td.number")[3]?.textContent`)
	page.eval(`[...document.querySelectorAll(".outcome button")].find((b) => b.textContent === "Show as Python").click()`)
	page.awaitText(`"customer 299"`)
	page.eval(`location.hash = "#/run/` + letter + `"`)
	page.awaitEval("fine", `document.querySelector(".outcome .markdown b")?.textContent`)
	page.awaitEval("undefined", `typeof top.bad`)
}

// TestWebUIShowsCommandNameAndStaleCode checks that a command is named after its schedule, and that
// the form shows when a run uses stale code.
func TestWebUIShowsCommandNameAndStaleCode(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("results.py", resultsModule)
	n := m.Add("--repo", "results", "--repo", "coflux.shell")
	m.Ready()
	n.ExpectCLI("", "schedules", "create", "cleanup", "coflux.shell/run", "echo no room >&2; exit 3"+strings.Repeat(" # padding", 30), "--cron", "@yearly")
	n.ExpectCLI("", "schedules", "run", "cleanup")
	page := openTab(t, "http://"+n.Host()+"/#/runs")
	page.awaitText("no room (exit status 3)")
	page.awaitEval("cleanup", `document.querySelector(".run-name b")?.textContent`)
	page.emulate(1300, 850, "light")
	page.eval(`location.hash = document.querySelector("a[href*='#/run/']").hash`)
	page.awaitText("Failed after", "# padding")
	page.awaitEval("true", `document.querySelector(".run h1 b").textContent === "cleanup" && document.title.includes("cleanup failed")`)
	// Long arguments must not wrap the run ID. They load after the rest of the header.
	page.awaitEval("true", `document.querySelector(".run h1 .run-arguments") !== null`)
	page.awaitEval("1", `{
		const range = new Range();
		range.selectNodeContents(document.querySelector(".run h1:has(.run-arguments) code"));
		range.getClientRects().length;
	}`)
	m.Write("results.py", resultsModule+"# changed\n")
	page.eval(`location.hash = "#/workflows/results/letter"`)
	page.awaitEval("true", `document.querySelector("form button.primary")?.disabled === false`)
	page.eval(`document.querySelector("form button.primary").click()`)
	page.awaitText("Month end", "results.py has changed since node n1 started")
}

const visitsModule = `
from coflux import task, workflow


@task()
def visit(page):
    raise LookupError(f"page {page} not found")


@workflow()
def crawl():
    pages = [visit.submit(i) for i in range(4)]
    return [page.result() for page in pages]
`

// TestRerunAllFailedSteps reruns the steps of a run that have failed in the same way. The first try
// is refused, which must show the error and leave the button enabled.
func TestRerunAllFailedSteps(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("visits.py", visitsModule)
	n := m.Add("--repo", "visits")
	m.Ready()
	run, _, _ := strings.Cut(n.CLI("submit", "visits/crawl").Stdout, "\n")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("The same error in 4 of 4 visit calls")
	const button = `[...document.querySelectorAll("[role=menuitem]")].find((b) => b.textContent === "Run 4 failed steps again")`
	page.eval(`window.realFetch = fetch;
	  window.fetch = async (url, options) => url.endsWith("api/rerun_step")
	    ? Response.json({ error: "conflict", message: "refused by the test" }, { status: 409 })
	    : realFetch(url, options);`)
	page.answerDialogs(true)
	page.eval(button + `.click()`)
	page.awaitQuestion("Run 4 steps again?")
	page.awaitText("4 steps could not be rerun.", "refused by the test")
	page.awaitEval("false", button+`.disabled`)

	page.eval(`window.fetch = realFetch`)
	page.eval(button + `.click()`)
	page.awaitEval("null", `String(document.querySelector("header .problem"))`)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		reruns := 0
		for _, step := range e2e.Document[struct {
			Steps map[string]struct{ Executions map[string]struct{} }
		}](n, "runs", "inspect", "--no-wait", run).Steps {
			if len(step.Executions) == 2 {
				reruns++
			}
		}
		if reruns != 4 {
			return "not all steps have been rerun"
		}
		return ""
	})
}
