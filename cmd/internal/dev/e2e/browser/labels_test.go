//go:build e2e

package browser

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const labelledModule = `
from coflux import label, task, workflow


@task()
def set_labels(number):
    label(customer=number + 4000, draft=None)


@workflow()
def invoice(number):
    set_labels(number)
    return number
`

// TestLabels checks that users, schedules and tasks can label runs, and that the CLI and the web UI
// find runs by label.
func TestLabels(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("labelled.py", labelledModule)
	n := m.Add("--repo", "labelled")
	m.Ready()
	run := n.ExpectCLI("^R", "submit", "labelled/invoice", "711", "--label", "region=Süd West", "--label", "draft=yes")
	other := n.ExpectCLI("^R", "submit", "labelled/invoice", "712")
	n.ExpectCLI("", "schedules", "create", "nightly", "labelled/invoice", "713", "--cron", "0 3 * * *", "--label", "team=sales")
	n.ExpectCLI("", "schedules", "run", "nightly")
	list := func(args ...string) string { return n.ExpectCLI("", append([]string{"runs", "list"}, args...)...) }
	if out := list("label:customer=4711"); !strings.Contains(out, run) || strings.Contains(out, other) {
		t.Errorf("label:customer=4711 matched %s", out)
	}
	if out := list("label:region=Süd West"); !strings.Contains(out, run) || strings.Contains(out, other) {
		t.Errorf("label:region matched %s", out)
	}
	if out := list("--label", "region=Süd West"); !strings.Contains(out, run) || strings.Contains(out, other) {
		t.Errorf("--label matched %s", out)
	}
	if out := list("label:draft"); strings.Contains(out, run) {
		t.Errorf("the removed label still matches %s", out)
	}
	if out := list("label:team=sales"); !strings.Contains(out, "713") {
		t.Errorf("the scheduled run was not found: %s", out)
	}

	page := openTab(t, "http://"+n.Host()+"/#/runs")
	page.awaitText("invoice")
	page.awaitEval("3", `document.querySelectorAll(".row").length`)
	selectFilter := func(chip, value string) {
		page.eval(`(() => { const chip = document.querySelector("select[aria-label=` + chip + `]"); chip.value = "` + value + `"; chip.dispatchEvent(new Event("change", { bubbles: true })); })()`)
	}
	selectFilter("Label", "region=Süd West")
	page.awaitEval(`label:"region=Süd West"`, `document.getElementById("filter").value`)
	page.awaitEval("1", `document.querySelectorAll(".row").length`)
	page.eval(`[...document.querySelectorAll(".filter button")].find((b) => b.textContent === "Save this view").click()`)
	selectFilter("Label", "")
	page.awaitEval("3", `document.querySelectorAll(".row").length`)
	page.eval(`document.querySelector(".saved").click()`)
	page.awaitEval("1", `document.querySelectorAll(".row").length`)
	page.eval(`document.querySelector(".row a").click()`)
	page.awaitText("region=Süd West")
}
