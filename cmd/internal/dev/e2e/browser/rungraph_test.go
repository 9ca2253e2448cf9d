//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const graphModule = `
import os
import time

from coflux import task, workflow


def wait_for(name):
    while not os.path.exists(os.path.join(os.path.dirname(__file__), name)):
        time.sleep(0.02)


@task()
def extract():
    return list(range(8))


@task()
def fit(i):
    print("fitting", i)
    if i == 7:
        wait_for("fit.release")
    return i


@task()
def combine(parts):
    print("combining")
    return sum(parts)


@task()
def publish(total):
    return total.result()


def pipeline():
    return publish(combine.submit(fit.map(extract(), chunksize=1)))


@workflow()
def plain():
    return pipeline()


@workflow(durable=True)
def durable():
    return pipeline()


@task()
def shop(kind, region, i):
    if (region, i) == (2, 3):
        open(os.path.join(os.path.dirname(__file__), kind + ".fixed")).close()


@task()
def region(kind, number):
    shop.map([kind] * 5, [number] * 5, range(5), chunksize=1)


@workflow(durable=True)
def nested_durable():
    region.map(["durable"] * 4, range(4), chunksize=1)


@workflow(memo=True)
def nested_memo():
    region.map(["memo"] * 4, range(4), chunksize=1)


@workflow()
def held():
    wait_for("held.release")


@workflow()
def overlapping():
    other = held.submit()
    extract()
    other.result()
`

// TestRunGraph watches the graph of a live run, navigates and zooms it, and reruns the workflow.
func TestRunGraph(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("flows.py", graphModule)
	n := m.Add("--repo", "flows", "--concurrency", "4")
	m.Ready()
	run := e2e.SubmitNoWait(n, "flows/plain")
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run+"?tab=graph")
	page.emulate(1440, 900, "light")
	const (
		leftToRight = `[...document.querySelectorAll(".box b")].sort((a, b) => a.getBoundingClientRect().x - b.getBoundingClientRect().x).map((b) => b.textContent).join(" ")`
		edgeKinds   = `[...document.querySelectorAll(".graph svg > path")].map((path) => path.classList[0]).sort().join(" ")`
		fits        = `[...document.querySelectorAll(".viewport-area")].some((a) => a.scrollWidth <= a.clientWidth && a.scrollHeight <= a.clientHeight)`
		output      = `document.querySelector(".log-pane").innerText`
	)
	page.awaitText("fit × 8", "1 running · 7 completed")
	m.Write("fit.release", "")
	page.awaitText("Completed in")
	page.awaitEval("plain extract fit combine publish", leftToRight)
	page.awaitEval("data order order", edgeKinds)
	page.awaitEval("true", fits)

	// Selecting a node filters the output.
	page.press("s", "ArrowRight", "ArrowRight")
	page.awaitEval("fit × 8", `document.querySelector(".inspector h2").textContent`)
	page.awaitEval("true", output+`.includes("fitting 7") && !`+output+`.includes("combining")`)
	page.press("ArrowRight")
	page.awaitEval("true", output+`.includes("combining") && !`+output+`.includes("fitting")`)
	page.press("End")
	page.awaitEval("true", `document.activeElement.title.includes("Receives the result of combine")`)

	page.press("+")
	page.press("+")
	page.press("+")
	page.awaitEval("false", fits)
	page.press("0")
	page.awaitEval("true", fits)
	page.emulate(390, 844, "dark")
	page.awaitEval("true", fits+` && document.documentElement.scrollWidth <= innerWidth`)
	page.emulate(1440, 900, "light")

	// A rerun replaces the steps in the graph, unless it reuses them.
	n.ExpectCLI("", "runs", "rerun", run)
	page.awaitText("11 superseded steps not shown", "fit × 8")
	page.awaitEval("plain extract fit combine publish", leftToRight)
	durable := n.ExpectCLI("^R", "submit", "flows/durable")
	n.ExpectCLI("", "runs", "rerun", durable)
	page.eval(`location.hash = "#/run/` + durable + `?tab=graph"`)
	page.awaitEval("durable extract fit combine publish", leftToRight)

	// A retry repeats only the failed calls of a nested map, and the graph counts each call once.
	for _, kind := range []string{"durable", "memo"} {
		page.eval(`location.hash = "#/run/` + e2e.SubmitNoWait(n, "flows/nested_"+kind) + `?tab=graph"`)
		page.awaitText("Failed after", "1 failed call", "1 failed · 19 completed")
		m.Write(kind+".fixed", "")
		page.eval(`document.querySelector(".actions .primary").click()`)
		page.awaitText("Completed in", "region × 4", "shop × 20", "not shown")
		page.awaitEval("0", `document.querySelectorAll(".graph .failed, .metadata .bad").length`)
	}
	page.press("s", "End")
	page.awaitEval("shop × 20", `document.querySelector(".inspector h2").textContent`)
	page.eval(`document.querySelector(".run .tabs button").click()`)
	page.awaitEval("shop", `document.querySelector("[role=treeitem][aria-selected=true] .name")?.textContent`)

	// The step of a called workflow ends immediately, but extract did not wait for its result.
	page.eval(`location.hash = "#/run/` + e2e.SubmitNoWait(n, "flows/overlapping") + `?tab=graph"`)
	page.awaitEval("true", `[...document.querySelectorAll(".graph-node.completed b")].some((b) => b.textContent === "extract") && !!document.querySelector(".graph-node.running")`)
	m.Write("held.release", "")
	page.awaitText("overlapping", "Completed in")
	page.awaitEval("2", `document.querySelectorAll(".graph-node.completed").length`)
	page.awaitEval("", edgeKinds)
}
