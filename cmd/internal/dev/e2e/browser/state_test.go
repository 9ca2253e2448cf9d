//go:build e2e

package browser

import (
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestStateInWebUI(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1)
	n := m.Nodes[0]
	first := n.StartCounter("increment")
	n.ExpectOutcome(first, "^1$")
	holder := n.StartCounter("increment", "open")
	n.AwaitOutput(holder, "state", "list")
	waiter := n.StartCounter("increment")

	page := openTab(t, "http://"+n.Host()+"/#/runs")
	page.awaitText("increment")
	page.eval(`location.hash = "#/run/` + waiter + `"`)
	page.awaitText("is waiting for state count")
	page.eval(`location.hash = "#/state"`)
	page.awaitText("counters/increment ("+first+")", "Locked by "+holder+", 1 run waiting")
	page.eval(`document.querySelector("tbody th a").click()`)
	page.awaitText("History")
	set := func(text string) {
		page.eval(`(() => { const input = document.querySelector(".page form input"); input.value = ` + strconv.Quote(text) + `; input.dispatchEvent(new Event("input")); })()`)
		page.eval(`new Promise((resolve) => setTimeout(resolve)).then(() => document.querySelector(".page form button").click())`)
	}
	set("7")
	page.awaitText("is locked by run " + holder)
	m.OpenGate("open")
	page.awaitText("Not locked", "counters/increment ("+waiter+")")
	set("seven")
	page.awaitText("not valid JSON")
	page.answerDialogs(true)
	set("12345678901234567890")
	page.awaitText("by a user")
	page.awaitEval("true", `String(/since you began editing/.test(questions))`)
	n.ExpectCLI("^12345678901234567890\n$", "state", "get", "count")
	page.eval(`document.querySelector(".page form button[type=button]").click()`)
	page.awaitText("There is no value", "deleted")
}
