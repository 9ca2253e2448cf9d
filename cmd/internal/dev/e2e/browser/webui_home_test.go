//go:build e2e

package browser

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const homeModule = `
import os, time

from coflux import Prompt, task, workflow


@workflow()
def sync(path: str):
    if not os.path.exists(path):
        raise ConnectionError("the <b>warehouse</b> is down")


@workflow()
def refund():
    return Prompt("Refund order 7?", bool)()


@workflow()
def compute():
    time.sleep(3600)


@workflow(requires={"gpu": "a100"})
def train():
    pass
`

// TestHomePage follows the overall status through a failure and its recovery, a question, a
// schedule that no node can run, and the loss of a node.
func TestHomePage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("shop.py", homeModule)
	for range 3 {
		m.Add("--repo", "shop")
	}
	m.Ready()
	n := m.Nodes[0]
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Your first run, in three steps")
	awaitSection := func(title, pattern string) {
		t.Helper()
		page.awaitEval("true", `new RegExp(`+strconv.Quote(pattern)+`, "s").test(document.querySelector("section[aria-label='`+title+`']")?.innerText ?? "none")`)
	}
	awaitLink := func(title, hash string) {
		t.Helper()
		page.awaitEval(hash, `document.querySelector("section[aria-label='`+title+`'] tbody a")?.hash.split("?")[0]`)
	}

	path := filepath.Join(t.TempDir(), "warehouse")
	n.CLI("submit", "shop/sync", path)
	e2e.SubmitNoWait(n, "shop/sync", path)
	page.reload() // leaves the welcome steps
	page.awaitText("1 failing")
	awaitSection("Failing", "sync 2 runs failed.*the <b>warehouse</b> is down")
	awaitLink("Failing", "#/failures")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	n.ExpectCLI("", "submit", "shop/sync", path)
	page.awaitText("1 run completed and 2 remain failed")
	awaitSection("Failing", "^none$")

	// The disk of the test machine may be nearly full, so the health checks are replaced here.
	page.overrideFields("/api/health", `{ checks: [] }`)
	page.awaitText("Everything is running normally")
	page.eval(`{ const realFetch = fetch; window.fetch = (url, options) => realFetch(url.replace("/webhooks", "/missing"), options); }`)
	page.awaitText("Some checks could not be run", "Could not load the webhooks")
	page.reload()

	promptRun := e2e.SubmitNoWait(n, "shop/refund")
	e2e.SubmitNoWait(n, "shop/compute")
	n.ExpectCLI("", "schedules", "create", "retrain", "shop/train", "--every", "24h")
	n.ExpectCLI("", "schedules", "run", "retrain")
	page.awaitText("1 late or stuck, 1 question waiting")
	awaitSection("Waiting for you", "refund.*Refund order 7")
	awaitLink("Waiting for you", "#/run/"+promptRun)
	awaitSection("Late or stuck", "retrain.*gpu")
	awaitSection("Running now", "compute\\s+("+m.Nodes[0].Name+"|"+m.Nodes[1].Name+"|"+m.Nodes[2].Name+")")
	awaitSection("Up next", "retrain")
	page.eval(`location.hash = "#/nodes"`)
	page.awaitText("compute for")
	page.eval(`location.hash = "#/home"`)

	m.Nodes[2].HardKill()
	awaitSection("Health problems", m.Nodes[2].Name+" is offline")
	m.Nodes[1].HardKill()
	awaitSection("Health problems", "cannot reach a majority")
	n.HardKill()
	page.awaitText("The current status is unknown")
}

const importModule = `
from coflux import File, new_files, workflow


@workflow(on=new_files(%q, rest="1s", every="1s"))
def load(file: File):
    if "bad" in open(file).read():
        raise ValueError("bad row")
`

