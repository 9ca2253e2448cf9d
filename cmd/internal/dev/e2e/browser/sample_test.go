//go:build e2e

package browser

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// startSampleNode starts a node on the data of a mesh that has been busy for 18 days.
func startSampleNode(t *testing.T) *e2e.Node {
	t.Helper()
	m := e2e.NewMesh(t)
	sample := filepath.Join(m.Dir, "sample")
	cmd := exec.Command("go", "run", "./cmd/internal/dev/sample", sample)
	cmd.Dir = e2e.Source()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.Rename(filepath.Join(sample, "data"), filepath.Join(m.Dir, "n1")); err != nil {
		t.Fatal(err)
	}
	m.Write("extremes.py", extremesModule)
	n := m.Add("--repo", "flows", "--repo", "extremes")
	m.Ready()
	return n
}

// findLayoutErrors is a script that finds overlapping elements, and clipped text that must be fully
// visible.
const findLayoutErrors = `(() => {
  const visible = (e) => e.getClientRects().length > 0;
  const clipped = [...document.querySelectorAll(".duration, .duration span, .row time, .number, .next, .next-time, .run .metadata span, .buttons button, .mesh span, h1")]
    .filter((e) => visible(e) && e.scrollWidth > e.clientWidth + 1 && getComputedStyle(e).display !== "inline").map((e) => "clipped: " + e.textContent);
  const problems = [];
  for (const row of document.querySelectorAll(".row > a, .flow, .run header, .node header, .strip, .run, .middle")) {
    const parts = [...row.children].filter(visible).map((e) => [e, e.getBoundingClientRect()]);
    for (const [i, [a, x]] of parts.entries()) for (const [b, y] of parts.slice(i + 1)) {
      if (Math.min(x.right, y.right) - Math.max(x.left, y.left) > 2 && Math.min(x.bottom, y.bottom) - Math.max(x.top, y.top) > 4 && !b.matches(".actions")) problems.push("overlapping: " + a.textContent + " | " + b.textContent);
    }
  }
  for (const part of document.querySelectorAll(".home > *")) if (part.scrollHeight > part.clientHeight + 2) problems.push("overflowing: " + part.className);
  for (const box of document.querySelectorAll(".scroller")) {
    const [scrollsX, scrollsY] = [box.offsetHeight - box.clientHeight > 2, box.offsetWidth - box.clientWidth > 2];
    if (scrollsX || (scrollsY && box.querySelector(".rows").offsetHeight <= box.clientHeight)) problems.push("unnecessary scrollbars");
  }
  for (const page of [document.documentElement, document.querySelector("main")]) if (page.scrollWidth > page.clientWidth) problems.push("the page is " + page.scrollWidth + " wide");
  return [...new Set([...clipped, ...problems])].slice(0, 5).join("\n");
})()`

