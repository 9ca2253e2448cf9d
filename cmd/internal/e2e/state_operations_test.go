package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A deploy changes neither the value nor the lock queue. The holder and the waiter finish on the
// old version, and a run on the new version queues behind them.
func TestStateAcrossDeploy(t *testing.T) {
	t.Parallel()
	m := newStateMesh(t)
	m.write("pyproject.toml", "[tool.coflux]\nname = 'counters'\nmodules = ['counters']\n")
	n := m.add("--path", t.TempDir())
	m.ready()
	n.expectCLI("", "deploy", m.code)
	n.expectCLI("^Set", "state", "set", "count", "100")
	holder := n.startCounter("add_after_event", "holder")
	n.awaitOutput(holder, "state", "list")
	waiter := n.startCounter("add_after_event", "waiter")
	n.awaitOutput(holder+` \(1 waiting\)`, "state", "list")

	source, err := os.ReadFile(filepath.Join(m.code, "counters.py"))
	if err != nil {
		t.Fatal(err)
	}
	m.write("counters.py", strings.Replace(string(source), "STEP = 1", "STEP = 10", 1))
	n.expectCLI("counters 2", "deploy", m.code)
	newer := n.startCounter("add_after_event", "newer")
	n.awaitOutput(holder+` \(2 waiting\)`, "state", "list")
	n.expectCLI("^100\n$", "state", "get", "count")

	for _, key := range []string{"newer", "waiter", "holder"} {
		n.expectCLI("", "events", "send", key, "true")
	}
	n.expectOutcome(holder, "^101$")
	n.expectOutcome(waiter, "^102$")
	n.expectOutcome(newer, "^112$")
	n.expectCLI("^112\n$", "state", "get", "count")
}

// Neither the holder of a lock nor its waiters delay a drain. They resume on other nodes in the
// same order, and the holder's uncommitted write is applied exactly once.
func TestStateAcrossDrain(t *testing.T) {
	slow(t)
	t.Parallel()
	args := []string{"--repo", "counters", "--drain-timeout", "0s"} // No timeout.
	m := newStateMesh(t)
	first := m.add(args...)
	m.ready()
	holder := first.startCounter("add_after_event", "holder")
	first.awaitOutput(holder, "state", "list")
	waiter := first.startCounter("increment")
	first.awaitOutput(holder+` \(1 waiting\)`, "state", "list")
	last := first.startCounter("increment_without_process")
	first.awaitOutput(holder+` \(2 waiting\)`, "state", "list")

	n := m.add(args...)
	m.add(args...)
	m.ready()
	n.expectCLI("", "nodes", "drain", first.name, "--wait")
	first.gracefulStop()
	n.awaitOutput(holder+` \(2 waiting\)`, "state", "list")
	n.expectFailure("has no value", "state", "get", "count")

	n.expectCLI("", "events", "send", "holder", "true")
	n.expectOutcome(holder, "^1$")
	n.expectOutcome(waiter, "^2$")
	n.expectOutcome(last, "^3$")
	n.expectCLI("^3\n$", "state", "get", "count")
}
