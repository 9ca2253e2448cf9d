//go:build e2e

package browser

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// changedChargeModule is formatted with the amount to charge, and with whether shipping works.
const changedChargeModule = `
from coflux import task, workflow

def note(log, text):
    with open(log, "a") as file:
        print(text, file=file)

@task
def charge(log, amount):
    note(log, f"charge {amount}")

@task
def ship(log):
    if not %[2]s:
        raise ValueError("no label")
    note(log, "ship post")

@workflow(durable=True, strict=True)
def arguments(log):
    charge(log, %[1]d)
    ship(log)
`

// TestWebUIResumesStoppedRun uses both ways on from a run that was stopped on changed code.
func TestWebUIResumesStoppedRun(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	m.Write("shop.py", fmt.Sprintf(changedChargeModule, 1, "False"))
	n.ExpectCLI("", "deploy", m.Code)
	log := filepath.Join(m.Dir, "effects")
	run := e2e.SubmitNoWait(n, "shop/arguments", log)
	n.AwaitFailure(run, "no label")
	other := e2e.SubmitNoWait(n, "shop/arguments", log+"2")
	n.AwaitFailure(other, "no label")
	m.Write("shop.py", fmt.Sprintf(changedChargeModule, 2, "True"))
	n.ExpectCLI("shop 2", "deploy", m.Code)
	page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
	click := func(selector, label string) {
		t.Helper()
		button := fmt.Sprintf(`[...document.querySelectorAll(%q)].find((b) => b.textContent.includes(%q) && !b.disabled)`, selector, label)
		page.awaitEval("true", "!!"+button)
		page.answerDialogs(true)
		page.eval(button + ".click()")
	}
	for _, choice := range []struct{ label, outcome string }{{"Retry with the old code", "no label"}, {"Accept the changes", "has accepted its changes"}} {
		click(".actions button", "Retry from failure")
		page.awaitText("its code has changed")
		page.awaitEval("true", `questions.includes("A new call may repeat")`)
		click(".actions [aria-haspopup]", "")
		click(".actions button", choice.label)
		page.awaitEval("false", `document.querySelector(".outcome")?.textContent.includes("its code has changed") ?? true`)
		page.awaitText(choice.outcome)
	}
	m.AwaitValue(n, run)
	if got := e2e.EffectsIn(log); got != "charge 1, charge 2, ship post" {
		t.Errorf("the effects are %q", got)
	}
	n.ExpectFailure("before: charge", "runs", "rerun", other)
	page = openTab(t, "http://"+n.Host()+"/#/run/"+other)
	click(".actions [aria-haspopup]", "")
	click(".actions button", "Reuse the earlier result")
	page.awaitText("got the result of step")
	m.AwaitValue(n, other)
	if got := e2e.EffectsIn(log + "2"); got != "charge 1, ship post" {
		t.Errorf("after reusing the result, the effects are %q", got)
	}
}
