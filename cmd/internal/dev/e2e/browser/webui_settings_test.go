//go:build e2e

package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const injectedMarkup = `<img src=x onerror=alert(1)>`

// shopProject writes a project whose module shop has the given code after its imports.
func shopProject(m *e2e.Mesh, code string) {
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	m.Write("shop.py", "import datetime, os, pathlib, time\nimport coflux\nfrom coflux import task, trigger, workflow\n"+code)
}

const shopBase = `
@task(concurrency={"warehouse": 3})
def query():
    return "row " * 50_000

@workflow(secrets=("TLS_KEY",))
def check():
    query()
    return [len(os.environ["TLS_KEY"]), os.environ.get("REGION")]

if os.environ.get("REGION"):
    @workflow(on=trigger(lambda state: [], every="1h"))
    def regional(item):
        pass
`

const shopAutomation = `
@workflow(schedule="0 3 1 1 *")
def yearly():
    pass

@workflow(on=coflux.finished("check"))
def follow():
    pass
`

func expectNotes(t *testing.T, out e2e.Output, notes ...string) {
	t.Helper()
	for _, note := range notes {
		if out.Status != 0 || !strings.Contains(out.Stderr, note) {
			t.Fatalf("%q is missing from %s", note, out)
		}
	}
}

// TestDeployReportsAutomation checks what deploy, rollback and env say about schedules and triggers,
// through a node that does not serve the workspace.
func TestDeployReportsAutomation(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Add()
	m.Add()
	n := m.Add("--workspace", "other")
	m.Ready()
	shopProject(m, shopBase+shopAutomation)
	expectNotes(t, n.CLI("deploy", m.Code), "schedule added: shop/yearly, 0 3 1 1 * (", "trigger added: shop/follow")
	n.ExpectCLI("", "schedules", "pause", "shop/yearly")
	shopProject(m, shopBase)
	expectNotes(t, n.CLI("deploy", m.Code), "schedule removed: shop/yearly", "trigger removed: shop/follow")
	expectNotes(t, n.CLI("rollback", "shop"), "schedule resumed: shop/yearly", "schedule shop/yearly starts paused", "trigger resumed: shop/follow")
	shopProject(m, shopBase+strings.Replace(shopAutomation, "0 3", "0 4", 1))
	expectNotes(t, n.CLI("deploy", m.Code), "schedule changed: shop/yearly, 0 4 1 1 *")
	type changes struct{ Removed []string }
	got := e2e.Document[struct{ Schedules, Triggers changes }](n, "rollback", "shop", "--to", "2")
	if fmt.Sprint(got) != "{{[shop/yearly]} {[shop/follow]}}" {
		t.Errorf("the rollback has removed %v", got)
	}
	if o := n.CLI("env", "set", "REGION=eu"); !regexp.MustCompile(`trigger added: shop/regional|still importing shop`).MatchString(o.Stderr) {
		t.Errorf("a change that adds a trigger: %s", o)
	}
}

