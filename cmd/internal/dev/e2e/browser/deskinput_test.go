//go:build e2e

package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const accountsModule = `
from datetime import date
from decimal import Decimal

from coflux import File, log_warning, task, workflow


@task()
def parse(file):
    return [row["amount"] for row in file.rows("amount", "due", types={"amount": Decimal, "due": date})]


@task(cache=True)
def amounts(file):
    return parse(file)


@workflow(share="office")
def book(sales: File, fee: Decimal, days: list[date] = []):
    log_warning("for programmers, not shown_to=sender")
    return {"total": sum(amounts(sales)) + fee, "noise": 0.1 + 0.2, "days": days}
`

// TestDeskInput enters values in locale-specific formats and uploads problematic files in a browser
// with a German locale.
func TestDeskInput(t *testing.T) {
	t.Parallel()
	chromium(t)
	axe := accessibilityScript(t)
	m := e2e.NewMesh(t)
	m.Write("accounts.py", accountsModule)
	n := m.Add("--repo", "accounts")
	m.Ready()
	file := func(name, content string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	page := openTab(t, "http://"+n.Host()+"/do/book", "--accept-lang=de-DE")
	page.call("Emulation.setLocaleOverride", map[string]any{"locale": "de-DE"})
	page.awaitText("Fee")
	page.awaitEval("1,5", "(1.5).toLocaleString()")

	// This file name is too long for any file system here.
	page.eval(`{
		const dragged = new DataTransfer();
		dragged.items.add(new File(["x"], "` + strings.Repeat("請", 120) + `.csv"));
		document.querySelector(".drop").dispatchEvent(new DragEvent("drop", { dataTransfer: dragged }));
	}`)
	page.fillAndClick("Start", "field-fee", "1.200", "field-days", "01/02/2026")
	page.awaitText("The file name is too long", "Write 1200 or 1.2.", "2026-02-01 for 1 February")

	setOffline := func(enabled bool) {
		page.call("Network.emulateNetworkConditions", map[string]any{"offline": enabled, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1})
	}
	page.call("Network.enable", nil)
	setOffline(true)
	page.chooseFiles("field-sales", file("thousands.csv", "Amount;Due\r\n1.200;\r\n3.450;\r\n"))
	page.fillAndClick("Start", "field-fee", "1.234,56", "field-days", "31.12.2026")
	page.awaitText("A file was not uploaded")
	setOffline(false)
	page.fillAndClick("Start")
	page.awaitText("It did not work", `Row 2 of thousands.csv has "1.200" in the column amount, which can mean 1200 or 1.2`)

	// The second run reads the amounts from the cache and still shows the warning.
	const warning = "The column due of sales.csv has two-digit years"
	for _, button := range []string{"Change something and try again", "Back to the form"} {
		page.fillAndClick(button)
		page.chooseFiles("field-sales", file("sales.csv", "Amount;Due\r\n1.200;31.12.26\r\n3.450,00;\r\n"))
		page.fillAndClick("Start")
		page.awaitText("Done", "5884.56", "2026-12-31", "Please check", warning)
		page.awaitEval("false", `/for programmers|0\.30000/.test(document.body.innerText)`)
		if run := page.eval(`new URLSearchParams(location.search).get("run")`); button != "Back to the form" {
			n.ExpectCLI(warning, "logs", run)
		} else if log := n.ExpectCLI("for programmers", "logs", run); strings.Contains(log, warning) {
			t.Errorf("the file was read again: %s", log)
		}
	}
	page.checkAccessibility(axe, "warnings")
}
