//go:build e2e

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// mailCode is formatted with whether the code is broken, and the file that records its effects.
const mailCode = `
@workflow(reuse_process=True)
def mail(user: int):
    if %s and user %% 4:
        raise (KeyError, ValueError, OSError)[user %% 4 - 1]("<b>no mailbox</b>")
    with open(%q, "a") as sent:
        print(user, file=sent)
`

// submitMails submits a run of shop/mail for each number in a range.
func (b *tab) submitMails(from, to int) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`import("/api.js").then(async ({ get, post }) => {
	  const [workspaceId] = Object.keys(await get("/topics/workspaces"));
	  for (let user = %d; user < %d; user++) {
	    await post("/api/submit_workflow", { workspaceId, module: "shop", target: "mail", arguments: [["json", String(user)]] });
	  }
	})`, from, to))
}

// clickText clicks the first enabled element that matches a selector and has the given text.
func (b *tab) clickText(selector, text string) {
	b.t.Helper()
	b.awaitEval(text, `((e) => (e?.click(), e?.textContent.trim()))([...document.querySelectorAll(`+strconv.Quote(selector)+`)]
	  .find((e) => !e.disabled && e.ariaDisabled !== "true" && e.textContent.trim() === `+strconv.Quote(text)+`))`)
}

// TestBadDeployInWebUI goes from the home page to a rollback and a retry, which an outage and a
// reload interrupt. Every job that was not dismissed or cancelled must have one effect.
func TestBadDeployInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m, sent := e2e.NewMesh(t), filepath.Join(t.TempDir(), "sent")
	n := m.Add()
	m.Ready()
	for _, broken := range []string{"False", "True"} {
		shopProject(m, fmt.Sprintf(mailCode, broken, sent))
		m.Write("pyproject.toml", m.Read("pyproject.toml")+"queued-runs = 'keep'\n") // to move them by hand
		n.ExpectCLI("", "deploy", m.Code)
	}
	page := openTab(t, "http://"+n.Host()+"/#/workflows/shop/mail")
	page.awaitText("Nothing is queued")
	page.submitMails(0, 160)
	page.awaitText("120 open failures", "All 160 runs", "40 completed")
	n.ExpectCLI("", "workspaces", "pause")
	page.submitMails(160, 170)

	page.eval(`location.hash = "#/home"`)
	page.awaitText("3 failing (120 runs)", "10 queued", "The latest is version 2 of shop")
	page.awaitEval("3", `document.querySelectorAll(".flow-chart canvas").length`)
	page.clickText("a", "Review failures")
	page.awaitText("120 failed runs in 3 groups", "3 groups began in version 2", "<b>no mailbox</b>")
	page.checkLayouts("failures")
	page.clickText("button", "Roll back to version 1")
	page.awaitText("Roll shop back to version 1?")
	page.eval(accessibilityScript(t))
	page.awaitEval("", `axe.run(".confirmation").then(({ violations }) => violations.map((v) => v.help).join())`)
	page.clickText("dialog button", "Roll back")
	page.awaitText("10 queued runs will start with this change")

	page.eval(`location.hash = "#/environment"`)
	page.typeAndPress("Set the variable", "Name", "REGION", "Value", "eu")
	page.awaitText("10 queued runs will keep older code or variables")
	page.clickText("button", "Move to current code")
	page.clickText("dialog button", "Move 10 runs")
	page.awaitText("Moved 10 runs")
	page.checkLayouts("move")

	dismissed := e2e.Document[struct {
		Runs []struct{ RunID, Arguments string }
	}](n, "runs", "list", "--status", "failed").Runs[0]
	page.eval(`location.hash = "#/run/` + dismissed.RunID + `"`)
	page.clickText("button", "Dismiss")
	page.awaitText("Dismissed")
	page.checkLayouts("dismissed")

	page.submitMails(77700, 77703)
	page.eval(`location.hash = "#/runs?q=queued 7770 since:1h"`)
	page.awaitText("3 runs match", "per minute")
	page.clickText("button", "Cancel all")
	page.clickText("dialog button", "Cancel 3 runs")
	page.awaitText("Cancelled 3 runs")

	n.ExpectCLI("", "workspaces", "resume")
	page.eval(`location.hash = "#/runs?q=failure:open"`)
	page.awaitText("Showing the newest 100 of 119 runs")
	page.clickText("button", "Retry all")
	page.awaitText("Retry 119 runs?")
	// The node gets every request, but no response arrives.
	page.eval(`{ const realFetch = fetch; window.fetch = (url, options) => realFetch(url, options).then((r) => url.includes("change_runs") ? Promise.reject() : r); }`)
	page.clickText("dialog button", "Retry 119 runs")
	page.awaitText("Trying again")
	page.eval(`location.hash = "#/failures"; location.reload()`)
	page.awaitText("Retried", "There are no open failures")
	page.eval(`location.hash = "#/runs?q=completed"`)
	page.awaitText("169 runs match")
	content, err := os.ReadFile(sent)
	users := slices.Sorted(strings.FieldsSeq(string(content)))
	if err != nil || len(users) != 169 || slices.Contains(users, dismissed.Arguments) || len(slices.Compact(users)) != 169 {
		t.Errorf("effects: %q, %v", content, err)
	}
}

