//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const manyQuestionsModule = `
from coflux import Prompt, task, workflow


@task()
def approve(i):
    return Prompt(f"Ship order {i}?", bool)()


@workflow()
def approvals():
    return [call.result() for call in [approve.submit(i) for i in range(5)]]
`

func TestTruncatedListGivesItsTotalAndTheRest(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("orders.py", manyQuestionsModule)
	n := m.Add("--repo", "orders")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/run/"+e2e.SubmitNoWait(n, "orders/approvals"))
	page.awaitText("Showing 3 of 5 questions")
	page.eval(`[...document.querySelectorAll("button")].find((b) => b.textContent === "Show more").click()`)
	page.awaitEval("5", `document.querySelectorAll(".outcome.waiting").length`)
	page.awaitEval("5", `document.querySelector(".sidebar nav b")?.textContent`)
}
