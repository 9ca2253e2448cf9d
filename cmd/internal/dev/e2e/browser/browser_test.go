//go:build e2e

package browser

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// chromium returns the path of the browser. COFLUX_BROWSER may name another one, which must exist.
func chromium(t *testing.T) string {
	t.Helper()
	configured := os.Getenv("COFLUX_BROWSER")
	path, err := exec.LookPath(cmp.Or(configured, "chromium"))
	if err != nil && configured != "" {
		t.Fatal(err)
	} else if err != nil {
		t.Skip("chromium is not on PATH and COFLUX_BROWSER is not set")
	}
	return path
}

// tab is a page in a headless browser, driven by the DevTools protocol.
type tab struct {
	t             *testing.T
	conn          *websocket.Conn
	lastRequestID int
	// scriptErrors holds uncaught exceptions and console errors. Any of them fails the test.
	scriptErrors []string
}

func openTab(t *testing.T, url string, flags ...string) *tab {
	t.Helper()
	dir := t.TempDir()
	args := append(flags, "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--remote-debugging-port=0",
		"--user-data-dir="+dir, url)
	p := e2e.Launch(t, filepath.Join(dir, "browser.log"), dir, append([]string{chromium(t)}, args...))
	t.Cleanup(func() {
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // also kill its children, which would write to dir while it is being removed
		<-p.Done
	})
	var socketURL string
	e2e.Await(t, e2e.WaitTimeout, func() string {
		socketURL = pageSocket(filepath.Join(dir, "DevToolsActivePort"), url)
		if socketURL == "" {
			return "the browser has not opened the page"
		}
		return ""
	})
	conn, _, err := websocket.Dial(t.Context(), socketURL, nil)
	if err != nil {
		t.Fatal(err)
	}
	conn.SetReadLimit(16 << 20)
	t.Cleanup(func() { _ = conn.CloseNow() })
	page := &tab{t: t, conn: conn}
	page.call("Runtime.enable", nil) // also reports the errors so far
	t.Cleanup(func() {
		if len(page.scriptErrors) > 0 {
			t.Errorf("script errors:\n%s", strings.Join(page.scriptErrors, "\n"))
		}
	})
	return page
}

// pageSocket returns the DevTools WebSocket URL of the browser's page, or "" if it is not available
// yet.
func pageSocket(portFile, url string) string {
	content, err := os.ReadFile(portFile)
	if err != nil {
		return ""
	}
	port, _, _ := strings.Cut(string(content), "\n")
	resp, err := http.Get("http://127.0.0.1:" + port + "/json/list")
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	var pages []struct{ Type, URL, WebSocketDebuggerURL string }
	if json.NewDecoder(resp.Body).Decode(&pages) != nil {
		return ""
	}
	for _, p := range pages {
		if p.Type == "page" && strings.HasPrefix(p.URL, url) {
			return p.WebSocketDebuggerURL
		}
	}
	return ""
}

// call invokes a DevTools method. Errors that the page reports in the meantime are added to
// scriptErrors.
func (b *tab) call(method string, params map[string]any) json.RawMessage {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), e2e.WaitTimeout)
	defer cancel()
	b.lastRequestID++
	if err := wsjson.Write(ctx, b.conn, map[string]any{"id": b.lastRequestID, "method": method, "params": params}); err != nil {
		b.t.Fatal(err)
	}
	for {
		var response struct {
			ID             int
			Method         string
			Params, Result json.RawMessage
			Error          *struct{ Message string }
		}
		if err := wsjson.Read(ctx, b.conn, &response); err != nil {
			b.t.Fatal(err)
		}
		switch {
		case response.Method == "Runtime.exceptionThrown", isConsoleError(response.Method, response.Params):
			b.scriptErrors = append(b.scriptErrors, string(response.Params))
		case response.ID == b.lastRequestID && response.Error != nil && strings.Contains(response.Error.Message, "navigated"):
			return json.RawMessage("{}") // this or an earlier expression navigated away
		case response.ID == b.lastRequestID && response.Error != nil:
			b.t.Fatalf("%s: %s", method, response.Error.Message)
		case response.ID == b.lastRequestID:
			return response.Result
		}
	}
}

func isConsoleError(method string, params json.RawMessage) bool {
	var call struct{ Type string }
	return method == "Runtime.consoleAPICalled" && json.Unmarshal(params, &call) == nil && call.Type == "error"
}

// eval evaluates an expression in the page and returns the result as a string.
func (b *tab) eval(expression string) string {
	b.t.Helper()
	var response struct {
		Result           struct{ Value any }
		ExceptionDetails any
	}
	if err := json.Unmarshal(b.call("Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true}), &response); err != nil {
		b.t.Fatal(err)
	}
	if response.ExceptionDetails != nil {
		b.t.Fatalf("%s: %v", expression, response.ExceptionDetails)
	}
	return fmt.Sprint(response.Result.Value)
}

// awaitText waits until the page contains all of the strings.
func (b *tab) awaitText(texts ...string) {
	b.t.Helper()
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		page := b.eval(`document.body ? document.body.innerText : ""`)
		for _, text := range texts {
			if !strings.Contains(page, text) {
				return fmt.Sprintf("%q not found in the page:\n%s", text, page)
			}
		}
		return ""
	})
}

