//go:build e2e

package browser

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// pipelineModule reads each day's number of orders from a file with its name, and fails if that says so.
const pipelineModule = `
import subprocess
from datetime import date, timedelta
from pathlib import Path

from coflux import finished, task, workflow

HERE = Path(__file__).parent


@task(cache=True)
def extract(day: date):
    # The cache does not see the files that a subprocess reads.
    text = subprocess.run(["cat", HERE / str(day)], capture_output=True, text=True).stdout
    if text == "broken":
        raise ValueError("<img src=x onerror=alert(1)>")
    return int(text or 1)


@task
def load(orders: int):
    return orders


@workflow
def daily(day: date):
    return load(extract(day))


@workflow
def weekly(monday: date):
    return sum(daily(monday + timedelta(n)) for n in range(3))


@workflow
def orders(day: date): ...


@workflow
def costs(day: date): ...


@workflow(on=finished("shop.orders", "shop.costs", all=True))
def margin(day: date): ...


@workflow
def regional(region: str):
    return region


@workflow
def greet(name: str):
    return name
`

// startPipeline starts a node on which January 6 is outdated, and January 9 has failed.
func startPipeline(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.Write("shop.py", pipelineModule)
	m.Write("2026-01-09", "broken")
	n := m.Add("--repo", "shop", "--archive-after", "1s")
	m.Ready()
	n.ExpectCLI("", "submit", "weekly", "2026-01-05")
	n.ExpectOutput(1, "2 of 3 done", "backfill", "daily", "--each", "day=2026-01-08,2026-01-09,2026-01-10")
	m.Write("2026-01-06", "5")
	n.ExpectCLI("", "submit", "daily", "2026-01-06", "--refresh-task", "extract")
	return m, n
}

func TestInspectPeriods(t *testing.T) {
	t.Parallel()
	m, n := startPipeline(t)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 8 {
			return "the runs are not archived"
		}
		return ""
	})
	n.ExpectCLI(`(?s)Periods: 5 done, 1 failed\n.*2026-01-09 +failed .*\n  ValueError.*2026-01-05 +done .*`+
		`Downstream: shop/weekly.*backfill shop/daily --outdated\n.*Latest runs`, "workflows", "inspect", "daily")
	n.ExpectCLI(`(?s)2026-01-05 +outdated .*\n  shop/daily for 2026-01-06 has a new result in run R\w+\n`,
		"workflows", "inspect", "weekly")
	doc := e2e.Document[struct{ Periods client.Periods }](n, "workflows", "inspect", "weekly").Periods
	if doc.Recorded || doc.Counts.Outdated != 1 || doc.Periods[0].Arguments["monday"] != "2026-01-05" {
		t.Errorf("the periods of weekly are %+v", doc)
	}

	n.ExpectCLI("", "submit", "orders", "2026-01-05")
	n.AwaitOutput(`2026-01-05 +missing .*\n  waiting for shop/costs\n`, "workflows", "inspect", "margin")

	// A change of code outdates every day, and the list stays short.
	n.ExpectCLI("30 of 30 done", "backfill", "daily", "--each", "day=2025-11-01..2025-11-30")
	m.Write("shop.py", strings.Replace(pipelineModule, "return load(extract(day))", "return load(extract(day) + 1)", 1))
	n.GracefulStop()
	n.Start()
	m.Ready()
	n.AwaitOutput("35 outdated", "workflows", "inspect", "daily")
	out := n.ExpectCLI("", "workflows", "inspect", "daily")
	grouped := `(?s)2025-11-01 to 2026-01-10 +35 outdated.*code has changed.*2026-01-09 +failed.*` +
		`--outdated --from 2025-11-01 --to 2026-01-10`
	if !regexp.MustCompile(grouped).MatchString(out) || strings.Count(out, "\n") > 45 {
		t.Errorf("after a change of code:\n%s", out)
	}
}

func TestPeriodsInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	axe := accessibilityScript(t)
	m, n := startPipeline(t)
	n.ExpectCLI("3 of 3 done", "backfill", "regional", "--each", "region=eu,us,<img src=x onerror=alert(1)>")
	n.ExpectCLI("", "submit", "greet", "Joe")
	page := openTab(t, "http://"+n.Host()+"/#/workflows/shop/daily")
	page.emulate(1280, 900, "light")
	page.awaitText("5 done", "1 failed", "downstream")
	page.eval(axe + "; 0")
	click := func(label string, shift bool) {
		t.Helper()
		button := "document.querySelector(" + strconv.Quote(`.periods [aria-label="`+label+`"]`) + ")"
		page.awaitEval("true", "Boolean("+button+")")
		page.eval(
			fmt.Sprintf(`%[1]s.focus(); %[1]s.dispatchEvent(new MouseEvent("click", { shiftKey: %t }))`, button, shift),
		)
	}
	check := func(name string) {
		t.Helper()
		page.checkLayouts(name)
		for _, scheme := range []string{"dark", "light"} {
			page.emulate(1280, 900, scheme)
			page.awaitEval(
				"",
				`axe.run(".periods").then((r) => r.violations.map((v) => v.help + v.nodes[0].html).join())`,
			)
		}
	}

	click("shop/weekly, 2026-01-05: outdated", false)
	page.awaitText("shop/daily for 2026-01-06 has a new result", "changed by R")
	click("shop/daily, 2026-01-10: done", false)
	page.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "ArrowLeft", "modifiers": 8})
	page.awaitText("shop/daily, 2026-01-09 to 2026-01-10", "Run 2 periods…")
	click("shop/daily, 2026-01-08: done", true)
	page.awaitText("shop/daily, 2026-01-08 to 2026-01-10", "Run 3 periods…", "ValueError: <img src=x")
	check("periods")

	page.eval(`location.hash = "#/workflows/shop/daily?unit=month"`)
	click("shop/daily, 2026-01: 6 periods, at worst failed", false)
	m.Write("2026-01-09", "2")
	page.clickText(".periods button", "Run outdated…")
	page.awaitText("Run 2 periods?", "shop/daily: 2026-01-09", "shop/weekly: 2026-01-05", "run again: shop/load")
	page.clickText(".confirmation button", "Start backfill")
	page.awaitText("has started", "6 done")
	click("shop/weekly, 2026-01: done", false)

	page.eval(`location.hash = "#/workflows/shop/regional"`)
	click("region=eu: done", false)
	click("region=us: done", true)
	page.awaitText("Run 2 periods…")
	check("periods-undated")
	page.clickText(".periods button", "Run 2 periods…")
	page.awaitText("shop/regional: region=eu, region=us")
	page.clickText(".confirmation button", "Start backfill")
	page.awaitText("has started", "of 5 runs")

	page.eval(`performance.clearResourceTimings(); location.hash = "#/workflows/shop/greet"`) // it keeps only 250
	page.awaitText("Joe")
	page.awaitEval(
		"1 null",
		`performance.getEntriesByType("resource").some((r) => /period_calendar.*greet/.test(r.name)) * 1 +
	  " " + document.querySelector(".periods")`)
}
