//go:build e2e

package browser

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const automationCode = `
@workflow()
def report(region: str = "eu", limit: int = 10):
    return region

@workflow(on=trigger(lambda state: [] if state.get("done") else state.update(done=True) or ["bad.csv"], every="1s"))
def load(name):
    raise ValueError("no header")
`

// doubleClick clicks twice with the mouse on the place of a button.
func (b *tab) doubleClick(text string) {
	b.t.Helper()
	button := `[...document.querySelectorAll("button")].find((b) => b.innerText === ` + strconv.Quote(text) + `)`
	b.awaitEval("true", "Boolean("+button+")")
	var x, y float64
	rectangle := button + ".getBoundingClientRect()"
	center := b.eval(`((r) => [r.x + r.width / 2, r.y + r.height / 2].join(" "))(` + rectangle + `)`)
	if _, err := fmt.Sscan(center, &x, &y); err != nil {
		b.t.Fatal(err)
	}
	for clicks := 1; clicks <= 2; clicks++ {
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			event := map[string]any{"type": kind, "x": x, "y": y, "button": "left", "clickCount": clicks}
			b.call("Input.dispatchMouseEvent", event)
		}
	}
}

func openAutomation(t *testing.T) (*e2e.Mesh, *e2e.Node, *tab) {
	chromium(t)
	m := e2e.NewMesh(t)
	shopProject(m, automationCode)
	n := m.Add("--repo", "shop")
	m.Ready()
	page := openTab(t, "http://"+n.Host()+"/#/schedules")
	return m, n, page
}

func TestEditingSchedulesInBrowser(t *testing.T) {
	t.Parallel()
	_, n, page := openAutomation(t)
	n.ExpectCLI("", "schedules", "create", "often", "shop/report", "--every", "90s", "-a", "region=us")
	for i := range 11 {
		n.ExpectCLI("", "schedules", "create", fmt.Sprint("yearly", i), "shop/report", "--cron", "0 3 29 2 *")
	}
	page.reload()
	page.awaitText("and so on", `region="us"`)
	page.checkLayouts("schedules")
	page.emulate(375, 900, "light")
	page.awaitEval("true", `document.querySelector("h1").offsetHeight < 30`)
	page.emulate(1280, 900, "light")

	page.eval(`location.hash = "#/schedules?name=often"`)
	page.awaitText("Definition", `region="us"`)
	const when = `document.querySelector("[aria-label=When]").value`
	page.awaitEval("90s", when)
	n.ExpectCLI("", "schedules", "update", "often", "--cron", "30 6 29 2 *")
	page.awaitEval("30 6 29 2 *", when)
	page.tabTo("Time zone")
	n.ExpectCLI("", "schedules", "update", "often", "--cron", "45 7 29 2 *")
	page.typeAndPress("Time zone", "Time zone", "Europe/Berlin")
	page.awaitText("Saved.")
	n.ExpectCLI(`45 7 29 2 \*.*Europe/Berlin`, "schedules", "inspect", "often")
	page.checkLayouts("schedule")

	page.answerDialogs(false)
	page.tabTo("When")
	page.call("Input.insertText", map[string]any{"text": "1"})
	n.ExpectCLI("", "schedules", "update", "often", "--cron", "0 8 29 2 *")
	page.typeAndPress("Save", "When", "0 9 29 2 *")
	page.awaitQuestion(`from "45 7 29 2 *" to "0 8 29 2 *"`)
	n.ExpectCLI(`0 8 29 2 \*`, "schedules", "inspect", "often")

	page.eval(`location.hash = "#/schedules?name=yearly0"`)
	page.awaitText("No runs, or none")
	page.eval(`window.posts = 0; const realFetch = fetch;
	  window.fetch = (url, options) => (options?.method === "POST" && posts++, realFetch(url, options))`)
	page.doubleClick("Run now")
	page.awaitText("Completed")
	page.awaitEval("1", "posts")
}

// A schedule that is deleted and created again keeps its successes only for the same arguments.
func TestBackfillOfRecreatedSchedule(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	shopProject(m, automationCode)
	n := m.Add("--repo", "shop")
	m.Ready()
	create := func(cron, region string) {
		n.ExpectCLI("", "schedules", "create", "morning", "shop/report", "--cron", cron, "-a", "region="+region)
	}
	day := time.Now().AddDate(0, 0, -7).Format(time.DateOnly)
	backfill := []string{"schedules", "backfill", "morning", "--from", day, "--to", day, "--skip-succeeded"}
	create("30 6 * * *", "eu")
	n.ExpectCLI("", backfill...)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out := n.CLI("runs", "list", "--workflow", "shop/report"); !strings.Contains(out.Stdout, "completed") {
			return out.String()
		}
		return ""
	})
	for _, c := range []struct{ cron, region, want string }{
		{"0 7 * * *", "eu", "nothing to run"},
		{"30 6 * * *", "us", "starts 1 run"},
	} {
		n.ExpectCLI("", "schedules", "delete", "morning")
		create(c.cron, c.region)
		if out := n.CLI(append(backfill, "--dry-run")...); !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: %s", c, out)
		}
	}
}

func TestOutcomesOfArchivedRunsInBrowser(t *testing.T) {
	t.Parallel()
	m, n, page := openAutomation(t)
	n.ExpectCLI("", "history", "set", "--archive-after", "1s")
	hook := e2e.Document[struct{ Address, Secret string }](n, "webhooks", "add", "orders", "shop/report")
	m.SendForm(hook.Address, "region=us", 202, "X-Gitlab-Token", hook.Secret)
	n.ExpectCLI("", "webhooks", "pause", "orders")
	m.SendForm(hook.Address, "region=eu", 409, "X-Gitlab-Token", hook.Secret)
	n.ExpectCLI("", "webhooks", "resume", "orders")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		history := e2e.Document[struct{ Workspaces map[string]struct{ Runs int } }](n, "history")
		if history.Workspaces[m.Workspace].Runs < 2 {
			return "the runs are not archived"
		}
		return ""
	})
	page.eval(`location.hash = "#/webhooks"`)
	page.awaitText("refused", "active")
	page.clickText("button", "orders")
	page.awaitText(": completed")
	page.checkLayouts("webhooks")
	page.eval(`location.hash = "#/triggers?name=shop/load"`)
	page.awaitText("Latest runs", "ValueError: no header")

	token := e2e.Document[struct{ ID, Token string }](n, "tokens", "create")
	page.call("Network.enable", nil)
	header := map[string]string{"Authorization": "Bearer " + token.Token}
	page.call("Network.setExtraHTTPHeaders", map[string]any{"headers": header})
	n.ExpectCLI("", "tokens", "revoke", token.ID)
	page.awaitText("You were logged out", "was revoked")
}
