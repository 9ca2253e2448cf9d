//go:build e2e

package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// extremesModule adds ordinary data of unusual sizes and shapes to the sample mesh.
const extremesModule = `
import datetime
import enum

from coflux import File, Prompt, task, workflow


class Region(enum.Enum):
    EU = "eu"
    US = "us"


@workflow(share="office")
def wide_table(
    region: Region = Region.EU,
    since: datetime.datetime | None = None,
    ids: list[int] | None = None,
    prices: File | None = None,
):
    """Sixty columns, and a row with totals."""
    rows = [{f"column_{c}": r * c / 7 for c in range(60)} for r in range(300)]
    return [*rows, {"column_0": "Total", "column_1": float("nan")}]


@task()
def fetch_the_exchange_rates_of_all_subsidiaries_from_the_central_bank(url):
    print(url * 5)
    raise ValueError(f"cannot read {url}")


@workflow()
def reconcile_the_quarterly_statements_of_all_subsidiaries_with_the_general_ledger(url: str):
    return fetch_the_exchange_rates_of_all_subsidiaries_from_the_central_bank(url)


@workflow()
def long_question(url: str):
    return Prompt("Is {url} right?", bool, title="A very long title " * 6)(url=url)


@workflow()
def tick():
    pass
`

const longWorkflow = "extremes/reconcile_the_quarterly_statements_of_all_subsidiaries_with_the_general_ledger"

// addExtremes creates runs and settings with extremesModule, and returns the views that show them.
func addExtremes(n *e2e.Node) (views []string) {
	url := `"https://example.test/` + strings.Repeat("a_long_path_", 20) + `"`
	name := strings.Repeat("long-name-", 6) + "end"
	table := n.ExpectCLI("^R", "submit", "extremes/wide_table")
	failed := e2e.SubmitNoWait(n, longWorkflow, url)
	asking := e2e.SubmitNoWait(n, "extremes/long_question", url)
	n.ExpectCLI("", "schedules", "create", "every-minute", "extremes/tick", "--cron", "* * * * *")
	n.ExpectCLI("", "schedules", "create", "every-90s", "extremes/tick", "--every", "90s")
	n.ExpectCLI("", "schedules", "create", name, longWorkflow, url, "--cron", "0 3 1 1 *")
	n.ExpectCLI("", "env", "set", strings.Repeat("LONG_NAME_", 6)+"="+url)
	return []string{
		"run/" + table, "run/" + failed, "run/" + asking, "log/" + failed, "compare/" + table + "?with=" + failed,
		"workflows/extremes/wide_table", "workflows/" + longWorkflow, "runs?q=example.test",
		"schedules?name=every-minute", "schedules?name=every-90s", "schedules?name=" + name,
	}
}

// trackRequests is a script that defines settled, which waits until every document that the page has
// requested has arrived once, and has been rendered.
const trackRequests = `(() => {
  const loaded = new Set();
  let pending = 0;
  addEventListener("hashchange", () => loaded.clear());
  const realFetch = fetch;
  window.fetch = async (url, options) => {
    const isFirst = !loaded.has(String(url));
    loaded.add(String(url));
    pending += isFirst;
    return realFetch(url, options).finally(() => { pending -= isFirst; });
  };
  window.settled = async () => {
    for (let idle = 0; idle < 6; idle = pending ? 0 : idle + 1) await new Promise((r) => setTimeout(r, 25));
  };
})()`

// findLinks is a script that returns the views that the page links to, by kind. Runs of different
// statuses are different kinds.
const findLinks = `JSON.stringify(Object.fromEntries([...document.querySelectorAll("a[href^='#/']")].map((a) => {
  const view = a.getAttribute("href").slice(2);
  const [path, search] = view.split("?");
  const query = new URLSearchParams(search);
  query.delete("workspace");
  const state = a.querySelector(".state")?.className;
  return [[path.replace(/\/[^/]+/g, "/*"), ...query.keys(), query.get("tab"), state].join(" "), view];
})))`

// brokenText matches what scripts print for a missing value, and the messages of errors in them.
var brokenText = regexp.MustCompile(`.{0,40}(undefined|NaN (ms|s|min|h|days|%)|NaN%|\[object |Invalid Date|` +
	`This part cannot be shown|failed to render).{0,40}`)

// visit opens a view, and checks it for script errors, missing values and layout errors.
func (b *tab) visit(view string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`location.hash = %q; settled()`, "#/"+view))
	b.awaitEval("false", `settled().then(() => document.body.innerText.includes("Loading…"))`)
	problem := ""
	for range 20 { // charts follow a change of size after some frames
		problem = brokenText.FindString(b.eval(`document.body.innerText`)) + b.eval(findLayoutErrors)
		if problem == "" {
			break
		}
		b.eval(`settled()`)
	}
	if problem != "" {
		b.t.Errorf("%s at %s px: %s", view, b.eval(`innerWidth`), problem)
	}
	if len(b.scriptErrors) > 0 {
		b.t.Errorf("script errors in %s:\n%s", view, strings.Join(b.scriptErrors, "\n"))
		b.scriptErrors = nil
	}
}

