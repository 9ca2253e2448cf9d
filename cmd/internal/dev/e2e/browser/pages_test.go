//go:build e2e

package browser

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// pressCtrl presses a key together with Ctrl.
func (b *tab) pressCtrl(key string) {
	b.t.Helper()
	for _, kind := range []string{"rawKeyDown", "keyUp"} {
		b.call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "modifiers": 2})
	}
}

// search opens the search dialog with Ctrl-K, types text, waits until the top result is named
// wantTop, and selects it.
func (b *tab) search(text, wantTop string) {
	b.t.Helper()
	b.pressCtrl("k")
	b.awaitEval("INPUT", `document.activeElement.tagName`)
	b.call("Input.insertText", map[string]any{"text": text})
	b.awaitEval(wantTop, `document.querySelector(".search [aria-selected=true] b")?.textContent`)
	b.press("Enter")
	b.awaitEval("null", `String(document.querySelector(".search"))`)
}

const uiModule = `
from pathlib import Path

from coflux import Metric, Prompt, Streams, asset, task, workflow


@task()
def measure(n):
    height = Metric("height", throttle=None)
    for i in range(n):
        height.record(i * i, at=i)
    return n


@task()
def write_files(n):
    Path("animals.csv").write_text("name,size\nzebra,7\n")
    Path("bad.html").write_text("<script>top.bad = 1</script>")
    Path("bad.svg").write_text('<svg xmlns="http://www.w3.org/2000/svg" width="40" height="30"><script>top.bad = 1</script></svg>')
    return asset(match="*", name="report")


@workflow()
def all_tabs():
    write_files(measure.submit(5))
    return Prompt("Is it a **zebra**?", bool)()

@workflow(streams=Streams(buffer=None))
def stream_items():
    yield "gnu"
`

// checkPreviews checks that the files of a run are displayed but not executed.
func (b *tab) checkPreviews(run string) {
	b.t.Helper()
	b.eval(`location.hash = "#/run/` + run + `?tab=files"`)
	b.awaitEval("40", `document.querySelector(".inspector .preview img")?.naturalWidth`) // bad.svg, which is previewed as an image
	selectFile := func(name string) {
		b.eval(`[...document.querySelectorAll(".file")].find((file) => file.textContent.startsWith("` + name + `")).click()`)
	}
	selectFile("bad.html")
	b.awaitEval("true", `document.querySelector(".inspector iframe[sandbox='']")?.src.endsWith("?page")`)
	selectFile("animals.csv")
	b.awaitEval("zebra", `document.querySelector(".inspector .preview td")?.textContent`)
	b.awaitEval("undefined", `typeof top.bad`)
}

// checkRouteTable opens every page of the route table, through search and by clicking links.
func (b *tab) checkRouteTable() {
	b.t.Helper()
	var sections []struct {
		Title string
		Pages []struct{ Name, Title, URL string }
	}
	if err := json.Unmarshal([]byte(b.eval(`import("/routes.js").then(({ sections }) => JSON.stringify(sections))`)), &sections); err != nil || len(sections) == 0 {
		b.t.Fatal("cannot read the route table", err)
	}
	click := func(selector, text string) {
		b.awaitEval("true", `(() => { const a = [...document.querySelectorAll("`+selector+`")].find((a) => a.innerText.startsWith("`+text+`")); a?.click(); return Boolean(a); })()`)
	}
	for _, section := range sections {
		for _, p := range section.Pages {
			awaitPage := func() {
				if p.URL != "" {
					b.awaitEval("/"+p.URL, `location.pathname`)
					b.call("Page.navigate", map[string]any{"url": b.eval(`location.origin`) + "/#/home"})
					b.awaitText("Run a workflow")
					return
				}
				b.awaitEval("#/"+p.Name+" "+section.Title+" true", `location.hash + " " + document.querySelector("main h1")?.innerText + " " + document.title.includes("`+p.Title+`")`)
			}
			click(".sidebar nav a", section.Title)
			if len(section.Pages) > 1 {
				b.awaitEval(section.Title, `document.querySelector("main h1")?.innerText`)
				click(".page-tabs a", p.Title)
			}
			awaitPage()
			b.eval(`location.hash = "#/compare/Rnothing"`)
			b.search(p.Title, p.Title)
			awaitPage()
		}
	}
}