func TestWebUIInBrowser(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	m.Write("asset_flows.py", e2e.AssetsModule)
	m.Write("query.py", queryModule)
	n := m.Add("--repo", "flows", "--repo", "questions", "--repo", "asset_flows", "--repo", "query")
	m.Ready()
	run := n.ExpectCLI("^R", "submit", "flows/hello", `"<b>Joe</b>"`)
	page := openTab(t, "http://"+n.Host()+"/#/runs")
	page.awaitText("hello", `"<b>Joe</b>"`)
	page.eval(`location.hash = "#/runs?q=failed"`)
	page.awaitText("No runs match this filter")
	page.eval(`document.querySelector(".chip").click()`)
	page.awaitText("hello", "Waiting for you")
	page.eval(`location.hash = "#/nodes"`)
	page.awaitText(n.Name, "leader", "alive")
	page.eval(`location.hash = "#/run/` + run + `"`)
	page.awaitText("hello", "Hello, <b>Joe</b>!")
	page.eval(`location.hash = "#/workflows/flows/hello"`)
	page.awaitEval("name required", `document.getElementById("argument-0")?.labels[0].innerText`)
	page.eval(`document.getElementById("argument-0").value = '"Eve"'; document.querySelector("form button").click()`)
	page.awaitText("Hello, Eve!")
	page.checkRerunForm(n)
	page.checkPrompts(n)
	page.checkAssetList(n)
}

const queryModule = `
from coflux import workflow

@workflow()
def query(sql: str, limit: int | None = 100, note: str = "none"):
    return f"{sql!r} {limit} {note!r}"
`

// checkRerunForm reruns a workflow through the form, which preserves unedited arguments.
func (b *tab) checkRerunForm(n *e2e.Node) {
	b.t.Helper()
	run := n.ExpectCLI("^R", "submit", "query/query", "--arg", "sql=select 1\nfrom t", "--arg", "limit=null", "--arg", "note=")
	b.eval(`location.hash = "#/workflows/query/query?like=` + run + `"`)
	b.awaitEval("select 1\nfrom t", `document.querySelector("textarea#argument-0")?.value`)
	b.eval(`document.querySelector("form button.primary").click()`)
	b.awaitText("Completed in", `'select 1\\nfrom t' None ''`)
	if b.eval(`location.hash`) == "#/run/"+run {
		b.t.Error("the page shows the earlier run")
	}
}

// TestGettingStartedInBrowser follows the instructions in the web UI of an empty mesh.
func TestGettingStartedInBrowser(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Your first run, in three steps", "worker --watch first_steps")
	m.Write("first_steps.py", page.eval(`document.querySelector(".welcome pre").textContent`))
	m.StartWorker(n.Host(), "first_steps")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		done := page.eval(`document.querySelector(".welcome .primary")?.click(); document.querySelectorAll(".welcome .done").length`)
		if done != "3" {
			return done + " of 3 steps are done"
		}
		return ""
	})
}

// checkAssetList lists the files of assets in the web UI, and follows a link to one.
func (b *tab) checkAssetList(n *e2e.Node) {
	b.t.Helper()
	run := n.ExpectCLI("^R", "submit", "asset_flows/pass_assets", "3", `"<i>n</i>"`)
	b.eval(`location.hash = "#/run/` + run + `"`)
	b.awaitText(`"again" (5 files, `, `"<i>n</i>" (3 files, `)
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		if b.eval(`document.querySelectorAll(".outcome-area [data-asset] button").forEach((x) => x.click()); document.querySelectorAll(".outcome-area [data-asset]").length`) != "2" {
			return "the assets are not shown"
		}
		return ""
	})
	b.awaitText("d1/f1.txt", "all/d2/f2.txt", "11 bytes")
	b.eval(`fetch(document.querySelector("[data-asset] li a").href)
		.then((r) => r.text()).then((text) => { window.fetched = text; })`)
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		if text := b.eval(`window.fetched ?? ""`); !strings.Contains(text, "<i>n</i> 0") {
			return "the link points to " + text
		}
		return ""
	})
}

// checkPrompts answers one run's prompt in the web UI, and dismisses another's.
func (b *tab) checkPrompts(n *e2e.Node) {
	b.t.Helper()
	submitOrder := func() string {
		return e2e.Document[struct{ RunID string }](n, "submit", "questions/order", `"<i>Joe</i>"`, "--no-wait").RunID
	}
	first := submitOrder()
	b.eval(`location.hash = "#/run/` + first + `"`)
	b.awaitText("Waiting for an answer", "An order of <i>Joe</i>")
	b.eval(`location.hash = "#/questions"`)
	b.awaitText("An order of <i>Joe</i>", `order("<i>Joe</i>")`)
	form := `document.querySelector("form[data-input='` + first + `/i1']")`
	b.eval(form + `.querySelector("input").value = "x"; ` + form + `.querySelector("button").click()`)
	b.awaitText("is not a number")
	b.eval(form + `.querySelector("input").value = "12345678901234567890"; ` + form + `.querySelector("button").click()`)
	b.awaitText("No runs are waiting for an answer")
	if got := e2e.Compact(n.Mesh.Value(n, first)); got != `{"type":"dict","items":["a",12345678901234567890]}` {
		b.t.Errorf("unexpected answer: %s", got)
	}
	second := submitOrder()
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		dismiss := `document.querySelector("form[data-input='` + second + `/i1'] .dismiss")`
		if b.eval(dismiss+`?.click(), `+dismiss+` !== null`) != "true" {
			return "the question is not shown"
		}
		return ""
	})
	b.awaitText("No runs are waiting for an answer")
	n.ExpectCLI(`Status: dismissed`, "inputs", "inspect", second+"/i1")
}
