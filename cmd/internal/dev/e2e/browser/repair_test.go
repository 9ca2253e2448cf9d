//go:build e2e

package browser

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sumsModule = `
from coflux import task, workflow


@task()
def total(name, rows, parts):
    return sum(rows["a"]) // parts


@workflow(durable=True)
def report():
    return total("007", {"a": [1, 83]}, 0)
`

// TestRepairInWebUI repairs a step in a short browser window, with a mistake on the first try.
func TestRepairInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("sums.py", sumsModule)
	n := m.Add("--repo", "sums")
	m.Ready()
	run := e2e.Document[struct{ RunID string }](n, "submit", "sums/report", "--no-wait").RunID
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	page.emulate(1400, 600, "light")
	page.awaitText("ZeroDivisionError", "Retry")
	page.eval(`document.querySelector("[role=tree]").focus()`)
	page.press("Home", "j")
	click := func(label string) {
		t.Helper()
		button := fmt.Sprintf(`[...document.querySelectorAll("button")].find((b) => b.textContent === %q && !b.disabled)`, label)
		page.awaitEval("true", "!!"+button)
		page.eval(button + ".click()")
	}
	enter := func(field, text string) {
		t.Helper()
		input := fmt.Sprintf(`document.getElementById("repair-%s")`, field)
		page.awaitEval("true", "!!"+input)
		page.eval(fmt.Sprintf(`%s.value = %q; %[1]s.dispatchEvent(new Event("input"))`, input, text))
	}
	page.awaitText("step 2")
	click("Provide the result…")
	page.awaitEval("repair-result", `document.activeElement.id`)
	page.awaitEval("true", `document.querySelector(".repair .primary").getBoundingClientRect().bottom <= innerHeight`)
	enter("result", "{'a': 1}")
	click("Submit the result")
	page.awaitText("JSON needs double quotes around strings and keys")
	enter("result", "False")
	click("Submit the result")
	page.awaitText("in JSON, write false")
	click("Close")
	page.awaitEval("null", `String(document.querySelector(".repair"))`)
	click("Change arguments…")
	page.awaitEval(`007|{"a":[1,83]}|0|`, `[...document.querySelectorAll(".repair input")].map((i) => i.value).join("|")`)
	enter("1", "None")
	click("Run the step")
	page.awaitText("in JSON, write null")
	enter("1", "007")
	enter("3", "abc")
	click("Run the step")
	page.awaitText("TypeError", "Arguments changed from 0")
	page.awaitEval("true", `document.body.textContent.includes("Failed after") && !document.querySelector(".repair")`)
	click("Change arguments…")
	enter("3", "2")
	click("Run the step")
	page.awaitText("Completed in")
}
