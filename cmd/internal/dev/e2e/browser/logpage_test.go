//go:build e2e

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const printingModule = `
import time

from coflux import task, workflow


@workflow()
def count(n: int):
    print("\x1b[36msales\x1b[0m low \x1b[2J")
    for i in range(n):
        print("line", i)


@task()
def part(i):
    print("part", i)


@workflow()
def parts():
    print("begin")
    part.map(range(5))
    list(part.map(range(5)))
    print("end")


@workflow()
def silent(seconds: int):
    time.sleep(seconds)
`

// logLines evaluates to the number of log lines that the web UI has loaded, and logText to the
// visible lines, in order.
const (
	logLines = `Math.round(document.querySelector(".log-lines .rows").offsetHeight / 19)`
	logText  = `[...document.querySelectorAll(".line:not([hidden])")].sort((a, b) => a.getBoundingClientRect().top - b.getBoundingClientRect().top).map((l) => l.lastChild.textContent)`
)

// drag moves the mouse along a path with its button pressed.
func (b *tab) drag(points ...[2]float64) {
	b.t.Helper()
	for i, point := range points {
		kind := "mouseMoved"
		if i == 0 {
			kind = "mousePressed"
		}
		b.call("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": point[0], "y": point[1], "button": "left", "buttons": 1, "clickCount": 1})
	}
}

// release ends a drag.
func (b *tab) release(point [2]float64) {
	b.t.Helper()
	b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseReleased", "x": point[0], "y": point[1], "button": "left", "clickCount": 1})
}

// showLog goes to the view "run" or "log" of a run. Both have a log pane, so it waits until the
// previous view's pane has been replaced.
func (b *tab) showLog(view, run string) {
	b.t.Helper()
	b.eval(`top.previousPane = document.querySelector(".log-pane"); location.hash = "#/` + view + `/` + run + `"`)
	b.awaitEval("true", `!top.previousPane?.isConnected && document.querySelector(".log-pane") !== null`)
}