// The browsed node dies during a retry. The runs that have failed again must not be retried twice.
func TestRetryResumesOnAnotherNode(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	for range 3 {
		m.Add()
	}
	m.Ready()
	browsed, other := m.Nodes[0], m.Nodes[1]
	shopProject(m, fmt.Sprintf(mailCode, "True", filepath.Join(t.TempDir(), "sent")))
	other.ExpectCLI("", "deploy", m.Code)
	page := openTab(t, "http://"+browsed.Host()+"/#/workflows/shop/mail")
	page.awaitText("Nothing is queued")
	page.submitMails(0, 4)
	page.eval(`location.hash = "#/runs?q=failure:open"`)
	page.awaitText("3 runs match")
	page.clickText("button", "Retry all")
	page.awaitText("Retry 3 runs?")
	failed := e2e.Document[struct{ Runs []struct{ RunID string } }](other, "runs", "list", "--status", "failed").Runs
	other.ExpectFailure("", "runs", "rerun", failed[0].RunID) // as a first batch would have done
	browsed.HardKill()
	page.clickText("dialog button", "Retry 3 runs")
	page.awaitText("Trying again")
	other.AwaitOutput("Set", "env", "set", "ELECTED", "yes")
	page.clickText("a", other.Name)
	page.awaitText("Retrying runs was interrupted on another node")
	page.clickText("button", "Resume")
	page.clickText("dialog button", "Retry 2 runs")
	page.awaitText("Retried 2 runs")
}

const checkoutModule = `
from dataclasses import dataclass
from decimal import Decimal

from coflux import workflow

@dataclass
class Order:
    number: int
    total: Decimal
    note: str = "none"

@workflow
def checkout(order: Order):
    return f"order {order.number} for {order.total}, {order.note}"
`

// TestObjectFormOnWorker fills in the fields of a dataclass, in the web UI and in the desk. A worker
// serves the workflow, and must appear wherever a node does.
func TestObjectFormOnWorker(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("shop.py", checkoutModule)
	n := m.Add()
	m.Ready()
	m.StartWorker(n.Host(), "shop")
	page := openTab(t, "http://"+n.Host()+"/#/nodes")
	page.awaitText("worker · alive", "1 worker", "shop 1 target")
	page.checkLayouts("workers")
	page.eval(`location.hash = "#/workflows/shop/checkout"`)
	page.typeAndPress("Run", "total", "1.10")
	page.awaitText("Fill this in.")
	page.typeAndPress("Run", "number", "7")
	page.awaitText("order 7 for 1.10, none")
	page.clickText("a", "Run again…")
	page.typeAndPress("Run", "note", "gift")
	page.awaitText("order 7 for 1.10, gift")
	page.eval(`location.hash = "#/runs"`)
	page.awaitEval("3", `document.querySelector("select[aria-label=Node]")?.length`)

	page.eval(`location.href = "/do/checkout"`)
	page.typeAndPress("Start", "Number", "8", "Total", "2,50")
	page.awaitText("order 8 for 2.50, none")
}

func TestQueuesInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	shopProject(m, fmt.Sprintf(mailCode, "True", filepath.Join(t.TempDir(), "sent")))
	n.ExpectCLI("", "deploy", m.Code)
	for user, queue := range []string{"bulk mail", "bulk mail", "bulk mail", "urgent"} {
		n.CLI("submit", "--label", "queue="+queue, "shop/mail", strconv.Itoa(user))
	}
	page := openTab(t, "http://"+n.Host()+"/#/home")
	page.awaitText("Queue bulk mail", "2 open failures", "1 open failure", "3 failed")
	page.checkLayouts("queues")
	page.clickText("button", "Queue urgent")
	page.awaitText("in the queue urgent", "1 failed")
	page.clickText("a", "2 open failures")
	page.awaitText("2 failed runs in 2 groups")
	page.clickText("button", "Dismiss all")
	page.clickText("dialog button", "Dismiss 2 runs")
	page.awaitText("There are no open failures")
	n.ExpectCLI("OSError", "failures")
}
