//go:build e2e

package browser

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// checkerPackage is the npm package that checks pages for accessibility (WCAG) violations.
const checkerPackage = "axe-core@4.14.1"

// accessibilityScript returns the source of the accessibility checker.
func accessibilityScript(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile(filepath.Join(nodeModules, "axe-core", "axe.min.js"))
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

// TestWebUIAccessibility checks the accessibility of all pages of a busy mesh: contrast, screen
// reader labels, heading order and so on.
func TestWebUIAccessibility(t *testing.T) {
	t.Parallel()
	chromium(t)
	script := accessibilityScript(t)
	n := startSampleNode(t)
	newest := func(workflow, status string) string {
		doc := e2e.Document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--workflow", workflow, "--status", status, "--limit", "1")
		if len(doc.Runs) == 0 {
			t.Fatalf("no run of %s has status %s", workflow, status)
		}
		return doc.Runs[0].RunID
	}
	failedRun, trainingRun := newest("crawl", "failed"), newest("train", "completed")
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Run a workflow")
	page.eval(script + "; 0")
	for view, text := range map[string]string{"home": "lisbon is offline", "webhooks": "new-order", "calendars": "office", "deployments": "Earlier versions", "secrets": "DATABASE_URL",
		"tokens": "never", "settings": "No alerts are configured", "workflows/sales/import_orders?schedule=new": "Every day at 02:00",
		"runs": "export_table", "failures": "Retry all", "workflows": "close_month", "days": "close_month", "costs": "close_month", "limits": "warehouse-db", "workflows/sales/import_orders": "import_orders", "schedules": "Europe/Berlin", "triggers": "import_statement", "state": "last_statement", "events": "paid:89412", "questions": "EUR for order", "nodes": "lisbon",
		"run/" + failedRun: "HTTPError", "run/" + failedRun + "?tab=graph": "read_page", "run/" + trainingRun + "?tab=metrics": "fit_model · training", "log/" + failedRun: "read_page", "compare/" + trainingRun: "fit_model · training"} {
		for _, scheme := range []string{"light", "dark"} {
			page.emulate(1440, 900, scheme)
			page.eval(`location.hash = "#/` + view + `"`)
			page.awaitText(text)
			resultJSON := page.eval(`axe.run(document, { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "best-practice"] })
				.then(({ violations }) => JSON.stringify(violations.map((v) => v.help + ": " + v.nodes.slice(0, 3).map((n) => n.html.slice(0, 200) + " " + n.failureSummary).join("\n"))))`)
			var violations []string
			if err := json.Unmarshal([]byte(resultJSON), &violations); err != nil {
				t.Fatalf("%v: %s", err, resultJSON)
			}
			for _, violation := range violations {
				t.Errorf("%s in %s mode: %s", view, scheme, violation)
			}
		}
	}
	page.eval(`location.hash = "#/workflows"`)
	// The sample depends on the time of day, so the first workflow may have fewer than three runs.
	const row = `document.querySelector(".flow .latest:has(a:nth-child(3))")`
	page.awaitEval("1", row+`?.querySelectorAll("a[tabindex='0']").length`) // Tab moves to the next workflow
	page.eval(row + `.querySelector("a[tabindex='0']").focus()`)
	page.press("ArrowLeft", "ArrowLeft", "ArrowRight")
	page.awaitEval("0", `document.activeElement.nextElementSibling?.tabIndex`)
}
