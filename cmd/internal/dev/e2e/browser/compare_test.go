//go:build e2e

package browser

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const comparedModule = `
from coflux import File, Metric, task, workflow


@task()
def learn(rate):
    loss = Metric("loss", throttle=None)
    for i in range(5):
        loss.record(1 / (1 + i * rate), at=i)


@workflow()
def train(rate, fails=False):
    learn(rate)
    if fails:
        raise ValueError("no such rate")
    return [rate]


@workflow()
def export(path, config, customers, file: File, same):
    return {"total": len(path), "last": customers[-1]}
`

const differingRows = `[...document.querySelectorAll(".compare .differs > th")].map((th) => th.textContent).join("|")`

// checkLongValues compares runs whose arguments differ only in parts that a preview leaves out.
func (b *tab) checkLongValues(n *e2e.Node) {
	b.t.Helper()
	var run string
	for _, digit := range []string{"1", "2"} {
		dir := n.Mesh.WriteProject(digit, map[string]string{"sales.csv": digit})
		run = n.ExpectCLI("^R", "submit", "compared/export",
			`"s3://acme-prod-data/exports/2026-1`+digit+`/daily/customers/part-0000.parquet"`,
			`{"model": "resnet50", "rate": 0.`+digit+`, "epochs": 3}`,
			"["+strings.Repeat(`"a customer", `, 2000)+digit+"]",
			filepath.Join(dir, "sales.csv"),
			"[1, 2]")
	}
	b.eval(`location.hash = "#/compare/` + run + `"`)
	b.awaitEval(`path|config|config["rate"]|customers|customers[2000]|file|Result|Result["last"]`, differingRows)
	b.awaitEval("2", `document.querySelector(".compare td:last-child mark").textContent`)
}

// TestCompareRuns checks that a run is shown next to the last successful run, or a run that the
// user chooses, with both in one chart.
func TestCompareRuns(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("compared.py", comparedModule)
	n := m.Add("--repo", "compared")
	m.Ready()
	first, lastSuccessfulRun := n.ExpectCLI("^R", "submit", "compared/train", "1"), n.ExpectCLI("^R", "submit", "compared/train", "2")
	n.CLI("submit", "compared/train", "7", "--arg", "fails=true")
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	page.eval(`location.hash = "#/runs?q=failed"`)
	page.awaitEval("1", `document.querySelectorAll(".row").length`)
	page.eval(`document.querySelector(".row a").click()`)
	page.awaitText("no such rate")
	page.eval(`(() => {
	  const Real = EventSource;
	  window.streams = new Set();
	  window.EventSource = class extends Real {
	    constructor(path) { super(path); streams.add(this); }
	    close() { super.close(); streams.delete(this); }
	  };
	})()`)
	page.eval(`[...document.querySelectorAll(".actions a")].find((a) => a.textContent === "Compare").click()`)
	page.awaitText(lastSuccessfulRun, "[2]", "ValueError: no such rate", "learn", "loss, before", "loss, this run")
	page.awaitEval("State|rate|fails|Result|train", differingRows)
	page.awaitEval("true", `document.querySelector(".compare canvas")?.width > 100`)
	page.awaitEval("0", `streams.size`) // open streams would block a second window: a browser allows six connections
	page.eval(`(() => { const s = document.querySelector(".compare select"); s.value = "` + first + `"; s.dispatchEvent(new Event("change", { bubbles: true })); })()`)
	page.awaitText("[1]")
	page.awaitEval("true", `location.hash.endsWith("with=`+first+`")`)

	page.eval(`location.hash = "#/compare/` + first + `"`)
	page.awaitText("Later", "loss, later")
	page.awaitEval(lastSuccessfulRun+" of 2", `(({ value, length }) => value + " of " + length)(document.querySelector(".compare select"))`)

	page.eval(`location.hash = "#/workflows/compared/train?like=` + first + `"`)
	page.awaitEval("1", `document.getElementById("argument-0")?.value`)
	page.eval(`location.hash = "#/workflows/compared/train"`) // navigate as search does; that run's arguments are not carried over
	page.awaitEval("", `document.getElementById("argument-0")?.value`)
	page.checkLongValues(n)
}