// crawl visits the views, and one of each kind that can be reached from them. It returns them all.
func (b *tab) crawl(views []string) []string {
	b.t.Helper()
	seen := map[string]bool{}
	for i := 0; i < len(views); i++ {
		b.visit(views[i])
		var links map[string]string
		if err := json.Unmarshal([]byte(b.eval(findLinks)), &links); err != nil {
			b.t.Fatal(err)
		}
		for kind, view := range links {
			if !seen[kind] {
				seen[kind] = true
				views = append(views, view)
			}
		}
	}
	return views
}

// openAs opens a URL with a new token of a role.
func openAs(t *testing.T, n *e2e.Node, role, path string) *tab {
	t.Helper()
	token := e2e.Document[struct{ Token string }](n, "tokens", "create", "--role", role).Token
	page := openTab(t, "http://"+n.Host()+"/healthz")
	page.call("Network.enable", nil)
	page.call("Network.setExtraHTTPHeaders", map[string]any{
		"headers": map[string]string{"Authorization": "Bearer " + token},
	})
	page.call("Page.enable", nil)
	page.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": trackRequests})
	page.call("Page.navigate", map[string]any{"url": "http://" + n.Host() + path})
	return page
}

// TestEveryRoleOnBusyMesh follows the links of the web UI as each role, and compares what it shows with
// the CLI.
func TestEveryRoleOnBusyMesh(t *testing.T) {
	t.Parallel()
	chromium(t)
	n := startSampleNode(t)
	start := append(addExtremes(n), "home")
	for _, role := range []string{"admin", "read", "submit", "worker", "operate"} {
		t.Run(role, func(t *testing.T) {
			page := openAs(t, n, role, "/")
			page.emulate(1440, 900, "light")
			page.awaitText("lisbon")
			views := page.crawl(start)
			t.Logf("visited %d views", len(views))
			if role == "admin" {
				page.checkAppearances(views)
				page.compareWithCLI(n)
			}
		})
	}
	t.Run("desk", func(t *testing.T) {
		page := openAs(t, n, "desk:office", "/do/wide_table")
		page.emulate(390, 800, "dark")
		page.awaitText("Sixty columns")
		page.eval(`document.querySelector("form button.primary").click()`)
		page.awaitText("200 of 301 rows", "Download the table")
		page.awaitEval("true", `document.documentElement.scrollWidth <= innerWidth`)
	})
}

// checkAppearances visits the views on a large screen and on a phone, in different color schemes. With
// -screenshots, it saves them.
func (b *tab) checkAppearances(views []string) {
	b.t.Helper()
	for width, scheme := range map[int]string{1440: "light", 375: "dark"} {
		b.emulate(width, 900, scheme)
		for i, view := range views {
			b.visit(view)
			if *screenshotDir == "" {
				continue
			}
			name := fmt.Sprintf("%d-%02d-%s.png", width, i, regexp.MustCompile(`^\w*`).FindString(view))
			if err := os.WriteFile(filepath.Join(*screenshotDir, name), b.screenshot(), 0o600); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// compareWithCLI checks that the web UI and the CLI agree on the number of runs in each status, on the
// status of the newest one, and on the numbers of failures and questions.
func (b *tab) compareWithCLI(n *e2e.Node) {
	b.t.Helper()
	b.emulate(1440, 900, "light")
	// Both are read again until they agree, because schedules keep starting runs.
	agree := func(view, expression string, want func() string) {
		b.t.Helper()
		b.visit(view)
		e2e.Await(b.t, e2e.WaitTimeout, func() string {
			inCLI := want()
			if got := b.eval(expression); got != inCLI {
				return fmt.Sprintf("%s shows %s, and the CLI %s", view, got, inCLI)
			}
			return ""
		})
	}
	type run struct{ RunID, Status string }
	list := func(args ...string) (runs []run, total string) {
		doc := e2e.Document[struct {
			Runs  []run
			Total int
		}](n, append([]string{"runs", "list"}, args...)...)
		return doc.Runs, fmt.Sprint(doc.Total)
	}
	const shownTotal = `document.querySelector(".matching b")?.textContent.replace(/\D/g, "") ?? "0"`
	for _, status := range []string{"queued", "running", "waiting", "completed", "failed", "cancelled"} {
		agree("runs?q="+status, shownTotal, func() string {
			_, total := list("--status", status)
			return total
		})
		runs, _ := list("--status", status)
		if len(runs) == 0 {
			b.t.Fatalf("no run has the status %s", status)
		}
		id := runs[len(runs)-1].RunID
		currentStatus := func() string {
			runs, _ := list(id)
			return runs[0].Status
		}
		agree("runs?q="+id, `document.querySelector(".row .state")?.classList[1]`, currentStatus)
		agree("run/"+id, `document.querySelector(".run header .state")?.classList[1]`, currentStatus)
	}
	agree("runs?q=failure:open", shownTotal, func() string {
		return fmt.Sprint(e2e.Document[struct{ Total int }](n, "failures").Total)
	})
	agree("questions", `document.querySelectorAll("form[data-input]").length`, func() string {
		return fmt.Sprint(len(e2e.Document[map[string]any](n, "inputs", "list")))
	})
}