// TestWebUIWithBusyMesh checks what the web UI shows for many runs, and that nothing is clipped or
// hidden at any width or in any color scheme.
func TestWebUIWithBusyMesh(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := startSampleNode(t)
	findRun := func(workflow, status string) string {
		doc := e2e.Document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--workflow", workflow, "--status", status, "--limit", "500")
		if len(doc.Runs) == 0 {
			t.Fatalf("no run of %s has status %s", workflow, status)
		}
		return doc.Runs[0].RunID
	}
	views := map[string][]string{
		"costs":                                 {"close_month", "All"},
		"runs":                                  {"export_table", "1 h ago", "in 19 h"},
		"home":                                  {"lisbon is offline", "Refund 129.9 EUR for order 94711?", "Up next"},
		"failures":                              {"Retry all"},
		"triggers":                              {"bank/dispute"},
		"webhooks":                              {"new-order"},
		"calendars":                             {"office"},
		"deployments":                           {"Earlier versions"},
		"tokens":                                {"never"},
		"workflows":                             {"close_month"},
		"schedules":                             {"paused by joe", " 06:30"},
		"questions":                             {"Refund 129.9 EUR for order 94711?"},
		"nodes":                                 {"lisbon", "Unreachable for 5 h"},
		"run/" + findRun("crawl", "failed"):     {"The same error in 6 of 5,000 read_page calls", "HTTPError: 404 Not Found"},
		"run/" + findRun("refund", "completed"): {"waited ", "refund", " by "},
		"run/" + findRun("train", "running"):    {"No progress for 5 h", "which is out of contact"},
		"run/" + findRun("clean_up", "queued"):  {"Starts ", "by eva"},
		"run/" + findRun("refund", "waiting"):   {"Waiting for an answer", "EUR for order"},
		"run/" + findRun("train", "completed") + "?tab=graph": {"fit_model"},
		"run/" + findRun("close_month", "cancelled"):          {"Cancelled by joe"},
	}
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int{1440, 1024, 720, 390} {
			page.emulate(width, 900, scheme)
			for view, texts := range views {
				page.eval(`location.hash = "#/` + view + `"`)
				page.awaitText(texts...)
				page.awaitEval("", findLayoutErrors)
			}
		}
	}
	page.emulate(1024, 900, "light")
	page.overrideFields("/api/discover", `{ who: "eve", role: "read" }`)
	page.eval(`location.hash = "#/run/` + findRun("train", "running") + `"`)
	page.awaitEval("true This requires the submit role, but eve has the read role.", `(() => { const b = document.querySelector(".run .actions button"); return b?.disabled + " " + b?.title; })()`)
	page.overrideFields("/api/nodes", `{ faults: [{ kind: "time", text: "mesh time is 2 hours ahead of rome" }] }`)
	page.awaitText("Times may be wrong: mesh time is 2 hours ahead of rome.")
}

// overrideFields replaces fields in a document that the web UI fetches from the node, and refreshes
// the document immediately.
func (b *tab) overrideFields(path, fields string) {
	b.t.Helper()
	b.eval(`import("/live.js").then(({ live }) => {
	  const realFetch = fetch;
	  window.fetch = async (url, options) => {
	    const response = await realFetch(url, options);
	    return "/" + url === "` + path + `" ? new Response(JSON.stringify({ ...await response.json(), ...` + fields + ` }), response) : response;
	  };
	  live("` + path + `").refresh();
	})`)
}

// TestWebUIUndo cancels a run and answers a prompt, and undoes both.
func TestWebUIUndo(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	n := m.Add("--repo", "questions")
	m.Ready()
	run := e2e.Document[struct{ RunID string }](n, "submit", "questions/order", `"Joe"`, "--no-wait").RunID
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("An order of Joe")
	clickButton := func(text string) {
		page.awaitEval("true", `(() => { const b = [...document.querySelectorAll("button")].find((b) => b.textContent === "`+text+`" && !b.disabled); b?.click(); return Boolean(b); })()`)
	}
	clickButton("Cancel")
	page.awaitText("Cancelling order in")
	clickButton("Undo")
	page.awaitEval("null", `String(document.querySelector(".toasts"))`)
	clickButton("Dismiss")
	page.awaitText("Undo")
	clickButton("Undo")
	n.ExpectCLI("waiting", "runs", "list")
	clickButton("Cancel")
	clickButton("Now")
	page.awaitText("Cancelled")
	n.ExpectCLI("cancelled", "runs", "list")

	run = e2e.Document[struct{ RunID string }](n, "submit", "questions/order", `"Eve"`, "--no-wait").RunID
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("An order of Eve")
	n.ExpectCLI("", "inputs", "respond", run+"/i1", `{"a": 5}`)
	page.awaitText("someone answered", "Completed in")

	run = e2e.Document[struct{ RunID string }](n, "submit", "questions/order", `"Ann"`, "--no-wait").RunID
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("An order of Ann")
	clickButton("Dismiss")
	page.awaitText("Undo")
	page.call("Page.navigate", map[string]any{"url": "about:blank"}) // closing the tab carries out the pending action
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if !strings.Contains(n.CLI("inputs", "inspect", run+"/i1").Stdout, "Status: dismissed") {
			return "the question is still open"
		}
		return ""
	})
}
