//go:build e2e

package browser

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const batchedModule = `
from coflux import task, workflow


@task()
def inverse(number):
    return 1 / (number % 5)


@workflow()
def inverses():
    return inverse.map(range(10), chunksize=2)
`

// TestFailedItemsInBatches checks that failed items are counted in the list of steps, and that each
// gets its own step.
func TestFailedItemsInBatches(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("batched.py", batchedModule)
	n := m.Add("--repo", "batched")
	m.Ready()
	run := e2e.SubmitNoWait(n, "batched/inverses")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("The same error in 2 of 10 inverse calls, first in inverse(0)", "× 10 in 7 steps · 2 failed", "2 failed calls")
	n.ExpectCLI("8 done, 2 failed", "runs", "inspect", run, "--no-wait")
	page.answerDialogs(false)
	page.eval(`document.querySelector(".actions .primary").click()`)
	page.awaitEval("true", `/5 steps that succeeded may run again/.test(questions)`)
	n.ExpectCLI("", "submit", "batched/inverses", "--delay", "3600", "--no-wait")
	page.eval(`location.hash = "#/schedules"`)
	page.awaitText("inverses (once)")
}

const mixedMapModule = `
import os

from coflux import task, workflow


@task()
def parse(i):
    if i % 2:
        raise ValueError(i)


@task(retries=1)
def flaky(i):
    marker = os.path.join(os.path.dirname(__file__), f"{i}.failed")
    if i % 50 == 3 and not os.path.exists(marker):
        open(marker, "w").close()
        raise OSError(i)


@workflow()
def map_with_failures():
    flaky.map(range(200), chunksize=50)
    parse.map(range(4), chunksize=1, return_exceptions=True)
    parse.map(range(296), chunksize=50, return_exceptions=True)
    raise RuntimeError("bad rows")
`

// TestCallCountsOfBatchedMaps checks that each call counts once, whether it has a step of its own,
// is part of a batch, or both.
func TestCallCountsOfBatchedMaps(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("batched.py", mixedMapModule)
	n := m.Add("--repo", "batched")
	m.Ready()
	run := e2e.SubmitNoWait(n, "batched/map_with_failures")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.awaitText("150 failed calls", "150 parse calls failed", "× 200 in 8 steps · 4 retried")
	// The count and a long duration both fit into a node.
	page.eval(`location.hash += "?tab=graph"`)
	page.awaitEval("2", `[...document.querySelectorAll(".folded .box")].filter((box) => {
		box.querySelector("small").firstChild.data = "59 min 59 s";
		const label = box.querySelector(".label");
		return label.scrollWidth <= label.clientWidth;
	}).length`)
	n.ExpectCLI(`(?s)flaky × 200 .* 4 retried.*parse × 300 .* 150 done, 150 failed.* and 145 more`, "runs", "inspect", run, "--no-wait")
}

const durableBatchedModule = `
from coflux import task, workflow


@task()
def inverse(number):
    return 12 // number


@workflow(durable=True)
def inverses():
    return sum(inverse.map([1, 0, 2, 3, 4, 6], chunksize=2))
`

// TestItemRepairInWebUI retries a failed item, and then provides a result for it.
func TestItemRepairInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("batched.py", durableBatchedModule)
	n := m.Add("--repo", "batched")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/run/"+e2e.SubmitNoWait(n, "batched/inverses"))
	click := func(label string) {
		t.Helper()
		button := fmt.Sprintf(`[...document.querySelectorAll("button")].find((b) => b.textContent === %q && !b.disabled)`, label)
		page.awaitEval("true", "!!"+button)
		page.eval(button + ".click()")
	}
	page.awaitText("In inverse(0), step 5")
	click("Retry from failure")
	page.awaitText("× 6 in 4 steps · 1 failed · 1 superseded", "In inverse(0), step 6")
	click("Show step")
	page.awaitText("item 1 of a map, first called in step 2")
	click("Provide the result…")
	page.awaitEval("true", `!!document.getElementById("repair-result")`)
	page.eval(`{ const input = document.getElementById("repair-result"); input.value = "100"; input.dispatchEvent(new Event("input")) }`)
	click("Submit the result")
	page.awaitText("Completed in", "127", "× 6 in 4 steps · 1 superseded")
	click("Graph")
	page.awaitText("completed · 1 provided")
}
