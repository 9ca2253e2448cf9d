//go:build e2e

package browser

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const typedModule = `
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import Enum

from coflux import File, Prompt, State, task, wait_for_event, workflow


@dataclass
class Receipt:
    day: date
    total: Decimal


@task()
def check(x) -> bool:
    raise ValueError("no answer")


@task()
def pay() -> Receipt:
    raise ValueError("no receipt")


@task()
def count(sales: File, factor: int) -> int:
    return int(sales.read_text()) * factor


@task(restart=False)
def reserve() -> bool:
    import os

    os._exit(1)


@workflow()
def checked():
    return f"check gave {check(1)!r}"


@workflow()
def paid():
    return repr(pay())


@workflow()
def counted(sales: File):
    return f"counted {count(sales, 2)}"


@workflow()
def reserved():
    return f"reserve gave {reserve()!r}"


@workflow()
def signalled():
    return f"the event gave {wait_for_event('go')!r}"


@workflow(durable=True)
def received():
    return repr(wait_for_event("receipt", Receipt))


class Region(Enum):
    NORTH = "n"
    SOUTH = "s"


@workflow(share="office")
def loose(
    dry=True,
    n=3,
    when: date | None = date(2027, 1, 1),
    fee: Decimal = Decimal("1.000"),
    region: Region = Region.SOUTH,
):
    return f"got {dry!r} {n!r} {when} {fee!r} {region}"


@workflow()
def remember(name: str):
    totals = {"day": date(2027, 1, 5), "seen": {1}, "sum": Decimal("1.50"), "count": 4, "byid": {1: "a"}}
    State(name, default=None).set({"totals": totals, "clash": {1: "a", "1": "b"}}[name])
    return "stored"


@workflow()
def recall():
    return repr(State("totals", default=None).peek())


@workflow()
def refunds():
    refund = Prompt("Refund {amount} EUR?", bool)
    handles = [refund.submit(amount=81), refund.submit(amount=9000)]
    return [handle.result() for handle in handles]


@workflow()
def invoice():
    from pydantic import BaseModel, Field

    class Invoice(BaseModel):
        total: Decimal
        due: date
        copies: int = Field(1, le=3)
        urgent: bool

    return repr(Prompt("Which invoice?", Invoice).submit().result())
`

func TestTypedForms(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("typed.py", typedModule)
	n := m.Add("--repo", "typed")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Your first run")
	page.checkProvidedResults(n)
	page.checkRepairedFile(n)
	page.checkEventValue(n)
	page.checkTypedEvent(n)
	page.checkStateEdit(n)
	page.checkAnsweredCardStays(n)
	page.eval(`location.hash = "#/workflows/typed/loose"`)
	page.checkDefaults("Run", "argument-0", "argument-1", "argument-2")
	page.call("Page.navigate", map[string]any{"url": "http://" + n.Host() + "/do/loose"})
	page.checkDefaults("Start", "field-dry", "field-n", "field-when")
}

func TestQuestionWithModel(t *testing.T) {
	t.Parallel()
	chromium(t)
	if e2e.LibrariesPython() == "" {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with pydantic")
	}
	m := e2e.NewMesh(t)
	m.Write("typed.py", typedModule)
	n := m.Add("--repo", "typed", "--python", e2e.LibrariesPython())
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("Your first run")
	page.checkModelQuestion(n)
}

// openNewRun starts a workflow of typedModule, and waits for a string on the page of its run.
func (b *tab) openNewRun(n *e2e.Node, text, workflow string, args ...string) (run string) {
	b.t.Helper()
	args = append([]string{"submit", "typed/" + workflow, "--no-wait"}, args...)
	run = e2e.Document[struct{ RunID string }](n, args...).RunID
	b.eval(`location.hash = "#/run/` + run + `"`)
	b.awaitText(run, text)
	return run
}

// openRepair opens a dialog for the last step of a run.
func (b *tab) openRepair(label string) {
	b.t.Helper()
	b.awaitEval("true", `Boolean(document.querySelector("[role=tree]"))`)
	b.eval(`document.querySelector("[role=tree]").focus()`)
	b.press("End")
	b.clickText("button", label)
	b.awaitText("Reason")
}

func (b *tab) checkProvidedResults(n *e2e.Node) {
	b.t.Helper()
	b.openNewRun(n, "no answer", "checked")
	b.openRepair("Provide the result…")
	b.awaitEval("choose,yes,no", `[...document.getElementById("repair-result").options].map((o) => o.text).join()`)
	b.fillAndClick("Submit the result", "repair-result", "false")
	b.awaitText("check gave False")

	b.openNewRun(n, "no receipt", "paid")
	b.openRepair("Provide the result…")
	b.fillAndClick("Submit the result", "repair-result-0", "2027-01-05", "repair-result-1", "1,10")
	b.awaitText("Receipt(day=datetime.date(2027, 1, 5), total=Decimal('1.10'))")

	b.openNewRun(n, "Did this happen? reserve()", "reserved")
	b.clickText("button", "It happened")
	b.awaitEval("SELECT", `document.getElementById("outcome-result")?.tagName`)
	b.fillAndClick("Record the result", "outcome-result", "false")
	b.awaitText("reserve gave False")
}

