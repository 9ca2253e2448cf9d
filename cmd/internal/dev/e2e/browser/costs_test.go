//go:build e2e

package browser

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const costlyModule = `
import time
from pathlib import Path

from coflux import task, workflow


@task()
def load(folder, name):
    """Return the number of tasks that ran concurrently."""
    ballast = b"x" * (200 << 20)
    marker = Path(folder, name)
    marker.touch()
    while Path(folder, "..", "hold").exists():
        time.sleep(0.01)
    running = len(list(Path(folder).iterdir()))
    marker.unlink()
    return ballast and running


@workflow()
def loads(folder, names):
    return max(load.map([folder] * len(names), names))


@workflow()
def outer(folder):
    return loads(folder, ["a", "b"])
`

const costsScript = `
import sys
import coflux

client = coflux.Client(sys.argv[1])
print([(c.name, c.attempts) for c in client.run(sys.argv[2]).costs() if c.memory_highest > 190 << 20], client.costs("node", since="1d")[0].runs)
`

// TestCosts checks that the resource usage of tasks is measured, shown in every interface and
// archived, and that it is used to delay work that would not fit on the node.
func TestCosts(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("costly.py", costlyModule)
	n := m.Add("--repo", "costly", "--resource", "memory=500M", "--concurrency", "8")
	m.Ready()
	root := t.TempDir()
	folder, holdFile := filepath.Join(root, "markers"), filepath.Join(root, "hold")
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	n.ExpectCLI("", "schedules", "create", "nightly", "costly/outer", folder, "--cron", "0 3 * * *")
	n.ExpectCLI("", "schedules", "run", "nightly")
	awaitOutput := func(text string, args ...string) {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if out := n.ExpectCLI("", args...); !strings.Contains(out, text) {
				return out
			}
			return ""
		})
	}
	awaitOutput("costly/outer", "runs", "list", "--status", "completed")

	if err := os.WriteFile(holdFile, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	run := e2e.SubmitNoWait(n, "costly/loads", folder, `["a", "b", "c", "d", "e"]`)
	awaitOutput("of memory before. Other executions are expected to use", "why", run)
	if err := os.Remove(holdFile); err != nil {
		t.Fatal(err)
	}
	if got := m.Value(n, run); got != "1" && got != "2" {
		t.Errorf("%s tasks ran concurrently on a node with memory for two", got)
	}
	n.ExpectCLI(`× 5 .*used (at least )?[12]\d\d\.\dMiB of 500\.0MiB at peak, \S+ of CPU time`, "runs", "inspect", run)

	t.Run("web UI", func(t *testing.T) {
		page := openTab(t, "http://"+n.Host()+"/#/run/"+run)
		page.awaitText("× 5")
		page.eval(`document.querySelectorAll(".step")[1].click()`)
		page.awaitText("MiB of 500.0 MiB")
		page.eval(`location.hash = "#/costs"`)
		page.awaitText("outer costly")
		page.eval(`document.querySelector(".costs tbody a").click()`)
		page.awaitText("Costs for costly/loads")
		page.awaitEval("load costly", `document.querySelector(".costs tbody th")?.textContent`)
		page.eval(`[...document.querySelectorAll(".chip")].find((chip) => chip.textContent === "All columns").click()`)
		page.awaitText("Peak memory", "Median memory", "Written")
	})

	for path, want := range map[string]string{"/metrics": `coflux_task_memory_bytes_bucket{task="costly/load",le="1.34217728e+08"} 0`, "/api/costs.csv?by=task&workspaceId=" + m.Workspace: "\ncostly/load,"} {
		resp, err := http.Get("http://" + n.Host() + path)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		if resp.Body.Close(); !strings.Contains(string(text), want) {
			t.Errorf("%s does not contain %q", path, want)
		}
	}

	n.ExpectCLI("", "history", "set", "--mesh", "--archive-after", "1s")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if w := e2e.Document[client.History](n, "history").Workspaces[m.Workspace]; w == nil || w.Runs < 3 {
			return "the runs are not archived"
		}
		return ""
	})
	rows := e2e.Document[client.Costs](n, "costs", "--by", "person").Rows
	if len(rows) != 2 || rows[0].Attempts+rows[1].Attempts != 10 || rows[0].Name+rows[1].Name != "schedule nightly" || rows[0].Runs+rows[1].Runs != 3 {
		t.Errorf("by person, from the archive: %+v", rows)
	}
	program := exec.Command("python3", "-c", costsScript, n.Host(), run)
	program.Env = append(os.Environ(), "PYTHONPATH="+e2e.Source("pyexec/sdk"), "PYTHONDONTWRITEBYTECODE=1")
	if out, err := program.CombinedOutput(); err != nil || !strings.HasPrefix(string(out), "[('costly/load', 5)] ") {
		t.Errorf("Python: %s %v", out, err)
	}
}