// TestLogPage opens a long log at the end, searches it, copies from it, downloads it, and follows a
// link to a line.
func TestLogPage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("printing.py", printingModule)
	for range 3 {
		m.Add("--repo", "printing")
	}
	m.Ready()
	n := m.Nodes[0]
	const lineCount = 20_000
	run := e2e.Document[struct{ RunID string }](n, "submit", "printing/count", fmt.Sprint(lineCount), "--no-wait").RunID
	n.ExpectCLI("", "runs", "inspect", "--wait", run)
	// Output is stored asynchronously, and late lines would be added to the first page.
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if last := fmt.Sprint("line ", lineCount-1); !strings.Contains(n.ExpectCLI("", "logs", run, "--tail", "1"), last) {
			return "the log does not end with " + last
		}
		return ""
	})
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")

	// For a run with a single step, the log takes up the free space and opens scrolled to the end.
	page.emulate(1400, 900, "light")
	page.showLog("run", run)
	page.awaitEval(fmt.Sprint("line ", lineCount-1), logText+`.at(-1)`)
	page.awaitEval("true", `document.querySelector(".log-pane").offsetHeight > 500`)
	page.awaitEval("500", logLines)

	// It stays at the end if the pane shrinks before the event for its own scroll arrives.
	page.eval(`{ const lines = document.querySelector(".log-lines"); lines.style.maxHeight = "200px"; lines.dispatchEvent(new Event("scroll")); }`)
	page.awaitEval("true", logText+`.length < 20`)
	page.awaitEval(fmt.Sprint("line ", lineCount-1), logText+`.at(-1)`)

	// Earlier lines load when the user scrolls up, and the lines already shown stay in place.
	page.showLog("log", run)
	page.awaitEval("500", logLines)
	page.eval(`document.querySelector(".log-lines").scrollTop = 0`)
	page.awaitEval("1000", logLines)
	page.awaitEval("true", logText+fmt.Sprintf(`.includes("line %d")`, lineCount-500))

	// The node searches all lines, including the words between color codes.
	search := func(text string) {
		page.eval(fmt.Sprintf(`{ const field = document.getElementById("log-filter"); field.value = %q; field.dispatchEvent(new Event("input", { bubbles: true })); }`, text))
	}
	search("LINE 77")
	page.awaitEval(fmt.Sprint(1+10+100), logLines)
	search("sales low")
	page.awaitEval(`sales low \x1b[2J`, logText+`.join("|")`)
	page.awaitEval("sales", `document.querySelector(".line .fore-6").textContent`)
	search("nothing like this")
	page.awaitText("No matching output.")

	// Dragging past the edge selects lines that had not been rendered yet.
	search("")
	page.awaitEval(fmt.Sprint("line ", lineCount-1), logText+`.at(-1)`)
	page.eval(`addEventListener("copy", (event) => { top.copied = event.clipboardData.getData("text/plain").split("\n"); })`)
	page.drag([2]float64{800, 700}, [2]float64{800, 650}, [2]float64{800, 20})
	page.awaitEval("true", `Number(document.querySelector(".log-pane [role=status]")?.textContent.split(" ")[0]) > 100`)
	page.release([2]float64{800, 20})
	// Copying needs a user's gesture, and that of the drag expires after five seconds.
	page.call("Runtime.evaluate", map[string]any{"expression": `document.execCommand("copy")`, "userGesture": true})
	page.awaitEval("true", `top.copied?.length > 100 && top.copied.every((line, i) => line === "line " + (Number(top.copied[0].slice(5)) + i))`)

	page.awaitEval(fmt.Sprint(lineCount+1, " │ line ", lineCount-1), `fetch(document.querySelector(".log-pane [download]").href).then((r) => r.text()).then((text) => { const lines = text.trimEnd().split("\n"); return lines.length + lines.at(-1).slice(-13); })`)

	// A line's timestamp is a link to that line.
	search("line 1234")
	page.awaitEval("11", logLines)
	link := page.eval(`document.querySelector(".line:not([hidden]) a").href`)
	want := page.eval(`document.querySelector(".line:not([hidden])").lastChild.textContent`)
	page.eval(`location.hash = "#/runs"`)
	page.awaitText("Run a workflow")
	page.eval(`location.href = ` + fmt.Sprintf("%q", link))
	page.awaitEval(want, `document.querySelector(".line.is-selected")?.lastChild.textContent`)
	page.awaitEval("true", logText+`.length > 20`)

	page.checkStepLogs(n)
}

// checkStepLogs checks the output of one of several steps, and runs that print nothing.
func (b *tab) checkStepLogs(n *e2e.Node) {
	b.t.Helper()
	parts := e2e.Document[struct{ RunID string }](n, "submit", "printing/parts", "--no-wait").RunID
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int{390, 720, 1024, 1440} {
			b.emulate(width, 900, scheme)
			for _, view := range []string{"run", "log"} {
				b.showLog(view, parts)
				b.awaitEval("end", logText+`.at(-1)`)
				b.awaitEval("true", `document.documentElement.scrollWidth <= innerWidth && document.querySelector("main").scrollWidth <= innerWidth`)
				b.awaitEval("true", `[...document.querySelectorAll(".log-pane .strip a, .log-pane .strip button, .log-pane .strip input")].every((el) => el.getBoundingClientRect().right <= innerWidth && el.offsetWidth > 50)`)
			}
		}
	}
	b.eval(`location.hash = "#/log/` + parts + `?steps=1/printing/part"`)
	b.awaitEval("true", logText+`.length === 10 && `+logText+`.every((text) => text.startsWith("part"))`)
	running := e2e.Document[struct{ RunID string }](n, "submit", "printing/silent", "600", "--no-wait").RunID
	b.eval(`location.hash = "#/run/` + running + `"`)
	b.awaitText("No output yet.")
	n.ExpectCLI("", "runs", "cancel", running)
	b.awaitText("No output.")
}
