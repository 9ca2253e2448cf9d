//go:build e2e

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const billingCode = `
@workflow
def bill(customer):
    return customer

@task
def parse(i):
    if i == 0:
        raise ValueError("bad row")

@workflow
def rows():
    parse.map(range(50_000), chunksize=1)
`

func TestRunAgainAsksAndHidesNoSelection(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	shopProject(m, billingCode)
	n.ExpectCLI("", "deploy", m.Code)
	first := e2e.SubmitNoWait(n, "shop/bill", "acme")
	second := e2e.SubmitNoWait(n, "shop/bill", "zenith")
	n.ExpectResult(first, `"acme"`)
	n.ExpectResult(second, `"zenith"`)
	page := openTab(t, "http://"+n.Host()+"/#/runs?q=acme")
	page.selectLastRun()
	page.awaitText("1 run selected")
	page.eval(`location.hash = "#/runs?q=zenith"`)
	page.awaitEval("true", `/zenith/.test(document.querySelector(".rows").innerText) &&
	  !document.querySelector(".selected")`)
	page.selectLastRun()
	page.answerDialogs(false)
	page.clickText("button", "Run 1 again")
	page.awaitQuestion("1 run has already completed")

	page.eval(`location.hash = "#/run/` + first + `"`)
	page.clickText("button", "Run this step again")
	page.awaitQuestion("1 step that succeeded may run again")
	for _, run := range []string{first, second} {
		if attempt, _ := m.Document(n, run).Steps[run+":1"].Latest(); attempt != 1 {
			t.Errorf("run %s was repeated", run)
		}
	}

	rows := e2e.SubmitNoWait(n, "shop/rows")
	n.AwaitFailure(rows, "bad row")
	page.eval(`location.hash = "#/run/` + rows + `"`)
	page.awaitText("Failed after")
	page.clickText("button", "All steps")
	page.awaitText("of its 50,000 items never started")
	page.clickText("button", "1 failed call")
	page.awaitText("(0) · ValueError: bad row")
}

const releasedCode = `
import os, time

@task
def slow(gate):
    while not os.path.exists(gate):
        time.sleep(0.05)

@workflow(durable=True)
def report(gate):
    slow(gate)
`

func TestReleasedWorkflowIsRunning(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	gate := filepath.Join(t.TempDir(), "gate")
	n := m.Add()
	m.Ready()
	shopProject(m, releasedCode)
	n.ExpectCLI("", "deploy", m.Code)
	run := e2e.SubmitNoWait(n, "shop/report", gate)
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if attempt, _ := m.Document(n, run).Steps[run+":1"].Latest(); attempt == 1 {
			return "the workflow has not released its process"
		}
		return ""
	})
	page.reload()
	page.awaitText("Running for", "1 running", "shop version 1")
	page.awaitEval("true", `document.title.includes("running") && !!document.querySelector("h1 .state.running")`)
	n.ExpectCLI(run, "runs", "list", "--status", "running")
	if o := n.CLI("runs", "inspect", run, "--no-wait"); queued.MatchString(o.Stdout) {
		t.Errorf("%s", o)
	}
	m.Must(os.WriteFile(gate, nil, 0o600))
	page.awaitText("Completed in")
}

var queued = regexp.MustCompile(`(?i)queued|suspended`)

// versionedCode is formatted with the statement of job, and any further code.
const versionedCode = `
@workflow
def job(name):
    if name == "partner":
        raise TimeoutError
    %s
%s
`

func TestNoAdviceThatCannotWork(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	deploy := func(statement, more string) {
		shopProject(m, fmt.Sprintf(versionedCode, statement, more))
		n.ExpectCLI("", "deploy", m.Code)
	}
	deploy("return 1", "")
	deploy("raise KeyError", "")
	broken := e2e.SubmitNoWait(n, "shop/job", "a")
	n.AwaitFailure(broken, "KeyError")
	n.ExpectOutput(0, "coflux rollback shop --to 1", "failures")
	deploy("return 3", "@workflow\ndef feed():\n    raise OSError")
	n.ExpectCLI("", "runs", "rerun", broken)
	partner := e2e.SubmitNoWait(n, "shop/job", "partner")
	feed := e2e.SubmitNoWait(n, "shop/feed")
	n.AwaitFailure(partner, "TimeoutError")
	n.AwaitFailure(feed, "OSError")
	page := openTab(t, "http://"+n.Host()+"/#/failures")
	page.awaitText("2 failed runs in 2 groups", "began in version 3")
	page.awaitEval("false", `/Roll back/.test(document.body.innerText)`)
	if o := n.CLI("failures"); strings.Contains(o.Stderr, "rollback") {
		t.Errorf("%s", o)
	}

	n.ExpectCLI("", "failures", "dismiss", partner, "--yes")
	n.ExpectCLI("", "rollback", "shop", "--to", "1")
	n.ExpectOutput(1, "shop/feed is no longer deployed", "failures", "retry", "--all", "--yes")
	page.awaitText("1 failed run in 1 group")
	page.answerDialogs(true)
	page.clickText("button", "Retry")
	page.awaitText("No run was retried", "shop/feed is no longer deployed", "1 failed run in 1 group")
	page.clickText("button", "Dismiss all")
	page.awaitText("Dismissed 1 run")
	page.awaitEval("1", `document.querySelectorAll(".bulk-changes > div").length`)

	deploy("return 5", "@workflow(requires={'gpu': True})\ndef train():\n    pass")
	e2e.SubmitNoWait(n, "shop/train")
	page.eval(`location.hash = "#/home"`)
	page.awaitText("1 late or stuck")
}
