//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// findPhoneErrors is a script that finds content beyond the right edge of the window, covered
// controls, and unlabeled cells. Only the grid of days may scroll sideways.
const findPhoneErrors = `(() => {
  const visible = (selector) => [...document.querySelectorAll(selector)].filter((e) => e.checkVisibility());
  const problems = [];
  for (const e of visible("a, button, input, select, th, td, .line code")) {
    if (!e.closest(".days") && e.getBoundingClientRect().left >= innerWidth) problems.push("hidden: " + e.textContent);
    else if (!e.closest(".days") && getComputedStyle(e).display !== "inline" && e.getBoundingClientRect().right > innerWidth + 1) problems.push("clipped: " + e.textContent);
  }
  for (const e of visible(".sidebar :is(a, button, select)")) {
    const { left, right, top, height } = e.getBoundingClientRect();
    if ([left + 2, right - 2].some((x) => !e.contains(document.elementFromPoint(x, top + height / 2)))) problems.push("covered: " + e.textContent);
  }
  for (const e of visible(".records td, .flow .number, :is(.schedule, .trigger) > :not(:first-child, .buttons)")) {
    if (!/^".+"$/.test(getComputedStyle(e, "::before").content)) problems.push("no label: " + e.textContent);
  }
  return problems.slice(0, 5).join("\n");
})()`

// findOtherDateFormats is a script that finds dates such as 12/26/2026, Dec 26 and 26 Dec.
const findOtherDateFormats = `(() => {
  const month = "(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)";
  return document.body.innerText.match(new RegExp("\\d+/\\d+/\\d{4}|\\b" + month + " \\d|\\d " + month + "\\b"))?.[0] ?? "";
})()`

// TestWebUILists checks that every page fits a phone and uses the same date format, and that the
// cells of a row agree with each other.
func TestWebUILists(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := startSampleNode(t)
	failed := e2e.Document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--workflow", "crawl", "--status", "failed")
	if len(failed.Runs) == 0 {
		t.Fatal("no run of crawl has failed")
	}
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	page.overrideFields("/api/discover", `{ who: "ann" }`)
	page.awaitText("Log out")
	page.emulate(390, 900, "light")
	visit := func(view string, texts ...string) {
		t.Helper()
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(texts...)
	}
	run := failed.Runs[0].RunID
	for _, c := range []struct{ view, text string }{
		{"home", "lisbon is offline"},
		{"runs", "export_table"},
		{"failures", "Retry all"},
		{"events", "paid:89412"},
		{"workflows", "close_month"},
		{"state", "last_statement"},
		{"days", "Some failed"},
		{"schedules", "paused by joe"},
		{"triggers", "bank/dispute"},
		{"webhooks", "new-order"},
		{"calendars", "data through"},
		{"questions", "EUR for order"},
		{"nodes", "Unreachable for"},
		{"costs", "close_month"},
		{"deployments", "Earlier versions"},
		{"secrets", "DATABASE_URL"},
		{"tokens", "never"},
		{"alerts", "No alerts are configured"},
		{"limits", "warehouse-db"},
		{"log/" + run, "read_page · step"},
		{"run/" + run, "The same error in"},
	} {
		visit(c.view, c.text)
		for _, script := range []string{findPhoneErrors, findOtherDateFormats} {
			if problems := page.eval(script); problems != "" {
				t.Errorf("%s: %s", c.view, problems)
			}
		}
	}

	page.awaitEval("1", `new Set([...document.querySelectorAll(".sidebar nav > :is(a, button)")].map((e) => e.offsetTop)).size`)
	page.clickText(".sidebar nav button", "More")
	page.awaitEval("true", `document.querySelector("#more-views a").checkVisibility()`)
	page.clickText("#more-views a", "Deployments")
	page.awaitText("Earlier versions")
	page.awaitEval("false", `document.querySelector("#more-views a").checkVisibility()`)

	visit("runs?q=workflow:bank/await_payment", "Waiting for the event paid:95120")
	page.awaitEval("awaiting event", `document.querySelector(".row:has(.run-detail.wait) .duration")?.innerText`)

	visit("webhooks", "the body has no field order")
	page.awaitEval("true", `document.querySelector(".trigger:has(.bad) [data-label='Last request']")?.innerText.endsWith(": refused")`)

	// The summary counts only members, and the sample's Raft configuration does not include lisbon.
	visit("nodes", "its only node", "not a member · gone")

	visit("days", "close_month")
	page.awaitEval("true", `(() => {
	  const colors = (selector) => new Set([...document.querySelectorAll(selector)].map((e) => getComputedStyle(e).backgroundColor));
	  return colors(".days .day").size > 0 && [...colors(".days .day")].every((c) => colors(".days-legend .day").has(c));
	})()`)
}