// TestHomePageTracksFiles checks that a file stays failed until that same file succeeds.
func TestHomePageTracksFiles(t *testing.T) {
	t.Parallel()
	chromium(t)
	m, dir := e2e.NewMesh(t), t.TempDir()
	m.Write("bank.py", fmt.Sprintf(importModule, filepath.Join(dir, "*.csv")))
	m.Add("--repo", "bank")
	m.Ready()
	n := m.Nodes[0]
	drop := func(name, content string) {
		t.Helper()
		temp := filepath.Join(dir, "temp")
		if err := errors.Join(os.WriteFile(temp, []byte(content), 0o600), os.Rename(temp, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	page := openTab(t, "http://"+n.Host()+"/#/triggers")
	page.awaitText("polled")
	drop("a.csv", "bad")
	drop("b.csv", "bad")
	page.awaitText("2 runs failed")
	drop("c.csv", "good")
	page.eval(`location.hash = "#/home"`)
	page.awaitText("1 run completed", "1 failing", "2 runs failed")
	page.eval(`document.querySelector("section[aria-label=Failing] tbody a").click()`)
	page.awaitText("a.csv", "b.csv")
	page.answerDialogs(false)
	page.eval(`document.querySelector("input[aria-label^='Select all']").click()`)
	page.awaitText("2 runs selected")
	page.eval(`document.querySelectorAll(".selected button")[1].click()`)
	page.awaitEval("true", `/If a file has been corrected.*twice/.test(questions)`)

	page.eval(`location.hash = "#/home"`)
	drop("b.csv", "corrected")
	page.awaitText("2 runs completed", "1 failing", "load a.csv")
	page.eval(`document.querySelector("section[aria-label=Failing] tbody a").click()`)
	page.awaitText("Retry")
	page.answerDialogs(false)
	page.eval(`document.querySelector(".actions .primary").click()`)
	page.awaitEval("true", `/If a.csv has been corrected.*twice/.test(questions)`)

	// Providing the result clears a failure that no retry can fix.
	page.eval(`location.hash = "#/home"`)
	failed := e2e.Document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--status", "failed", "label:file=a.csv").Runs[0].RunID
	n.ExpectCLI("", "runs", "repair", failed+":1", "--value", "null")
	n.ExpectCLI("", "triggers", "pause", "bank/load")
	page.awaitText("1 paused", "3 runs completed")
	page.awaitEval("null", `String(document.querySelector("section[aria-label=Failing]"))`)
}

// TestSettingsRespectRoles checks that only administrators are shown the tokens.
func TestSettingsRespectRoles(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := e2e.StartMesh(t, 1).Nodes[0]
	n.ExpectCLI("", "tokens", "create", "--name", "nightly-job")
	reader := e2e.Document[struct{ Token string }](n, "tokens", "create", "--role", "read", "--name", "Ann").Token
	n.ExpectCLI("", "submit", "flows/hello", "Joe")
	page := openTab(t, "http://"+n.Host()+"/#/tokens")
	page.awaitText("nightly-job", "Ann")
	page.call("Network.enable", nil)
	page.call("Network.setExtraHTTPHeaders", map[string]any{"headers": map[string]string{"Authorization": "Bearer " + reader}})
	page.reload()
	page.awaitText("Only administrators can see the tokens", "(Ann) has the read role")
	page.awaitEval("0", `document.querySelectorAll("table, .problem").length`)
	page.eval(`location.hash = "#/home"`)
	page.awaitText("1 run completed", "no node has a record of a backup")
	page.awaitEval("0", `document.querySelectorAll(".problem").length`)
}

// TestFullNode fills a node with waiting workflows. The home page reports that after a minute.
func TestFullNode(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("shop.py", homeModule)
	n := m.Add("--repo", "shop", "--concurrency", "1", "--resource", "memory=64M")
	m.Ready()
	for range query.RootsPerSlot + 1 {
		e2e.SubmitNoWait(n, "shop/refund")
	}
	n.AwaitOutput(`(?s)alive, full .* is full: 16 waiting workflows`, "nodes")
	n.AwaitMention("queued: its nodes are full of waiting workflows", "queue")
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("1 late or stuck", "16 workflows already hold processes on "+n.Name, "release-waiting")
}