// TestSettingsInBrowser makes each change under Deployments and Settings with the keyboard.
func TestSettingsInBrowser(t *testing.T) {
	t.Parallel()
	chromium(t)
	var notifications atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if notifications.Add(1) > 1 {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer receiver.Close()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	shopProject(m, shopBase+shopAutomation)
	n.ExpectCLI("", "deploy", m.Code)
	shopProject(m, shopBase+strings.Replace(shopAutomation[strings.Index(shopAutomation, "@workflow(on"):], "def follow", "def later", 1))
	n.ExpectCLI("", "deploy", m.Code)
	n.ExpectCLI("", "triggers", "pause", "shop/later")
	page := openTab(t, "http://"+n.Host()+"/#/deployments")
	page.awaitText("Earlier versions")
	open := func(view, text string) {
		t.Helper()
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(text)
		page.answerDialogs(true)
	}

	page.typeAndPress("Earlier versions")
	page.typeAndPress("Roll back shop to version 1")
	page.awaitText("Roll shop back to version 1?", "Adds schedule shop/yearly: 0 3 1 1 *", "Removes trigger shop/later")
	page.clickText("dialog button", "Cancel")
	page.answerDialogs(true)
	page.typeAndPress("Roll back shop to version 1")
	page.awaitText("New runs use version 3 of shop", "Schedule resumed: shop/yearly", "Trigger renamed: shop/later to shop/follow")
	page.checkLayouts("deployments")

	open("secrets", "No secrets")
	page.typeAndPress("Set the secret", "Name", "TLS_KEY", "Value", "short")
	page.awaitText("must be at least 8 characters long")
	page.typeAndPress("Set the secret", "Value", "private\nkey \n")
	page.awaitText("Set secret TLS_KEY", "ends with spaces", "Change")
	page.awaitEval("", `document.querySelector("textarea").value`)
	page.checkNotLeaked("private")
	page.checkLayouts("secrets")

	open("environment", "No variables")
	page.answerDialogs(false)
	page.typeAndPress("Set the variable", "Name", "DB_PASSWORD", "Value", "hunter2")
	page.awaitQuestion("can read DB_PASSWORD")
	page.typeAndPress("Set the variable", "Name", "COPY", "Value", "private\nkey ")
	page.awaitQuestion("the value of COPY contains the secret TLS_KEY")
	page.answerDialogs(true)
	page.typeAndPress("Set the variable", "Name", "REGION", "Value", injectedMarkup)
	page.awaitEval("true", `/Trigger added: shop.regional|still importing/.test(document.body.innerText)`)
	page.typeAndPress("Change REGION")
	page.awaitEval(injectedMarkup, `document.activeElement.value`)
	page.checkLayouts("environment")
	page.eval(`document.querySelector("form.change").requestSubmit(); window.locked = document.querySelector("textarea").readOnly`)
	page.awaitEval("true false", `locked + " " + document.querySelector("textarea").readOnly`)
	page.answerDialogs(false)
	page.typeAndPress("Set the variable", "Name", "REGION", "Value", "us")
	page.awaitQuestion("Replace the variable REGION?")
	page.answerDialogs(true)
	n.ExpectCLI(`(?s)12,.*img src`, "submit", "--result", "shop/check")
	page.typeAndPress("Delete REGION")
	page.awaitText("Deleted REGION", "No variables")

	open("limits", "warehouse")
	page.typeAndPress("Set the limit", "Name", injectedMarkup, "Limit", "10/m")
	page.awaitText("no available task uses "+injectedMarkup, "The code uses: warehouse")
	page.answerDialogs(false)
	page.typeAndPress("Set the limit", "Name", injectedMarkup, "Limit", "20")
	page.awaitQuestion("enter a rate, such as 20/m")
	page.answerDialogs(true)
	page.typeAndPress("Change warehouse")
	page.awaitEval("3", `document.activeElement.value`)
	n.ExpectCLI("", "concurrency", "set", "warehouse", "7")
	page.typeAndPress("Set the limit", "Limit", "0")
	page.awaitQuestion(`changed it from "3" to "7"`)
	page.awaitText("At most 0 steps", "0, set ")
	page.checkLayouts("limits")
	page.typeAndPress("Clear warehouse")
	page.awaitText("Cleared the override of warehouse")

	open("alerts", "No alerts")
	page.typeAndPress("Add the alert", "Name", "ops", "Send to", receiver.URL+"/private", "After", injectedMarkup)
	page.awaitText(injectedMarkup + `" is not a valid duration`)
	page.tabTo("Apply to all workspaces")
	for _, kind := range []string{"keyDown", "keyUp"} {
		page.call("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": " ", "text": " ", "windowsVirtualKeyCode": 32})
	}
	page.typeAndPress("Add and test", "After", "2h")
	page.awaitText("Delivered a test notification for ops", "in all workspaces, after 2 h")
	page.typeAndPress("Test ops")
	page.awaitText("was not delivered", "404")
	page.eval(`dialogObserver.disconnect()`)
	page.typeAndPress("Mute ops")
	page.awaitEval("2h", `document.activeElement.value`)
	page.call("Input.dispatchKeyEvent", map[string]any{"type": "rawKeyDown", "key": "Escape", "windowsVirtualKeyCode": 27})
	page.awaitEval("Mute ops", `document.querySelector(".confirmation") ?? document.activeElement.ariaLabel`)
	page.typeAndPress("Mute ops")
	page.typeAndPress("Mute", "For how long", "0s")
	page.awaitText("must be muted for at least a second")
	page.typeAndPress("Mute ops")
	page.typeAndPress("Mute", "For how long", "3h")
	page.answerDialogs(true)
	page.awaitText("Muted alert ops for 3 h", "with reminders every 1 h", "muted until")
	page.checkLayouts("alerts")
	page.typeAndPress("Unmute ops")
	page.awaitText("Unmuted alert ops")
	page.typeAndPress("Delete ops")
	page.awaitText("Deleted alert ops", "No alerts")

	open("storage", "Change retention")
	page.typeAndPress("Change the limits", "Disk limit", "50")
	page.awaitText("Disk limit: use at least 1M")
	page.answerDialogs(false)
	page.typeAndPress("Change the limits", "Disk limit", "50G", "Keep runs for", "1h")
	page.awaitText("must be from one day")
	page.typeAndPress("Change the limits", "Keep runs for", "30d")
	page.awaitText("Changed the retention limits", "30 days")
	n.ExpectCLI(`(?s)30 days.*at most 50.0GiB`, "history")
	page.checkLayouts("storage")
	page.tabTo("Applies to")
	page.call("Input.dispatchKeyEvent", map[string]any{"type": "rawKeyDown", "key": "ArrowDown", "windowsVirtualKeyCode": 40})
	page.typeAndPress("Change the limits", "Workflow", "shop/typo", "Max runs", "5")
	page.awaitText("no current workflow is named shop/typo", "shop/typo in default")
	page.typeAndPress("Clear shop/typo in default")
	page.awaitText("Cleared the limits of shop/typo")
	page.awaitEval("false", `document.querySelector("[aria-label^='Clear shop']") !== null`)
	e2e.Await(t, e2e.WaitTimeout, func() string { // until the run is older than the limit
		page.typeAndPress("Change the limits", "Keep large values", "1s")
		if !strings.Contains(page.eval("questions"), "The large values, files and assets of") {
			return "the preview removes nothing"
		}
		return ""
	})
	page.typeAndPress("Change the limits", "Max runs", "0")
	page.awaitQuestion("This deletes 1 run")

	open("secrets", "TLS_KEY")
	page.typeAndPress("Delete TLS_KEY")
	page.awaitQuestion("It is declared by shop/check")
	page.awaitText("Deleted secret TLS_KEY")
	audit := n.ExpectCLI("", "audit", "-o", "json")
	for _, route := range strings.Fields("rollback preview_rollback set_secret delete_secret change_env set_concurrency clear_concurrency create_alert test_alert delete_alert set_history") {
		if !strings.Contains(audit, route) {
			t.Errorf("the audit log has no entry for %s", route)
		}
	}

	// The operate role does not include the worker role.
	token := e2e.Document[struct{ Token string }](n, "tokens", "create", "--role", "operate").Token
	page.call("Network.enable", nil)
	page.call("Network.setExtraHTTPHeaders", map[string]any{"headers": map[string]string{"Authorization": "Bearer " + token}})
	page.reload()
	for view, role := range map[string]string{"deployments": "worker", "environment": "worker", "alerts": "admin", "storage": "admin"} {
		open(view, "This requires the "+role+" role")
		page.awaitEval("0", `document.querySelectorAll("main form, td button").length`)
	}
	open("secrets", "Set the secret")
}

