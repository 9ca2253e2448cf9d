//go:build e2e

package browser

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestEventsInWebUI checks that the web UI shows the key that a run is waiting for, and can send
// the event.
func TestEventsInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := e2e.StartEventMesh(t, 1).Nodes[0]
	n.ExpectCLI(`^Queued`, "events", "send", "paid:8", `{"note": "<b>nobody</b>"}`)
	n.ExpectCLI(`^Added`, "webhooks", "add", "paid", "--event", "paid:{id}")
	run := n.SubmitOrder("paid", "paid:7")
	page := openTab(t, "http://"+n.Host()+"/")
	page.emulate(1440, 900, "light")
	page.awaitText("Run a workflow")
	visit := func(view string, texts ...string) {
		t.Helper()
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(texts...)
	}
	visit("webhooks", "event paid:{id}", "no events yet")
	visit("run/"+run, "Waiting for an event", "paid:7")
	visit("events", "orders/paid", "paid:8", "<b>nobody</b>")
	visit("events?key=paid:7", "There are no unconsumed events")
	page.awaitText("A whole number")
	page.fillAndClick("Send", "event-paid%3A7-value-0", "12345678901234567890")
	page.awaitText("Sent to run " + run)
	n.ExpectResult(run, `"Payment(amount=12345678901234567890)"`)
	visit("run/"+run, "Payment(amount=")
	page.eval(`document.querySelector("[role=treeitem]").click()`)
	visit("run/"+run, "Attempts", "sent ", `{"amount": 12345678901234567890}`)
	visit("events", "No run is waiting", "paid:8")
	page.answerDialogs(true)
	page.eval(`document.querySelector("td button:last-child").click()`)
	page.awaitText("There are no unconsumed events")
}
