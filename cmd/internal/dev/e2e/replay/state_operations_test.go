//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// A deploy changes neither the value nor the lock queue. The holder and the waiter finish on the
// old version, and a run on the new version queues behind them.
func TestStateAcrossDeploy(t *testing.T) {
	t.Parallel()
	m := e2e.NewStateMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'counters'\nmodules = ['counters']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	n.ExpectCLI("", "deploy", m.Code)
	n.ExpectCLI("^Set", "state", "set", "count", "100")
	holder := n.StartCounter("add_after_event", "holder")
	n.AwaitOutput(holder, "state", "list")
	waiter := n.StartCounter("add_after_event", "waiter")
	n.AwaitOutput(holder+` \(1 waiting\)`, "state", "list")

	source, err := os.ReadFile(filepath.Join(m.Code, "counters.py"))
	if err != nil {
		t.Fatal(err)
	}
	m.Write("counters.py", strings.Replace(string(source), "STEP = 1", "STEP = 10", 1))
	n.ExpectCLI("counters 2", "deploy", m.Code)
	newer := n.StartCounter("add_after_event", "newer")
	n.AwaitOutput(holder+` \(2 waiting\)`, "state", "list")
	n.ExpectCLI("^100\n$", "state", "get", "count")

	for _, key := range []string{"newer", "waiter", "holder"} {
		n.ExpectCLI("", "events", "send", key, "true")
	}
	n.ExpectOutcome(holder, "^101$")
	n.ExpectOutcome(waiter, "^102$")
	n.ExpectOutcome(newer, "^112$")
	n.ExpectCLI("^112\n$", "state", "get", "count")
}

// Neither the holder of a lock nor its waiters delay a drain. They resume on other nodes in the
// same order, and the holder's uncommitted write is applied exactly once.
func TestStateAcrossDrain(t *testing.T) {
	t.Parallel()
	args := []string{"--repo", "counters", "--drain-timeout", "0s"} // No timeout.
	m := e2e.NewStateMesh(t)
	first := m.Add(args...)
	m.Ready()
	holder := first.StartCounter("add_after_event", "holder")
	first.AwaitOutput(holder, "state", "list")
	waiter := first.StartCounter("increment")
	first.AwaitOutput(holder+` \(1 waiting\)`, "state", "list")
	last := first.StartCounter("increment_without_process")
	first.AwaitOutput(holder+` \(2 waiting\)`, "state", "list")

	n := m.Add(args...)
	m.Add(args...)
	m.Ready()
	n.ExpectCLI("", "nodes", "drain", first.Name, "--wait")
	first.GracefulStop()
	n.AwaitOutput(holder+` \(2 waiting\)`, "state", "list")
	n.ExpectFailure("has no value", "state", "get", "count")

	n.ExpectCLI("", "events", "send", "holder", "true")
	n.ExpectOutcome(holder, "^1$")
	n.ExpectOutcome(waiter, "^2$")
	n.ExpectOutcome(last, "^3$")
	n.ExpectCLI("^3\n$", "state", "get", "count")
}
