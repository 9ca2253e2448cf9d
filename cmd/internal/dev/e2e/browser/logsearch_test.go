//go:build e2e

package browser

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const invoicesModule = `
import os

from coflux import log_info, workflow


@workflow(secrets=["KEY"])
def bill(n):
    print(f"sent INV-{n + 100} (final)")
    log_info("billed", customer=f"acme{n}")
    print("key", os.environ["KEY"])


@workflow()
def bill_all(count):
    for n in range(count):
        bill(n)
`

// TestLogSearch finds runs by what they have logged, in the CLI and on the runs page.
func TestLogSearch(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("invoices.py", invoicesModule)
	n := m.Add("--repo", "invoices")
	m.Ready()
	m.Write("key.txt", "hunter2hunter2")
	n.ExpectCLI("", "secrets", "set", "KEY", "--file", filepath.Join(m.Code, "key.txt"))
	n.ExpectCLI("", "submit", "invoices/bill_all", "64")

	expectSearch := func(pattern string, args ...string) string {
		t.Helper()
		result := n.CLI(append([]string{"logs", "--grep"}, args...)...)
		out := result.Stdout + result.Stderr
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("coflux logs --grep %s does not match %q:\n%s", args, pattern, out)
		}
		return out
	}
	expectSearch(`invoices/bill\(7\) completed\n.* sent INV-107 \(final\)\nFound in 1 of 65 runs\.`, "INV-107")
	expectSearch(`(?s)INV-119.*INV-110.*Found in 10 of 64 runs`, "INV-11", "--workflow", "bill")
	expectSearch(`Found in 0 of 65 runs`, "hunter2")
	expectSearch(`Found in 0 of 65 runs`, "INV", "--level", "warning")
	expectSearch(`invalid regular expression`, "(")
	expectSearch(`apply to a single run`, "INV", "--follow")
	words := strings.Fields(expectSearch(`Found in 60 of 60 runs, back to .* add --before`, "INV"))
	expectSearch(`(?s)INV-103.*INV-100.*Found in 4 of 5 runs\.`, "INV", "--before", words[len(words)-1])

	page := openTab(t, "http://"+n.Host()+"/#/runs?q=inv-107+(final)")
	page.awaitText("No runs match this filter", "sent INV-107 (final)", "Found in 1 of 65 runs.")
	page.eval(`location.hash = "#/runs?q=customer%3Dacme63+workflow:bill"`)
	page.awaitText("billed customer=acme63", "Found in 1 of 64 runs.")
	page.eval(`location.hash = "#/runs?q=INV-"`)
	page.awaitText("Found in 20 of 20 runs, back to")
	page.eval(`document.querySelector(".log-search button").click()`)
	page.awaitText("Found in 40 of 40 runs", "INV-163", "INV-124")
	page.eval(`document.querySelector(".log-match").click()`)
	page.awaitText("sent INV-163", "key ***")

	page.checkBack()
}

// checkBack checks that Back returns to the previous filter, and to the position in the list.
func (b *tab) checkBack() {
	b.t.Helper()
	b.eval(`location.hash = "#/runs"`)
	b.awaitEval("65", `document.querySelectorAll(".row").length`)
	b.eval(`document.querySelector(".chip").click()`)
	b.awaitText("No runs match this filter")
	b.eval(`history.back()`)
	b.awaitEval("65", `document.querySelectorAll(".row").length`)
	b.eval(`filter.value = "bill_all"; filter.dispatchEvent(new Event("input"))`)
	b.awaitEval("#/runs?q=bill_all", `location.hash`)
	b.eval(`history.back()`)
	b.awaitEval("#/runs  65", `[location.hash, filter.value, document.querySelectorAll(".row").length].join(" ")`)
	b.eval(`new Promise((resolve) => {
	  main.addEventListener("scroll", resolve);
	  main.scrollTop = 900;
	})`)
	b.eval(`document.querySelectorAll(".row a")[30].click()`)
	b.awaitText("Completed in")
	b.eval(`history.back()`)
	b.awaitEval("900", `main.scrollTop`)
}