// TestEveryPage checks all pages in all sizes and color schemes, and navigates between them using
// only the keyboard.
func TestEveryPage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	m.Write("ui.py", uiModule)
	n := m.Add("--repo", "flows", "--repo", "questions", "--repo", "ui")
	m.Ready()
	run := n.ExpectCLI("^R", "submit", "flows/hello", `"Joe"`)
	n.ExpectCLI("", "submit", "questions/order", `"Joe"`, "--no-wait")
	tabsRun := e2e.Document[struct{ RunID string }](n, "submit", "ui/all_tabs", "--priority", "7", "--no-wait").RunID
	streamRun := e2e.Document[struct{ RunID string }](n, "submit", "ui/stream_items", "--no-wait").RunID
	n.ExpectCLI("", "schedules", "create", "nightly", "flows/hello", `"Eve"`, "--cron", "0 3 * * *")
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	views := map[string]string{"home": "2 questions waiting", "runs": "hello", "workflows": "order", "schedules": "nightly", "questions": "An order of", "nodes": n.Name,
		"workflows/flows/hello": "Run", "run/" + run: "Hello, Joe!",
		"run/" + tabsRun: "priority 7", "run/" + tabsRun + "?tab=graph": "measure", "run/" + tabsRun + "?tab=metrics": "measure · height", "run/" + tabsRun + "?tab=files": "animals.csv",
		"run/" + streamRun: "1 item, ended", "run/" + streamRun + "?tab=streams": "Stream " + streamRun + ":1_0"}
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int{1440, 1024, 720, 390} {
			page.emulate(width, 900, scheme)
			for view, text := range views {
				page.eval(`location.hash = "#/` + view + `"`)
				page.awaitText(text)
				page.awaitEval("true", `document.documentElement.scrollWidth <= innerWidth`)
				page.awaitEval("true", `[...document.querySelectorAll(".row b, .flow b")].every((name) => name.parentElement.clientWidth >= 60)`)
			}
		}
	}

	page.emulate(1400, 900, "light")
	page.eval(`location.hash = "#/run/` + tabsRun + `?tab=graph"`)
	page.awaitEval("3", `document.querySelectorAll(".graph .box").length`)
	page.eval(`location.hash = "#/run/` + tabsRun + `?tab=metrics"`)
	page.awaitEval("true", `document.querySelector(".metrics canvas")?.width > 100`)
	page.checkPreviews(tabsRun)
	page.eval(`location.hash = "#/questions"`)
	page.awaitText("Is it a zebra?", "animals.csv", "bad.svg")

	page.eval(`location.hash = "#/runs?q=Joe%20hello"`)
	page.awaitEval("1", `document.querySelectorAll(".row").length`)
	n.ExpectCLI("", "workspaces", "pause")
	page.awaitText("Workspace default is paused")
	page.eval(`document.querySelector("#status-banner button").click()`)
	page.awaitEval("null", `String(document.querySelector("#status-banner"))`)

	page.checkRouteTable()
	page.eval(`location.hash = "#/?q=Joe%20hello"`) // the list of runs used to be the default view
	page.awaitEval("1", `document.querySelectorAll(".row").length`)
	page.eval(`document.querySelector("[aria-label='Select all']").click()`)
	page.awaitText("1 run selected")

	page.search("hell", "hello")
	page.awaitEval("#/workflows/flows/hello", `location.hash`)
	page.search("sched", "Schedules")
	page.awaitText("nightly")
	page.press("/")
	page.awaitEval("Search", `document.activeElement.getAttribute("aria-label")`)
	page.press("Escape")
	page.awaitEval("null", `String(document.querySelector(".search"))`)
	page.search(run+":1:1", run)
	page.awaitText("Hello, Joe!")
	page.search("run again", "Run again…")
	page.awaitEval(`Joe`, `document.getElementById("argument-0")?.value`)
}
