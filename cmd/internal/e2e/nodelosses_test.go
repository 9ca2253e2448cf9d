package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const riskyModule = `
import os, pathlib, time
from coflux import task, workflow

@task
def hog():
    log = pathlib.Path(__file__).with_name("attempts")
    with log.open("a") as f:
        print(os.environ["COFLUX_NODE"], file=f)
    while len(log.read_text().splitlines()) < 3:
        time.sleep(0.1)
    return "survived"

@workflow(durable=True)
def main():
    return hog()
`

// The machines of a task's first two attempts are killed. Only the first is a voter, so the mesh
// keeps its quorum.
func TestCallThatLosesNodesMovesToWorkers(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("risky.py", riskyModule)
	for range 3 {
		m.add("--repo", "risky")
	}
	m.ready()
	// voterOf waits for an attempt to start, and returns its node, or nil for a worker.
	voterOf := func(attempt int) *node {
		var names []string
		await(t, waitTimeout, func() string {
			data, _ := os.ReadFile(filepath.Join(m.code, "attempts"))
			if names = strings.Split(string(data), "\n"); len(names) <= attempt {
				return "the attempt has not started"
			}
			return ""
		})
		if i := slices.IndexFunc(m.nodes, func(n *node) bool { return n.name == names[attempt-1] }); i >= 0 {
			return m.nodes[i]
		}
		return nil
	}
	run := document[struct{ RunID string }](m.nodes[0], "submit", "--no-wait", "risky/main").RunID
	victim := voterOf(1)
	n := m.others(victim)[0]
	startWorker := func() *proc {
		worker := m.startWorker(n.host(), "risky")
		await(t, waitTimeout, func() string {
			doc, _ := n.client.Sessions(t.Context(), m.workspace)
			serving := 0
			for _, s := range doc.Value {
				if len(s.Targets["risky"]) > 0 {
					serving++
				}
			}
			if serving < 4 {
				return "the worker is not serving the module"
			}
			return ""
		})
		return worker
	}

	worker := startWorker()
	victim.hardKill()
	if voter := voterOf(2); voter != nil {
		t.Fatalf("the second attempt is on the voter %s", voter.name)
	}
	startWorker()
	worker.kill(t)
	if voter := voterOf(3); voter != nil {
		t.Fatalf("the third attempt is on the voter %s", voter.name)
	}
	if _, err := awaitResult(t.Context(), n, m.workspace, run, waitTimeout); err != nil {
		t.Fatal(err)
	}
	shown := n.expectCLI(`hog may be crashing its machines`, "runs", "inspect", run)
	report := n.cli("doctor").stdout
	if !strings.Contains(report, "note: risky/hog may be crashing") || strings.Contains(shown+report, "main may be crashing") {
		t.Errorf("want only hog to be named:\n%s\n%s", shown, report)
	}
}
