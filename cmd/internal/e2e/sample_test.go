package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// startSampleNode starts a node on the data of a mesh that has been busy for 18 days.
func startSampleNode(t *testing.T) *node {
	t.Helper()
	m := newMesh(t)
	sample := filepath.Join(m.dir, "sample")
	cmd := exec.Command("go", "run", "./cmd/internal/sample", sample)
	cmd.Dir = filepath.Join("..", "..", "..")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.Rename(filepath.Join(sample, "data"), filepath.Join(m.dir, "n1")); err != nil {
		t.Fatal(err)
	}
	n := m.add("--repo", "flows")
	m.ready()
	return n
}

// findLayoutErrors is a script that finds overlapping elements, and clipped text that must be fully
// visible.
const findLayoutErrors = `(() => {
  const seen = (e) => e.getClientRects().length > 0;
  const cut = [...document.querySelectorAll(".took, .took span, .row time, .number, .next, .next-time, .run .facts span, .buttons button, .mesh span, h1")]
    .filter((e) => seen(e) && e.scrollWidth > e.clientWidth + 1 && getComputedStyle(e).display !== "inline").map((e) => "cut: " + e.textContent);
  const over = [];
  for (const row of document.querySelectorAll(".row > a, .flow, .run header, .node header, .strip, .run, .middle")) {
    const parts = [...row.children].filter(seen).map((e) => [e, e.getBoundingClientRect()]);
    for (const [i, [a, x]] of parts.entries()) for (const [b, y] of parts.slice(i + 1)) {
      if (Math.min(x.right, y.right) - Math.max(x.left, y.left) > 2 && Math.min(x.bottom, y.bottom) - Math.max(x.top, y.top) > 4 && !b.matches(".actions")) over.push("over each other: " + a.textContent + " | " + b.textContent);
    }
  }
  for (const box of document.querySelectorAll(".scroller")) {
    const [wide, high] = [box.offsetHeight - box.clientHeight > 2, box.offsetWidth - box.clientWidth > 2];
    if (wide || (high && box.querySelector(".rows").offsetHeight <= box.clientHeight)) over.push("scrollbars around nothing");
  }
  for (const page of [document.documentElement, document.querySelector("main")]) if (page.scrollWidth > page.clientWidth) over.push("the page is " + page.scrollWidth + " wide");
  return [...new Set([...cut, ...over])].slice(0, 5).join("\n");
})()`

// TestWebUIWithBusyMesh checks what the web UI shows for many runs, and that nothing is clipped or
// hidden, in all widths and color schemes.
func TestWebUIWithBusyMesh(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	n := startSampleNode(t)
	runOf := func(workflow, status string) string {
		doc := document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--workflow", workflow, "--status", status, "--limit", "500")
		if len(doc.Runs) == 0 {
			t.Fatalf("no run of %s is %s", workflow, status)
		}
		return doc.Runs[0].RunID
	}
	views := map[string][]string{
		"costs":                               {"close_month", "All"},
		"runs":                                {"export_table", "waiting 1 h", "in 19 h"},
		"workflows":                           {"close_month"},
		"schedules":                           {"paused by joe", " 06:30"},
		"questions":                           {"Refund 129.9 EUR for order 94711?"},
		"nodes":                               {"lisbon", "Out of contact for 5 h"},
		"run/" + runOf("crawl", "failed"):     {"The same error in 6 of 5,000 read_page steps", "HTTPError: 404 for this page"},
		"run/" + runOf("refund", "completed"): {"waited ", "refund", " by "},
		"run/" + runOf("train", "running"):    {"No progress for 5 h", "which is out of contact"},
		"run/" + runOf("clean_up", "queued"):  {"Starts ", "by eva"},
		"run/" + runOf("refund", "waiting"):   {"Waiting for an answer", "EUR for order"},
		"run/" + runOf("train", "completed") + "?tab=graph": {"fit_model"},
		"run/" + runOf("close_month", "cancelled"):          {"Cancelled by joe"},
	}
	page := openTab(t, "http://"+n.host()+"/")
	page.shows("Run a workflow")
	page.call("Runtime.enable", nil)
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int{1440, 1024, 720, 390} {
			page.emulate(width, 900, scheme)
			for view, texts := range views {
				page.eval(`location.hash = "#/` + view + `"`)
				page.shows(texts...)
				page.awaitEval("", findLayoutErrors)
			}
		}
	}
	page.emulate(1024, 900, "light")
	page.overrideFields("/api/discover", `{ who: "eve", role: "read" }`)
	page.eval(`location.hash = "#/run/` + runOf("train", "running") + `"`)
	page.awaitEval("true This requires the role submit, but eve has the role read.", `(() => { const b = document.querySelector(".run .actions button"); return b?.disabled + " " + b?.title; })()`)
	page.overrideFields("/api/nodes", `{ faults: [{ kind: "time", text: "mesh time is 2 hours ahead of rome" }] }`)
	page.shows("Times may be wrong: mesh time is 2 hours ahead of rome.")
	if len(page.scriptErrors) > 0 {
		t.Errorf("script errors: %s", strings.Join(page.scriptErrors, "\n"))
	}
}

// overrideFields replaces fields in a document that the web UI fetches from the node, and refreshes
// the document immediately.
func (b *tab) overrideFields(path, fields string) {
	b.t.Helper()
	b.eval(`import("/live.js").then(({ live }) => {
	  const before = fetch;
	  window.fetch = async (asked, options) => {
	    const answer = await before(asked, options);
	    return "/" + asked === "` + path + `" ? new Response(JSON.stringify({ ...await answer.json(), ...` + fields + ` }), answer) : answer;
	  };
	  live("` + path + `").refresh();
	})`)
}

// TestWebUIUndo cancels a run and answers a prompt, and undoes both.
func TestWebUIUndo(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("questions.py", questions)
	n := m.add("--repo", "questions")
	m.ready()
	run := document[struct{ RunID string }](n, "submit", "questions/order", `"Joe"`, "--no-wait").RunID
	page := openTab(t, "http://"+n.host()+"/#/run/"+run)
	page.shows("An order of Joe")
	press := func(text string) {
		page.awaitEval("true", `(() => { const b = [...document.querySelectorAll("button")].find((b) => b.textContent === "`+text+`" && !b.disabled); b?.click(); return Boolean(b); })()`)
	}
	press("Cancel")
	page.shows("Cancelling order in")
	press("Undo")
	page.awaitEval("null", `String(document.querySelector(".toasts"))`)
	press("Decline")
	page.shows("Undo")
	press("Undo")
	n.expectCLI("waiting", "runs", "list")
	press("Cancel")
	press("Now")
	page.shows("Cancelled")
	n.expectCLI("cancelled", "runs", "list")

	run = document[struct{ RunID string }](n, "submit", "questions/order", `"Eve"`, "--no-wait").RunID
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.shows("An order of Eve")
	n.expectCLI("", "inputs", "respond", run+"/i1", `{"a": 5}`)
	page.shows("someone answered", "Completed in")

	run = document[struct{ RunID string }](n, "submit", "questions/order", `"Ann"`, "--no-wait").RunID
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.shows("An order of Ann")
	press("Decline")
	page.shows("Undo")
	page.call("Page.navigate", map[string]any{"url": "about:blank"}) // closing the tab carries out the pending action
	await(t, waitTimeout, func() string {
		if !strings.Contains(n.cli("inputs", "inspect", run+"/i1").stdout, "Status: dismissed") {
			return "the question is still open"
		}
		return ""
	})
}
