//go:build e2e

package browser

import (
	"encoding/base64"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const fanOutModule = `
import time

from coflux import task, workflow


@task()
def part(i, broken):
    if broken:
        raise ValueError(f"part {i} is bad")
    print("part", i)
    return i


@workflow()
def wide(n: int, broken: bool = False):
    return sum(part.map(range(n), [broken] * n))
`

// emulate sets the viewport size and the color scheme.
func (b *tab) emulate(width, height int, scheme string) {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 700})
	b.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
}

// screenshot returns the page as a PNG image.
func (b *tab) screenshot() []byte {
	b.t.Helper()
	var response struct{ Data string }
	if err := json.Unmarshal(b.call("Page.captureScreenshot", map[string]any{"format": "png"}), &response); err != nil {
		b.t.Fatal(err)
	}
	image, err := base64.StdEncoding.DecodeString(response.Data)
	if err != nil {
		b.t.Fatal(err)
	}
	return image
}

// press presses the keys in order.
func (b *tab) press(keys ...string) {
	b.t.Helper()
	for _, key := range keys {
		for _, kind := range []string{"keyDown", "keyUp"} {
			b.call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "code": key, "windowsVirtualKeyCode": map[string]int{"Escape": 27}[key]})
		}
	}
}

// awaitEval waits until an expression evaluates to want.
func (b *tab) awaitEval(want, expression string) {
	b.t.Helper()
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		if got := b.eval(expression); got != want {
			return expression + " is " + got + ", want " + want
		}
		return ""
	})
}

// TestRunPage checks the page of a failed run at all sizes and in all color schemes, navigates it
// with the keyboard, and kills the node while the page is open.
func TestRunPage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("wide.py", fanOutModule)
	n := m.Add("--repo", "wide")
	m.Ready()
	run := e2e.Document[struct{ RunID string }](n, "submit", "wide/wide", "12", "true", "--no-wait").RunID
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	for _, scheme := range []string{"light", "dark"} {
		for _, width := range []int{1400, 390} {
			page.emulate(width, 900, scheme)
			page.reload()
			page.awaitText("ValueError: part ", "The same error in", "wide.py:", `raise ValueError(f"part {i} is bad")`, "× 12", "Retry")
			page.awaitEval("true", `document.documentElement?.scrollWidth <= innerWidth`)
		}
	}
	page.emulate(1400, 900, "light")

	page.eval(`document.querySelector("[role=tree]").focus()`)
	selectedName := `document.querySelector("[role=treeitem][aria-selected=true] .name")?.textContent`
	page.press("Home")
	page.awaitEval("wide", selectedName)
	page.press("j")
	page.awaitEval("part", selectedName)
	page.press("ArrowRight")
	page.awaitEval("14", `document.querySelectorAll("[role=treeitem]:not([hidden])").length`)
	page.awaitEval("(1, true)", `[...document.querySelectorAll("[role=treeitem] .note")].find((note) => note.textContent.startsWith("(1,"))?.textContent`)
	page.press("ArrowDown", "ArrowDown")
	page.awaitText("step 3", "12 failed calls")
	page.eval(`document.querySelector(".menu-toggle").click()`)
	page.awaitText("Step 3: part(1, true)", "Run this step again", "Change arguments…", "Provide the result…")
	const focused = `document.activeElement.textContent`
	page.awaitEval("Run 12 failed steps again", focused)
	page.press("ArrowDown")
	page.awaitEval("Run again…", focused)
	page.press("Escape")
	page.awaitEval("null", `String(document.querySelector(":popover-open"))`)
	page.press("s")
	page.press("ArrowLeft", "ArrowLeft")
	page.awaitEval("2", `document.querySelectorAll("[role=treeitem]:not([hidden])").length`)

	n.HardKill()
	page.awaitText("This node is not responding", "The same error in")
	n.Start()
	m.Ready()
	page.awaitEval("null", `String(document.getElementById("notice"))`)
	page.eval(`[...document.querySelectorAll("button")].find((b) => b.textContent === "Retry").click()`)
	page.awaitText(", rerun ")
	page.awaitEval("false", `document.querySelector(".metadata").textContent.includes("undefined")`)
	page.press("Home")
	page.awaitText("#2", "12 failed calls", "12 superseded")
	page.press("r")
	page.awaitEval("#/workflows/wide/wide?like="+run, `location.hash`)

	// Search opens the form instead of selecting the similarly named menu items, which rerun steps
	// immediately.
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("12 failed calls")
	page.search("run again", "Run again…")
	page.awaitEval("#/workflows/wide/wide?like="+run, `location.hash`)
}

