//go:build e2e

package browser

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const storageFlows = `
import pathlib
import coflux

@coflux.task
def rows():
    return "row " * 50_000

@coflux.workflow
def report():
    for name in ("a.txt", "b.txt"):
        pathlib.Path(name).write_text(name * 50_000)
    return {"title": "<b>Sales</b>", "files": coflux.asset(), "one": coflux.File("a.txt"), "raw": b"r" * 200_000}

@coflux.workflow
def broken(text: str):
    rows()
    raise ValueError("\x1b[31mno stock\x1b[0m")
`

// TestWebUIShowsRetention follows runs in the web UI and the desk while their values expire and
// they are deleted.
func TestWebUIShowsRetention(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("stored.py", storageFlows)
	n := m.Add("--repo", "stored")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/storage")
	open := func(path string, texts ...string) {
		t.Helper()
		page.call("Page.navigate", map[string]any{"url": "http://" + n.Host() + path})
		page.awaitText(texts...)
	}
	const downloads = `document.querySelectorAll("a[download][href*='blobs/'], a[href*='desk/file']").length`
	page.awaitText("No finished runs use disk space", "90 days")
	broken := e2e.Document[struct{ RunID string }](n, "submit", "stored/broken", strings.Repeat("x", 100_000), "--no-wait").RunID
	open("/#/home", "ValueError: no stock")
	open("/do/report", "Start")
	page.fillAndClick("Start")
	page.awaitText("b.txt")
	desk, report := page.eval(`location.pathname + location.search`), page.eval(`new URLSearchParams(location.search).get("run")`)

	open("/#/storage", "2 finished runs", "stored/report", broken)
	page.emulate(390, 900, "dark")
	page.awaitEval("", findPhoneErrors)
	page.emulate(1200, 900, "light")
	page.fillAndClick(broken)
	page.awaitText("Retry", "Download")
	n.ExpectCLI("", "history", "set", "--keep-values", "1s", "--archive-after", "1s", "--yes")
	e2e.Await(t, e2e.ReclaimTimeout, func() string {
		if e2e.Document[struct{ ValuesExpiredAt int64 }](n, "runs", "inspect", report).ValuesExpiredAt == 0 {
			return "the values have not expired"
		}
		return ""
	})
	page.awaitText("cannot be rerun or repaired", "This value has expired")
	page.awaitEval("Run again…", `document.querySelector(".split-button").textContent`)
	page.fillAndClick("Run again…")
	page.awaitText("The value from the earlier run has expired")
	page.awaitEval("", `document.getElementById("argument-0").value`)

	open(desk, "<b>Sales</b>", "have expired", "(expired)")
	page.awaitEval("0", downloads)
	open("/#/run/"+report+"?tab=files", "<b>Sales</b>", "The full value has expired", "These files have expired")
	page.awaitEval("0", downloads)
	n.ExpectCLI("", "runs", "delete", "--yes", report)
	page.awaitText("the record of run " + report + " was removed")

	upload := "/api/upload_file?name=unused&workspaceId=" + m.Workspace
	page.eval(`void fetch("` + upload + `", { method: "PUT", body: "unused" }).then((r) => (window.uploadStatus = r.status))`)
	page.awaitEval("200", "window.uploadStatus")
	open("/#/storage", "1 finished run:", "coflux history prune")
	page.eval(`const realFetch = fetch; window.fetch = (url, options) => realFetch(url.replace("disk_usage", "unknown"), options)`)
	page.fillAndClick("Refresh")
	page.awaitText("/api/unknown", "90 days")
}
