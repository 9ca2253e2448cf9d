//go:build e2e

package browser

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const refreshedModule = `
import os
import pathlib

import coflux

HERE = pathlib.Path(__file__).parent


def record(name):
    with open(HERE / "calls", "a") as calls:
        calls.write(name + " ")


@coflux.task(cache=True)
def fetch(i):
    record("fetch")
    return int((HERE.parent / "data").read_text())


@coflux.task
def double(i):  # batched
    return 2 * fetch(i % 2)


@coflux.task(cache=True)
def rate():
    record("rate")
    return 1


@coflux.workflow(cache=True)
def total():
    return sum(double.map(range(4), chunksize=2))


@coflux.workflow(cache=True, durable=True)
def report():
    result = total()
    if (HERE / "crash").exists():
        (HERE / "crash").unlink()
        os._exit(1)
    return result * rate()
`

// TestRefresh corrects the data below cached workflows and a batched map, in a run that crashes,
// and then from the form of the web UI.
func TestRefresh(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("sales.py", refreshedModule)
	n := m.Add("--repo", "sales")
	m.Ready()
	check := func(data, wantResult, wantCalls string, flags ...string) {
		t.Helper()
		m.Write("../data", data) // outside of the project, whose files invalidate the cache
		n.ExpectCLI("^"+wantResult+`\b`, append([]string{"submit", "sales/report", "--result"}, flags...)...)
		calls, _ := os.ReadFile(filepath.Join(m.Code, "calls"))
		if got := strings.TrimSpace(string(calls)); got != wantCalls {
			t.Errorf("with %v, the calls were %q, want %q", flags, got, wantCalls)
		}
		m.Write("calls", "")
	}
	check("1", "8", "fetch fetch rate")
	check("2", "8", "")
	m.Write("crash", "")
	check("2", "16", "fetch fetch", "--refresh-task", "fetch")
	check("3", "16", "")
	check("3", "24", "fetch fetch rate", "--refresh")
	for want, flags := range map[string]string{`cannot refresh "fech"`: "--refresh-task=fech", "is empty": "--refresh-task=", "omit it": "--refresh --refresh-task=rate"} {
		if out := n.CLI(append([]string{"submit", "sales/report"}, strings.Fields(flags)...)...); out.Status == 0 || !strings.Contains(out.Stderr, want) {
			t.Errorf("%s: %s", flags, out)
		}
	}
	if out := n.CLI("submit", "sales/total", "--refresh-task", "rate"); !strings.Contains(out.Stderr, "did not refresh rate") {
		t.Errorf("a task that the workflow does not call: %s", out)
	}

	chromium(t)
	page := openTab(t, "http://"+n.Host()+"/#/workflows/sales/report")
	page.tabTo("Ignore cached results")
	page.typeKey(" ", 32)
	page.typeAndPress("Run", "Only for these tasks", "<b>")
	page.awaitText(`cannot refresh "<b>"`)
	page.checkLayouts("refresh")
	page.typeAndPress("Run", "Only for these tasks", "rate")
	page.awaitText("refreshes rate", "Completed")
	check("4", "24", "rate")
}
