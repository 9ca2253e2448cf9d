//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

const unknownOutcomeCode = `
@task(once="charge:{order}")
def charge(order):
    raise coflux.EffectUnknown("the bank did not answer")

@task(restart=False)
def wire(order):
    raise coflux.EffectUnknown("the bank did not answer")

@workflow(strict=True)
def checkout(order):
    charge(order)

@workflow(strict=True)
def payout(order):
    try:
        wire(order)
    except Exception:
        return "payment failed"
`

func TestUnknownOutcomesOnHomePage(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	shopProject(m, unknownOutcomeCode)
	n.ExpectCLI("", "deploy", m.Code)
	handled := e2e.SubmitNoWait(n, "shop/payout", "A-16")
	n.ExpectResult(handled, `"payment failed"`)
	page := openTab(t, "http://"+n.Host()+"/#/home")
	page.call("Runtime.enable", nil)
	page.awaitText("1 unknown outcome", "coflux failures dismiss "+handled+":2")

	failed := e2e.SubmitNoWait(n, "shop/checkout", "A-17")
	n.AwaitFailure(failed, "EffectUnknown")
	page.awaitText("1 failing,", "1 other unknown outcome", "coflux once forget --undone --generation 1 'charge:A-17'")
	page.checkLayouts("unknown-home")
	page.clickText("a", "Review failures")
	page.awaitText("2 unknown outcomes", "1 failed run in 1 group", "coflux runs rerun "+handled+":2")
	page.checkLayouts("unknown-failures")

	page.eval(`location.hash = "#/runs?q=failed"`)
	page.awaitText("checkout", "EffectUnknown")
	page.awaitEval("true", `((box) => (box?.checked || box?.click(), box?.checked))([...document.querySelectorAll("main input[type=checkbox]")].at(-1))`)
	page.clickText("button", "Run 1 again")
	page.awaitText("It has an unknown outcome")

	n.ExpectCLI("1 unknown outcome dismissed", "failures", "dismiss", handled+":2")
	n.ExpectCLI("", "once", "record", "charge:A-17")
	n.ExpectCLI("1 run retried", "failures", "retry", "--all", "--yes")
	page.eval(`location.hash = "#/home"`)
	page.awaitText("Everything is running normally")
}