const choresCode = `
since = coflux.State("since", default=(datetime.date.min, b""))
cursor = coflux.State("cursor", default={})

@workflow()
def advance(day: int):
    old = since.get()
    since.set((datetime.date(2026, 1, day), b"\xff"))
    cursor.set({"page": 12345678901234567890 + day})
    return repr(old)

@workflow()
def paid(key: str):
    return coflux.wait_for_event(key)

@task(concurrency={"the-warehouse-that-is-busy": 1})
def extract(customer, seconds=0):
    time.sleep(seconds)

@task
def load(rows):
    pass

@workflow()
def blocked(customer: str):
    first = extract.submit("first", 600)
    extract.submit(customer).result()
    first.result()

@workflow()
def plain():
    load(load(1))
`

// TestChoresInBrowser restores a state, sends events, and reads why a step is waiting.
func TestChoresInBrowser(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	shopProject(m, choresCode)
	n := m.Add("--repo", "shop", "--concurrency", "4")
	m.Ready()
	start := func(args ...string) string {
		return e2e.Document[struct{ RunID string }](n, append([]string{"submit", "--no-wait"}, args...)...).RunID
	}
	n.ExpectCLI("", "submit", "shop/advance", "1")
	n.ExpectCLI("", "submit", "shop/advance", "2")
	page := openTab(t, "http://"+n.Host()+"/#/state/cursor")
	open := func(view string, texts ...string) {
		t.Helper()
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(texts...)
		page.answerDialogs(true)
	}
	page.awaitEval(`{"page":12345678901234567892}`, `document.querySelector(".state-editor input")?.value`)
	page.typeAndPress("Set")
	page.awaitText("Nothing to set")
	page.tabTo("New value")
	page.call("Input.insertText", map[string]any{"text": " "})
	n.ExpectCLI("", "state", "set", "cursor", "7")
	page.answerDialogs(false)
	page.typeAndPress("Set", "New value", "100")
	page.awaitQuestion("cursor has changed to 7 since")
	open("state/since", "2026-01-02")
	page.typeAndPress("Restore version 1")
	page.awaitText("Restored the value of version 1", "by a user")
	page.checkLayouts("state")
	n.ExpectCLI(`\(datetime.date\(2026, 1, 1\), b'\\+xff'\)`, "submit", "--result", "shop/advance", "3")

	older := start("shop/paid", injectedMarkup)
	open("events", older)
	newer := start("shop/paid", injectedMarkup)
	open("run/"+newer, "Waiting for an event", injectedMarkup)
	page.checkLayouts("event-wait")
	page.typeAndPress("Send", "Value", "1")
	page.awaitQuestion("Run " + older + " has waited longer")
	n.ExpectResult(older, "1")
	page.awaitEval("outcome-area", `document.activeElement.className`)
	open("events", newer)
	page.typeAndPress("Send…")
	page.awaitEval("value "+injectedMarkup, `document.activeElement.name + " " + document.activeElement.form?.key.value`)
	page.checkLayouts("events")
	page.typeAndPress("Send", "Value", "2")
	n.ExpectResult(newer, "2")

	open("run/"+n.ExpectCLI("^R", "submit", "shop/plain")+"?tab=graph", "called after")
	page.awaitEval("1", `document.querySelectorAll(".legend i").length`)
	page.checkLayouts("graph")

	open("run/"+start("shop/blocked", injectedMarkup), "extract")
	page.awaitEval("true", `/onerror.*the-warehouse-that-is-busy/s.test(document.querySelector(".blocked-steps")?.innerText)`)
	page.awaitEval("true", `[...document.querySelectorAll(".step .note")].some((e) => /onerror.*the-warehouse/.test(e.title))`)
	page.checkLayouts("waiting")
}
