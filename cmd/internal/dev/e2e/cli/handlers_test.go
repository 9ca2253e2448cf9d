//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const shippingModule = `
from coflux import task, workflow

@workflow(on_failure="handle")
def ship(order, token):
    raise ValueError("<" * 300)  # so long in JSON that the burst needs two pages

@task(secrets=["CARRIER_KEY"])
def track():
    pass

@workflow(requires={"handler": True})
def handle(notification):
    with open(%q, "a", buffering=1) as file:
        for event in notification["events"]:
            order, token = event["arguments"]
            file.write(f"{notification['alert']} {order} {token}\n")
`

// Runs fail in a burst and are archived, and the leader dies. Both kinds of handler get each once.
func TestFailureHandlers(t *testing.T) {
	t.Parallel()
	const orders = 90
	m := e2e.StartMesh(t, 3, "--archive-after", "1s")
	n, handled := m.Nodes[0], filepath.Join(m.Dir, "handled")
	project := m.WriteProject("shop", map[string]string{"shipping.py": fmt.Sprintf(shippingModule, handled)})
	const warning = "secret CARRIER_KEY is not set in workspace default, so shipping/track will fail"
	n.ExpectOutput(0, warning, "deploy", project)
	if o := n.CLI("doctor"); !strings.Contains(o.Stdout, warning) {
		t.Errorf("doctor does not name the secret:\n%s", o)
	}
	m.Must(n.Client.SetSecret(t.Context(), m.Workspace, "CARRIER_KEY", "correct-horse"))
	n.ExpectCLI("", "alerts", "create", "ops", "--on", "failed", "--to", "workflow:shipping/handle")

	n.ExpectCLI("", "workspaces", "pause")
	var want []string
	for order := range orders {
		e2e.SubmitNoWait(n, "shipping/ship", fmt.Sprint(order), "correct-horse", "--label", "queue=parcels")
		want = append(want, fmt.Sprint("ops ", order, " ***"), fmt.Sprint("shipping/ship ", order, " ***"))
	}
	n.ExpectOutput(0, "0 running, 90 queued", "queue")
	n.ExpectCLI(`queue=parcels +0 +90 .*\nshipping/ship +0 +90 `, "queue", "--totals")
	m.Nodes[1].ExpectOutput(0, `the newest 5 of \d{2,} entries`, "audit", "--limit", "5")
	n.ExpectCLI("", "workspaces", "resume")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if doc, err := n.Client.QueueTotals(t.Context(), m.Workspace); err != nil || doc.Value.Queues["parcels"] != (client.QueueCounts{}) || m.PackedRuns(n) == 0 {
			return "the runs have not failed, or none is archived"
		}
		return ""
	})
	m.Leader().HardKill()

	// The handlers run on a worker, so that the kill cannot interrupt one.
	n = m.Running()[0]
	m.LaunchWorker(m.Running()[1].Host(), "worker.log", "--deployed", "--name", "helper", "--concurrency", "3", "--provides", "handler")
	n.AwaitOutput(`helper +- +worker +alive +\d\S+ +\d/3 .*shipping`, "nodes")
	if doc := e2e.Document[client.Nodes](n, "nodes"); len(doc.Nodes) != 3 || len(doc.Workers) != 1 {
		t.Errorf("the list has %d nodes and %d workers", len(doc.Nodes), len(doc.Workers))
	}
	n.AwaitOutput(`"cpu": \[\s*\d`, "nodes", "inspect", "helper", "-o", "json")
	slices.Sort(want)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		n.AwaitOutput("Queue is empty", "queue", "--totals")
		data, _ := os.ReadFile(handled)
		if got := slices.Sorted(strings.SplitSeq(strings.TrimSpace(string(data)), "\n")); !slices.Equal(got, want) {
			return fmt.Sprintf("the handlers got %d failures, want %d: %q", len(got), len(want), got)
		}
		return ""
	})
}
