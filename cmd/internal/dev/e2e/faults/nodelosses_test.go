//go:build e2e

package faults

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("risky.py", riskyModule)
	for range 3 {
		m.Add("--repo", "risky")
	}
	m.Ready()
	// voterOf waits for an attempt to start, and returns its node, or nil for a worker.
	voterOf := func(attempt int) *e2e.Node {
		var names []string
		e2e.Await(t, e2e.WaitTimeout, func() string {
			data, _ := os.ReadFile(filepath.Join(m.Code, "attempts"))
			if names = strings.Split(string(data), "\n"); len(names) <= attempt {
				return "the attempt has not started"
			}
			return ""
		})
		if i := slices.IndexFunc(m.Nodes, func(n *e2e.Node) bool { return n.Name == names[attempt-1] }); i >= 0 {
			return m.Nodes[i]
		}
		return nil
	}
	run := e2e.Document[struct{ RunID string }](m.Nodes[0], "submit", "--no-wait", "risky/main").RunID
	victim := voterOf(1)
	n := m.Others(victim)[0]
	startWorker := func() *e2e.Proc {
		worker := m.StartWorker(n.Host(), "risky")
		e2e.Await(t, e2e.WaitTimeout, func() string {
			doc, _ := n.Client.Sessions(t.Context(), m.Workspace)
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
	victim.HardKill()
	if voter := voterOf(2); voter != nil {
		t.Fatalf("the second attempt is on the voter %s", voter.Name)
	}
	startWorker()
	worker.Kill(t)
	if voter := voterOf(3); voter != nil {
		t.Fatalf("the third attempt is on the voter %s", voter.Name)
	}
	if _, err := e2e.AwaitResult(t.Context(), n, m.Workspace, run, e2e.WaitTimeout); err != nil {
		t.Fatal(err)
	}
	shown := n.ExpectCLI(`hog may be crashing its machines`, "runs", "inspect", run)
	report := n.CLI("doctor").Stdout
	if !strings.Contains(report, "note: risky/hog may be crashing") || strings.Contains(shown+report, "main may be crashing") {
		t.Errorf("want only hog to be named:\n%s\n%s", shown, report)
	}
}