// busySeconds returns the time that the page has spent on scripts and layout.
func (b *tab) busySeconds() (seconds float64) {
	b.t.Helper()
	var response struct {
		Metrics []struct {
			Name  string
			Value float64
		}
	}
	if err := json.Unmarshal(b.call("Performance.getMetrics", nil), &response); err != nil {
		b.t.Fatal(err)
	}
	for _, m := range response.Metrics {
		if m.Name == "ScriptDuration" || m.Name == "LayoutDuration" || m.Name == "RecalcStyleDuration" {
			seconds += m.Value
		}
	}
	return seconds
}

// TestWebUIStaysResponsive watches a run of 2,001 steps with a row for each, of which the web UI
// renders only the visible ones. With -v it logs the fraction of time that the page is busy.
func TestWebUIStaysResponsive(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("wide.py", fanOutModule)
	n := m.Add("--repo", "wide")
	m.Ready()
	run := e2e.Document[struct{ RunID string }](n, "submit", "wide/wide", "2000", "--no-wait").RunID
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("× 2,000")
	page.eval(`[...document.querySelectorAll(".step")].find((row) => row.innerText.includes("× 2,000")).querySelector(".toggle").click()`)
	page.call("Performance.enable", nil)
	start, busyBefore := time.Now(), page.busySeconds()
	e2e.Await(t, 4*time.Minute, func() string {
		if text := page.eval(`document.querySelector(".metadata").innerText`); !strings.Contains(text, "Completed") {
			return text
		}
		return ""
	})
	fraction := (page.busySeconds() - busyBefore) / time.Since(start).Seconds()
	t.Logf("the page was busy for %.0f %% of the time", 100*fraction)
	if elements, _ := strconv.Atoi(page.eval(`document.querySelectorAll("*").length`)); elements > 1500 {
		t.Errorf("the page has %d elements", elements)
	}
}

var screenshotDir = flag.String("screenshots", "", "write the documentation screenshots to this directory")

// TestScreenshots takes the README's screenshot from a real run of its example:
//
//	go test -tags e2e ./cmd/internal/dev/e2e/browser -run TestScreenshots -screenshots "$PWD/node/docs/images"
func TestScreenshots(t *testing.T) {
	if *screenshotDir == "" {
		t.Skip("takes screenshots; run with -screenshots DIRECTORY")
	}
	examples := e2e.Source("examples")
	m := e2e.NewMesh(t)
	for range 3 {
		m.Add("--path", examples, "--repo", "sales", "--concurrency", "6")
	}
	m.Ready()
	n := m.Nodes[0]
	run := n.ExpectCLI("^R", "submit", "sales/report", "4")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.emulate(1280, 560, "light")
	page.call("Emulation.setScrollbarsHidden", map[string]any{"hidden": true})
	page.awaitText("Result", "Completed", "fetch", "healthy")
	time.Sleep(time.Second) // wait for the timeline to be drawn
	if err := os.WriteFile(filepath.Join(*screenshotDir, "run-page.png"), page.screenshot(), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestForbiddenRunPage opens a run with a token for another workspace.
func TestForbiddenRunPage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("wide.py", fanOutModule)
	n := m.Add("--repo", "wide")
	m.Ready()
	run := e2e.SubmitNoWait(n, "wide/wide", "1", "false")
	n.ExpectCLI("", "workspaces", "create", "two")
	token := e2e.Document[struct{ Token string }](n, "tokens", "create", "--workspaces", "two").Token
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("Completed in")
	page.call("Network.enable", nil)
	page.call("Network.setExtraHTTPHeaders", map[string]any{"headers": map[string]string{"Authorization": "Bearer " + token}})
	page.eval(`location.hash = "#/run/` + run + `?workspace=two"; location.reload()`)
	page.awaitText("has no access to the workspace of run " + run)
}