func (b *tab) checkRepairedFile(n *e2e.Node) {
	b.t.Helper()
	dir := b.t.TempDir()
	for name, content := range map[string]string{"bad.txt": "many", "good.txt": "21"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			b.t.Fatal(err)
		}
	}
	b.openNewRun(n, "invalid literal", "counted", filepath.Join(dir, "bad.txt"))
	b.openRepair("Change arguments…")
	b.awaitText("from the earlier run", "A whole number.")
	b.chooseFiles("repair-1", filepath.Join(dir, "good.txt"))
	b.awaitText("good.txt")
	b.fillAndClick("Run the step")
	b.awaitText("counted 42")
}

func (b *tab) checkEventValue(n *e2e.Node) {
	b.t.Helper()
	b.openNewRun(n, "Send", "signalled")
	b.awaitEval("true", `Boolean(document.querySelector(".send-event"))`)
	b.typeAndPress("Send", "Value", "False")
	b.awaitText("in JSON, write false")
	b.typeAndPress("Send", "Value", "false")
	b.awaitText("the event gave False")
}

func (b *tab) checkTypedEvent(n *e2e.Node) {
	b.t.Helper()
	b.openNewRun(n, "Send", "received")
	b.awaitEval("date", `document.getElementById("event-receipt-value-0")?.type`)
	b.fillAndClick("Send")
	b.awaitText("Fill this in.")
	b.fillAndClick("Send", "event-receipt-value-0", "0027-01-05", "event-receipt-value-1", "five")
	b.awaitText("The year 0027", "is not a number")
	b.checkLayouts("typed-event")
	b.fillAndClick("Send", "event-receipt-value-0", "2027-01-05", "event-receipt-value-1", "1,10")
	b.awaitText("Receipt(day=datetime.date(2027, 1, 5), total=Decimal('1.10'))")
}

func (b *tab) checkDefaults(button, dry, n, when string) {
	b.t.Helper()
	const texts = `[...document.querySelectorAll(":is(input, select):is([id^=argument-], [id^=field-])")]
		.map((e) => e.selectedOptions?.[0].text ?? e.value).join("|")`
	b.awaitEval("yes|3|2027-01-01|1.000|SOUTH", texts)
	b.fillAndClick(button, dry, "false", n, "1.000", when, "")
	b.awaitText("is ambiguous")
	b.fillAndClick(button, n, "1,5")
	b.awaitText("got False 1.5 None Decimal('1.000') Region.SOUTH")
}

func (b *tab) checkStateEdit(n *e2e.Node) {
	b.t.Helper()
	const shown = `{"day":"2027-01-05","seen":[1],"sum":"1.50","count":4,"byid":{"1":"a"}}`
	const field = `document.querySelector(".state-editor input")?.value`
	b.openNewRun(n, "stored", "remember", "totals")
	b.answerDialogs(false)
	b.eval(`location.hash = "#/state/totals"`)
	b.awaitEval(shown, field)
	b.typeAndPress("Set", "New value as JSON", strings.Replace(shown, "day", "date", 1))
	b.awaitQuestion("removes or replaces: date")
	b.typeAndPress("Set", "New value as JSON", strings.Replace(shown, ":4", ":5", 1))
	b.awaitText("by a user")
	const edited = "datetime.date(2027, 1, 5), 'seen': {1}, 'sum': Decimal('1.50'), 'count': 5, 'byid': {1: 'a'}"
	b.openNewRun(n, edited, "recall")

	b.openNewRun(n, "stored", "remember", "clash")
	b.eval(`location.hash = "#/state/clash"`)
	b.awaitText("History")
	b.typeAndPress("Set", "New value as JSON", "{}")
	b.awaitQuestion("cannot show the value of clash")
}

// checkAnsweredCardStays points at a question on the page of its run while someone else answers it.
func (b *tab) checkAnsweredCardStays(n *e2e.Node) {
	b.t.Helper()
	run := b.openNewRun(n, "Refund 9000 EUR?", "refunds")
	b.awaitEval("2", `document.querySelectorAll(".question .markdown p").length`)
	const secondTop = `document.querySelectorAll(".question")[1]?.getBoundingClientRect().top`
	const first = `document.querySelector(".question").getBoundingClientRect()`
	top := b.eval(secondTop)
	b.call("Input.dispatchMouseEvent", map[string]any{
		"type": "mouseMoved",
		"x":    json.Number(b.eval(first + ".left + 20")),
		"y":    json.Number(b.eval(first + ".top + 20")),
	})
	b.awaitEval("true", `document.querySelector(".question").matches(":hover")`)
	n.ExpectCLI("", "inputs", "respond", run+"/i1", "true")
	b.awaitText("Answered Yes by")
	b.awaitEval(top, secondTop)
	b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 0, "y": 0})
	b.awaitEval("1", `document.querySelectorAll(".question").length`)
}

func (b *tab) checkModelQuestion(n *e2e.Node) {
	b.t.Helper()
	id := b.openNewRun(n, "Which invoice?", "invoice") + "/i1-answer"
	b.awaitText("A whole number, at most 3.")
	answer := func(texts ...string) {
		b.eval(`{
			const inputs = document.getElementById("` + id + `-0").form.querySelectorAll("input, select");
			["` + strings.Join(texts, `", "`) + `"].forEach((text, i) => (inputs[i].value = text));
			inputs[0].form.requestSubmit();
		}`)
	}
	answer("1,10", "2027-01-05", "4", "")
	b.awaitText("This must be at most 3, not 4.", "Choose one.")
	answer("1,10", "2027-01-05", "2", "false")
	b.awaitText("Invoice(total=Decimal('1.1'), due=datetime.date(2027, 1, 5), copies=2, urgent=False)")
}
