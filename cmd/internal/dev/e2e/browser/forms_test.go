//go:build e2e

package browser

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const formsModule = `
import enum
from datetime import date, datetime
from decimal import Decimal
from typing import Annotated

from coflux import File, Prompt, State, workflow


class Level(enum.Enum):
    LOW = 1
    HIGH = 2


@workflow()
def load(
    sales: File,
    level: Level,
    days: list[date],
    since: datetime | None = None,
    copies: Annotated[int, range(1, 6)] = 1,
    delete=None,
):
    return f"{sales.name} {level.name} {days[0].day} {since} {copies} delete={delete!r}"


@workflow()
def ratios():
    rows = [{f"c{i}": i for i in range(53)}]
    return [*rows, {"c0": float("nan"), "c1": float("-inf")}]


cursor = State("cursor", default={})


@workflow()
def advance():
    value = cursor.get()
    if not value:
        cursor.set({"day": date(2027, 1, 5), "seen": {1}, "pair": (Decimal("1.10"), 2), "n": 1})
    return repr(value)


@workflow()
def promote():
    State("levels", default={}).set({"ann": Level.LOW, "n": 1})


@workflow()
def split(total: float, parts: int):
    return f"{total / parts} each"


@workflow()
def refunds():
    refund = Prompt("Refund {amount} EUR?", bool)
    handles = [refund.submit(amount=81), refund.submit(amount=9000)]
    return [handle.result() for handle in handles]


@workflow()
def survey():
    code = Prompt("Which code?", schema={"type": "string", "pattern": "^[A-Z]+$"}).submit()
    stars = Prompt("How many stars?", schema={"type": "integer", "maximum": 5}).submit()
    return f"{code.result()} has {stars.result()}"
`

func TestForms(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("forms.py", formsModule)
	n := m.Add("--repo", "forms")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/workflows/forms/load")
	page.checkStartForm()
	page.checkStateTypes(n)
	page.checkTypedRepair(n)
	page.checkQuestionsStayInPlace(n)
	page.checkAnswersAreValidated(n)

	page.eval(`location.href = "/do/ratios"`)
	page.fillAndClick("Start")
	page.awaitText("c52", "NaN", "-Infinity", "Download the table")
	page.fillAndClick("Open the run and its logs")
	page.awaitText("Completed in", "NaN")
}

func (b *tab) checkStartForm() {
	b.t.Helper()
	b.awaitText("A whole number, from 1 to 5.")
	b.awaitEval("choose,LOW,HIGH", `[...document.getElementById("argument-1").options].map((o) => o.text).join()`)
	b.awaitEval("datetime-local", `document.getElementById("argument-3").type`)
	b.fillAndClick("Run", "argument-2", "31.12.2026", "argument-4", "9", "argument-5", "False")
	b.awaitText("Choose a file.", "Choose one.", "This must be from 1 to 5, not 9.", "in JSON, write false")

	path := filepath.Join(b.t.TempDir(), "sales.csv")
	if err := os.WriteFile(path, []byte("amount\n1\n"), 0o600); err != nil {
		b.t.Fatal(err)
	}
	b.chooseFiles("argument-0", path)
	b.awaitText("sent")
	b.checkLayouts("start-form")
	b.fillAndClick("Run", "argument-1", `\"HIGH\"`, "argument-4", "2", "argument-5", "true")
	b.awaitText("sales.csv HIGH 31 None 2 delete=True")

	b.clickText("a", "Run again…")
	b.awaitText("from the earlier run")
	b.fillAndClick("Run", "argument-3", "2026-12-24T10:00", "argument-5", "no way")
	b.awaitText("sales.csv HIGH 31 2026-12-24 10:00:00 2 delete='no way'")

	b.clickText("a", "Run again…")
	b.clickText("summary", "Run it on a schedule")
	b.fillAndClick("Create the schedule")
	b.awaitEval("#/schedules", `location.hash.split("?")[0]`)
	b.awaitText("sales.csv")

	b.eval(`history.back()`)
	b.clickText("summary", "Add another schedule")
	b.answerDialogs(false)
	b.eval(`{
		const name = document.getElementById("schedule-name");
		name.value = "second";
		name.dispatchEvent(new Event("input"));
	}`)
	b.clickText("button", "Create the schedule")
	b.awaitQuestion("is already scheduled with these arguments")
}

