package e2e

import (
	"strings"
	"testing"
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
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("results.py", resultsModule)
	n := m.add("--repo", "results")
	m.ready()
	table, letter := n.expectCLI("^R", "submit", "results/customers"), n.expectCLI("^R", "submit", "results/letter")
	page := openTab(t, "http://"+n.host()+"/#/run/"+table)
	page.awaitText("customer 199", "200 of 300 rows")
	page.awaitEval("0.3", `document.querySelectorAll(".outcome td.number")[3]?.textContent`)
	page.eval(`[...document.querySelectorAll(".outcome button")].find((b) => b.textContent === "Show as Python").click()`)
	page.awaitText(`"customer 299"`)
	page.eval(`location.hash = "#/run/` + letter + `"`)
	page.awaitEval("fine", `document.querySelector(".outcome .markdown b")?.textContent`)
	page.awaitEval("undefined", `typeof top.bad`)
}

const missingSecretModule = `
from coflux import task, workflow


@task(secrets=("NO_SUCH_SECRET",))
def rate(currency):
    return 1


@workflow()
def total():
    return rate("USD")
`

// TestFailureNamesStep checks that a failure names its step in the form that commands accept. A
// missing secret is not reported as an internal error.
func TestFailureNamesStep(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("missing_secret.py", missingSecretModule)
	n := m.add("--repo", "missing_secret")
	m.ready()
	o := n.cli("submit", "missing_secret/total")
	if want := `in rate("USD"), step ` + strings.TrimSpace(o.stdout) + ":2, on node n1:\nworkspace default has no secret"; !strings.Contains(o.stderr, want) {
		t.Errorf("%s\nwant %q", o, want)
	}
	if o := n.cli("runs", "list"); !strings.Contains(o.stdout, "  workspace default has no secret") {
		t.Errorf("runs list: %s", o)
	}
}

// TestWebUIShowsCommandNameAndStaleCode checks that a command is named after its schedule, and that
// the form shows when a run uses stale code.
func TestWebUIShowsCommandNameAndStaleCode(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("results.py", resultsModule)
	n := m.add("--repo", "results", "--repo", "coflux.shell")
	m.ready()
	n.expectCLI("", "schedules", "create", "cleanup", "coflux.shell/run", "echo no room >&2; exit 3"+strings.Repeat(" # padding", 30), "--cron", "@yearly")
	n.expectCLI("", "schedules", "run", "cleanup")
	page := openTab(t, "http://"+n.host()+"/#/runs")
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
	m.write("results.py", resultsModule+"# changed\n")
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
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("visits.py", visitsModule)
	n := m.add("--repo", "visits")
	m.ready()
	run, _, _ := strings.Cut(n.cli("submit", "visits/crawl").stdout, "\n")
	page := openTab(t, "http://"+n.host()+"/#/run/"+run)
	page.awaitText("The same error in 4 of 4 visit calls")
	const button = `[...document.querySelectorAll("[role=menuitem]")].find((b) => b.textContent === "Run 4 failed steps again")`
	page.eval(`window.realFetch = fetch;
	  window.fetch = async (url, options) => url.endsWith("api/rerun_step")
	    ? Response.json({ error: "conflict", message: "refused by the test" }, { status: 409 })
	    : realFetch(url, options);`)
	page.eval(button + `.click()`)
	page.awaitText("4 steps could not be rerun.", "refused by the test")
	page.awaitEval("false", button+`.disabled`)

	page.eval(`window.fetch = realFetch`)
	page.eval(button + `.click()`)
	page.awaitEval("null", `String(document.querySelector("header .problem"))`)
	await(t, waitTimeout, func() string {
		reruns := 0
		for _, step := range document[struct {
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
