//go:build e2e

package idioms

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestCancellationInsideLibraries(t *testing.T) {
	python := e2e.LibrariesPython()
	if python == "" || exec.Command(python, "-c", "import aiosqlite, gevent, joblib, playwright, sqlalchemy, trio").Run() != nil {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with aiosqlite, gevent, joblib, Playwright, SQLAlchemy and trio")
	}
	source, err := os.ReadFile("testdata/unwinding.py")
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	m.Write("unwinding.py", string(source))
	n := m.Add("--repo", "unwinding", "--python", python, "--kill-grace", "1m")
	m.Ready()
	for _, workflow := range []string{"in_gevent", "in_gevent_with_cleanup", "in_joblib", "in_playwright", "in_sqlalchemy", "in_trio"} {
		run := e2e.SubmitNoWait(n, "unwinding/"+workflow)
		n.AwaitOutput("waiting", "logs", run)
		n.ExpectCLI("", "runs", "cancel", run)
		n.AwaitOutput("finally", "logs", run)
		if log := n.ExpectCLI("", "logs", run); strings.Contains(log, "killed") || strings.Contains(log, "clean-up failed") {
			t.Errorf("%s:\n%s", workflow, log)
		}
	}
}
