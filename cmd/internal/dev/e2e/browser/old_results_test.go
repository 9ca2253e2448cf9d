//go:build e2e

package browser

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// taxCode is formatted with the rate, a statement of post, and the path of the ledger.
const taxCode = `
from coflux import task

@task
def tax(n):
    return n * %d

@task
def post(n, amount):
    %s
    with open(%q, "a") as ledger:
        print(n, amount, file=ledger)

@workflow(durable=True)
def book(n: int):
    return post(n, tax(n))

@workflow
def legacy():
    raise ValueError
`

// TestRetryWithResultsOfEarlierCode follows the main buttons after a version with a wrong result and a crash.
func TestRetryWithResultsOfEarlierCode(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	ledger := filepath.Join(m.Dir, "ledger")
	deploy := func(rate int, statement string) {
		shopProject(m, fmt.Sprintf(taxCode, rate, statement, ledger))
		n.ExpectCLI("", "deploy", m.Code)
	}
	fail := func(arguments ...string) (runs []string) {
		for _, argument := range arguments {
			run := e2e.SubmitNoWait(n, "shop/book", argument)
			n.AwaitFailure(run, "KeyError")
			runs = append(runs, run)
		}
		return runs
	}
	deploy(2, "pass")
	legacy := e2e.SubmitNoWait(n, "shop/legacy")
	n.AwaitFailure(legacy, "ValueError")
	n.ExpectCLI("", "failures", "dismiss", legacy, "--yes")
	deploy(100, "raise KeyError")
	runs := fail("1", "2", "3")
	n.ExpectOutput(0, "coflux rollback shop --to 1", "failures")
	n.ExpectCLI("", "rollback", "shop")

	page := openTab(t, "http://"+n.Host()+"/#/failures")
	page.awaitText("3 failed runs in 1 group")
	page.answerDialogs(true)
	page.clickText("button", "Retry all")
	page.awaitText("Retried 3 runs", "Rolled-back results in book")
	page.awaitQuestion("until you recompute or keep them: tax (version 2 of shop)")
	for _, run := range runs {
		n.AwaitFailure(run, "NondeterminismError")
	}
	page.clickText("button", "Retry all")
	page.awaitText("No run was retried", "Skipped 3 runs", "it would stop again")
	page.awaitEval("false", `/began in|Roll back/.test(document.body.innerText)`)
	page.checkLayouts("stopped-group")
	n.ExpectOutput(0, "Recompute those with", "failures")

	page.eval(`location.hash = "#/run/` + runs[0] + `"`)
	page.clickText(".actions .primary", "Recompute the results…")
	page.awaitText("Completed in")
	page.eval(`location.hash = "#/failures"`)
	page.clickText("a b", "Rolled-back results in book")
	page.awaitText("These runs have stopped", "2 failed runs", "Keep results")
	page.clickText("main .primary", "Recompute")
	page.awaitText("Retried 2 runs")
	m.AwaitValue(n, runs[1])
	m.AwaitValue(n, runs[2])

	// Without a rollback, a retry keeps the result and says so.
	deploy(1000, "raise KeyError")
	runs = fail("4", "5", "6", "7")
	deploy(2, "amount = int(amount)")
	const pattern = `would compute others: tax \(version 4 of shop\)`
	n.ExpectFailure(pattern, "failures", "retry", "--all")
	n.ExpectFailure(pattern, "runs", "rerun", "--workflow", "shop/book")
	n.ExpectOutput(0, pattern, "runs", "rerun", runs[0])
	n.ExpectCLI("", "runs", "rerun", runs[1]+":tax")
	n.ExpectCLI("", "runs", "rerun", runs[1])
	page.eval(`location.hash = "#/run/` + runs[2] + `"`)
	page.clickText(".actions button", "Retry from failure")
	page.awaitText("Completed in")
	page.awaitQuestion("would compute others: tax (version 4 of shop)")

	n.ExpectCLI("", "rollback", "shop", "--to", "3")
	deploy(2, "amount = int(amount)")
	n.ExpectFailure("rolled back", "runs", "rerun", runs[3])
	page.eval(`location.hash = "#/failures"`)
	page.clickText("button", "Keep results")
	page.awaitText("Retried 1 run")
	m.AwaitValue(n, runs[3])

	got := slices.Sorted(slices.Values(strings.Split(e2e.EffectsIn(ledger), ", ")))
	if want := []string{"1 2", "2 4", "3 6", "4 4000", "5 10", "6 6000", "7 7000"}; !slices.Equal(got, want) {
		t.Errorf("the ledger has %q, want %q", got, want)
	}
}
