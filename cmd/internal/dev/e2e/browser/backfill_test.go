//go:build e2e

package browser

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// nightlyModule fails on the 30th until the file "fixed" exists, and logs the times that succeed.
const nightlyModule = `
from pathlib import Path

from coflux import scheduled_time, task, workflow

HERE = Path(__file__).parent


@workflow(schedule="30 2 * * *", timezone="Europe/Berlin")
def report():
    at = scheduled_time()
    if at.month == 3 and at.day == 30 and not (HERE / "fixed").exists():
        raise ValueError("<img src=x onerror=alert(1)>")
    with open(HERE / "times", "a") as times:
        print(at.isoformat(), file=times)


@task(cache=True)
def source():
    with open(HERE / "reads", "a") as reads:
        print("read", file=reads)


@workflow
def greet(name: str):
    source()
    return name
`

// startNightly starts a node whose schedule is paused, so that only the test starts runs.
func startNightly(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.Write("nightly.py", nightlyModule)
	n := m.Add("--repo", "nightly", "--pause-schedules", "--archive-after", "1s")
	m.Ready()
	return m, n
}

func TestScheduleBackfill(t *testing.T) {
	t.Parallel()
	m, n := startNightly(t)
	backfill := func(to string, flags ...string) []string {
		return append([]string{"schedules", "backfill", "nightly/report", "--from", "2025-03-29", "--to", to}, flags...)
	}
	n.ExpectOutput(1, `(?s)starts 3 runs, 1 at a time.*2 of 3 done, 1 failed`, backfill("2025-03-31")...)
	n.ExpectOutput(2, `(?s)2 scheduled times already succeeded.*--yes`, backfill("2025-04-01", "--refresh")...)
	m.Write("fixed", "")
	n.ExpectOutput(0, `(?s)Rerunning 1 failed run.*3 of 3 done`, backfill("2025-03-31")...)
	n.ExpectOutput(0, `(?s)starts 1 run.*leaves out 3 scheduled times.*1 of 1 done`, backfill("2025-04-01")...)
	n.ExpectOutput(2, `(?s)2 scheduled times already succeeded.*--yes`, backfill("2025-03-30")...)
	const want = "2025-03-29T02:30:00+01:00 2025-03-31T02:30:00+02:00 2025-03-30T03:00:00+02:00 2025-04-01T02:30:00+02:00"
	if got := strings.Join(strings.Fields(m.Read("times")), " "); got != want {
		t.Errorf("scheduled times: %s, want %s", got, want)
	}
	n.ExpectCLI("submitted", "schedules", "run", "nightly/report")
	n.ExpectCLI(`(?s)03-30 03:00:00 CEST +R\w+ +failed, in backfill report-2025-03-29-\w+ \(ValueError.*started manually`, "schedules", "inspect", "nightly/report")
	n.ExpectOutput(0, "note: an interval of 1d .* cron expression", "schedules", "create", "daily", "nightly/greet", "Joe", "--every", "1d", "--timezone", "Asia/Tokyo", "--paused")

	for i, c := range [][]string{
		{"backfill", "nightly/greet", "--each", "name=a,b"},
		{"backfill", "nightly/greet", "--each", "name=a,b", "--refresh", "--yes"},
		{"schedules", "backfill", "daily", "--from", "2025-05-01", "--to", "2025-05-02", "--refresh-task", "source"},
	} {
		n.ExpectCLI("2 of 2 done", c...)
		if reads := strings.Count(m.Read("reads"), "read"); reads != i+1 {
			t.Errorf("%v: the cached task has run %d times, want %d", c, reads, i+1)
		}
	}
	n.ExpectOutput(0, "warning: run R.* did not refresh report",
		"backfill", "nightly/greet", "--each", "name=a,b", "--refresh-task", "report", "--yes")
	n.ExpectOutput(0, "1 of 1 done", "backfill", "nightly/report", "--from", "2025-06-01", "--to", "2025-06-01")
	n.ExpectOutput(2, "use --refresh-task", "submit", "nightly/greet", "a", "--refresh", "source")
}

// TestBackfillInWebUI backfills a schedule and retries the failures with the keyboard alone.
func TestBackfillInWebUI(t *testing.T) {
	t.Parallel()
	chromium(t)
	m, n := startNightly(t)
	page := openTab(t, "http://"+n.Host()+"/#/schedules")
	key := func(name string, code int, text string) {
		page.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": name, "windowsVirtualKeyCode": code, "text": text})
		page.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": name, "windowsVirtualKeyCode": code})
	}
	activate := func(text string) {
		t.Helper()
		page.awaitText(text)
		for range 200 {
			if page.eval(`document.activeElement.matches("a, button") && document.activeElement.innerText.trim()`) == text {
				key("Enter", 13, "\r")
				return
			}
			key("Tab", 9, "")
		}
		t.Fatalf("the Tab key does not reach %q", text)
	}
	checkLayout := func() {
		t.Helper()
		for _, width := range []int{390, 1200} {
			page.emulate(width, 900, "light")
			page.awaitEval("true 0", `(document.documentElement.scrollWidth <= innerWidth) + " " + document.querySelectorAll("main img").length`)
		}
	}
	page.awaitText("none: paused")
	activate("nightly/report")
	activate("Backfill…")
	page.awaitEval("from", "document.activeElement.name")
	page.call("Input.insertText", map[string]any{"text": "2025-03-29"})
	key("Tab", 9, "")
	page.call("Input.insertText", map[string]any{"text": "2025-03-31"})
	for range 3 {
		key("Tab", 9, "")
	}
	key(" ", 32, " ") // ignore cached results
	activate("Preview")
	page.awaitText("The backfill starts 3 runs")
	checkLayout()
	activate("Start 3 runs")
	page.awaitText("2 of 3 succeeded, 1 failed", "Refreshes all cached results", "2025-03-30 03:00", "ValueError: <img src=x onerror=alert(1)>")
	checkLayout()
	activate("Home")
	page.awaitText("1 of 3 values failed")
	page.eval(`document.querySelector("main a[href*='schedules?name=report-']").focus()`)
	key("Enter", 13, "\r")
	m.Write("fixed", "")
	activate("Retry failed")
	page.awaitText("3 of 3 succeeded")

	n.ExpectCLI("submitted", "schedules", "run", "nightly/report")
	page.eval(`location.hash = "#/schedules?name=nightly/report"`)
	page.awaitText("started manually", "in backfill report-2025-03-29-")
	checkLayout()

	n.ExpectCLI("Created", "schedules", "create", "often", "nightly/greet", "Joe", "--every", "1s", "--paused")
	page.eval(`location.hash = "#/schedules?name=often"`)
	page.awaitText("missing skipped: paused", "times)")
	activate("Backfill")
	activate("Preview")
	page.awaitText("The backfill starts")
	checkLayout()

	n.ExpectCLI("2 of 2 done", "backfill", "nightly/greet", "--each", "name=<img src=x onerror=alert(1)>,Joe", "--name", "names")
	page.eval(`location.hash = "#/schedules?name=names"`)
	page.awaitText("<img src=x onerror=alert(1)>", "2 of 2 succeeded")
	checkLayout()
}