func (b *tab) checkStateTypes(n *e2e.Node) {
	b.t.Helper()
	advance := func() string {
		return e2e.Document[struct{ RunID string }](n, "submit", "forms/advance", "--no-wait").RunID
	}
	n.ExpectOutcome(advance(), "{}")
	b.eval(`location.hash = "#/state/cursor"`)
	b.awaitText("History")
	b.typeAndPress("Set", "New value", `{"day":"2027-01-05","seen":[1,2],"pair":["1.10",2],"n":5}`)
	b.awaitText("by a user")
	n.ExpectOutcome(
		advance(),
		`'day': datetime.date\(2027, 1, 5\), 'seen': {1, 2}, 'pair': \(Decimal\('1.10'\), 2\), 'n': 5`,
	)

	n.ExpectCLI("", "submit", "forms/promote")
	b.eval(`location.hash = "#/state/levels"`)
	b.awaitText("ann")
	b.answerDialogs(true)
	b.typeAndPress("Set", "New value", `{"ann":1,"n":2}`)
	b.awaitQuestion("Replace Python objects with plain values?")
}

func (b *tab) checkTypedRepair(n *e2e.Node) {
	b.t.Helper()
	run := e2e.Document[struct{ RunID string }](n, "submit", "forms/split", "1", "0", "--no-wait").RunID
	b.eval(`location.hash = "#/run/` + run + `"`)
	b.awaitText("ZeroDivisionError")
	b.eval(`document.querySelector("[role=tree]").focus()`)
	b.press("Home")
	b.clickText("button", "Change arguments…")
	b.awaitText("A whole number.")
	b.fillAndClick("Run the step", "repair-1", "1.200", "repair-2", "2")
	b.awaitText("is ambiguous")
	b.fillAndClick("Run the step", "repair-1", "1,5")
	b.awaitText("0.75 each")
}

// checkQuestionsStayInPlace points at a question while someone else answers it.
func (b *tab) checkQuestionsStayInPlace(n *e2e.Node) {
	b.t.Helper()
	run := e2e.Document[struct{ RunID string }](n, "submit", "forms/refunds", "--no-wait").RunID
	b.eval(`location.hash = "#/questions"`)
	b.awaitText("Refund 81 EUR?", "Refund 9000 EUR?")
	b.awaitEval("2", `document.querySelectorAll(".question .markdown p").length`)
	const secondTop = `document.querySelectorAll(".question")[1].getBoundingClientRect().top`
	top := b.eval(secondTop)
	b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 400, "y": 120})
	b.awaitEval("true", `document.querySelector(".question").matches(":hover")`)
	n.ExpectCLI("", "inputs", "respond", run+"/i1", "true")
	b.awaitText("Answered Yes by")

	b.fillAndClick("No")
	b.awaitText("“Refund 9000 EUR?”: answering No")
	b.awaitText("Answered No by", "No runs are waiting for an answer")
	b.awaitEval(top, secondTop)
	b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 0, "y": 0})
	b.awaitEval("0", `document.querySelectorAll(".question").length`)
}

func (b *tab) checkAnswersAreValidated(n *e2e.Node) {
	b.t.Helper()
	run := e2e.Document[struct{ RunID string }](n, "submit", "forms/survey", "--no-wait").RunID
	b.eval(`location.hash = "#/run/` + run + `"`)
	b.awaitText("Which code?", "A whole number, at most 5.")
	answer := func(input, text string) {
		b.eval(`{
			const input = document.getElementById("` + run + input + `-answer");
			input.value = "` + text + `";
			input.form.requestSubmit();
		}`)
	}
	answer("/i1", "")
	answer("/i2", "9")
	b.awaitText("Fill this in.", "This must be at most 5, not 9.")
	answer("/i1", "abc")
	b.awaitText("does not match pattern")
	b.awaitEval("null", `String(document.querySelector(".toasts"))`)
	b.checkLayouts("questions")
	answer("/i1", "ABC")
	answer("/i2", "4")
	b.awaitText("ABC has 4")
}
