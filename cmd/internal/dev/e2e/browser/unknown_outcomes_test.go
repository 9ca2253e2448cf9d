//go:build e2e

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// unknownOutcomeCode is formatted with the directory of the ledgers. The first charge of an order gets
// no answer, and has its effect only if the order is named "paid...".
const unknownOutcomeCode = `
import os

def note(order, effect):
    with open(os.path.join(%q, order), "a") as ledger:
        print(effect, file=ledger)

@task(once="charge:{order}")
def charge(order, cents):
    is_first = coflux.current().generation == 1
    if order.startswith("paid") or not is_first:
        note(order, "charge")
    if is_first:
        raise coflux.EffectUnknown("the bank did not answer")
    return "ch_2"

@task
def ship(order, receipt):
    note(order, "ship " + receipt)

@workflow(strict=True)
def checkout(order):
    ship(order, charge(order, 500))
`

// TestUnknownOutcomeCard gives both answers on each page that has the card. Every order must be charged
// once and shipped once.
func TestUnknownOutcomeCard(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	ledgers := t.TempDir()
	n := m.Add()
	m.Ready()
	shopProject(m, fmt.Sprintf(unknownOutcomeCode, ledgers))
	n.ExpectCLI("", "deploy", m.Code)
	page := openTab(t, "http://"+n.Host()+"/#/home")
	page.awaitText("Home")
	page.answerDialogs(true)
	for _, view := range []string{"run", "home", "failures"} {
		for answer, want := range map[string]string{"paid": "charge ship ch_1", "unpaid": "charge ship ch_2"} {
			order := answer + "-" + view
			run := e2e.SubmitNoWait(n, "shop/checkout", order)
			n.AwaitFailure(run, "EffectUnknown")
			if view == "run" {
				page.eval(`location.hash = "#/run/` + run + `"`)
				page.awaitText("Did this happen?")
				page.clickText("button", "Retry from failure") // which stops again
				page.awaitText(", rerun ", "Failed after")
			} else {
				page.eval(`location.hash = "#/` + view + `"`)
			}
			page.awaitText(`charge(order="`+order+`", cents=500)`, "charge:"+order)
			page.awaitEval("false", `/coflux\._|VALUE|In the workflow itself/.test(document.body.innerText)`)
			page.checkLayouts("unknown-" + view)
			if answer == "paid" {
				page.clickText("button", "It happened")
				page.awaitText("What was its result?")
				page.eval(`document.getElementById("outcome-result").value = "ch_1"`)
				page.clickText("button", "Record the result")
			} else {
				page.clickText("button", "It did not happen")
			}
			page.awaitEval("0", `document.querySelectorAll(".unknown-effects").length`)
			n.ExpectResult(run, "null")
			ledger, _ := os.ReadFile(filepath.Join(ledgers, order))
			if got := strings.Join(strings.Fields(string(ledger)), " "); got != want {
				t.Errorf("the effects of %s are %q, want %q", order, got, want)
			}
			page.eval(`location.hash = "#/run/` + run + `"`)
			page.awaitText("Completed in")
			page.awaitEval("0", `document.querySelectorAll(".run-warning, .outcome.failed").length`)
		}
	}
	page.eval(`location.hash = "#/home"`)
	page.awaitText("Everything is running normally")

	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/checkout", "selected"), "EffectUnknown")
	page.eval(`location.hash = "#/runs?q=failed"`)
	page.awaitText("checkout", "EffectUnknown")
	page.selectLastRun()
	page.clickText("button", "Run 1 again")
	page.awaitText("It has an unknown outcome")
}

func (b *tab) selectLastRun() {
	b.t.Helper()
	b.awaitEval("true", `((box) => (box?.checked || box?.click(), box?.checked))(
	  [...document.querySelectorAll("main .row input[type=checkbox]")].at(-1))`)
}
