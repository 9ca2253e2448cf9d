//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// eventVersionModule reports the version of the code that received an event.
const eventVersionModule = `
from coflux import wait_for_event, workflow

@workflow(durable=True)
def receive(key):
    return ["version 1", wait_for_event(key)]
`

// A run that is waiting during a deploy keeps its code and its place in the queue.
func TestEventsAcrossDeploy(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("orders.py", eventVersionModule)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'orders'\nmodules = ['orders']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	n.ExpectCLI("", "deploy", m.Code)
	older := n.SubmitOrder("receive", "k")
	awaitRootResult(n, older, "1", "suspended")
	m.Write("orders.py", strings.Replace(eventVersionModule, "version 1", "version 2", 1))
	n.ExpectCLI("orders 2", "deploy", m.Code)
	newer := n.SubmitOrder("receive", "k")
	awaitEventWaits(n, "k", 2)
	n.ExpectCLI(older, "events", "send", "k", "1")
	n.ExpectCLI(newer, "events", "send", "k", "2")
	n.ExpectResult(older, `["version 1",1]`)
	n.ExpectResult(newer, `["version 2",2]`)
}

// Workflows on a worker can send and receive events. A wait outlives the worker that started it.
func TestEventsOnWorker(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile(e2e.Testdata("events/orders.py"))
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	m.Write("orders.py", string(source))
	n := m.Add()
	m.Ready()
	worker := m.StartWorker(n.Host(), "orders")
	m.AwaitAgents(n, 1)
	n.ExpectResult(n.SubmitOrder("large", "large"), `[300000,"Payment(amount=5)"]`)
	n.ExpectResult(n.SubmitOrder("selects_again", "selects"), `[[0,1],[],[]]`)
	run := n.SubmitOrder("paid", "paid:7")
	awaitRootResult(n, run, "1", "suspended")
	worker.Kill(t)
	n.ExpectCLI(run, "events", "send", "paid:7", `{"amount": 5}`)
	m.StartWorker(n.Host(), "orders")
	n.ExpectResult(run, `"Payment(amount=5)"`)
}

// Files and assets in an event outlive the run that sent them.
func TestEventOutlivesItsSender(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1, "--archive-after", "1s").Nodes[0]
	sender := n.SubmitOrder("send_files", "files")
	n.ExpectResult(sender, "null")
	n.ExpectResult(n.SubmitOrder("asyncio_timeout", "newer"), `["later"]`)
	n.ExpectCLI(`changed`, "history", "set", "--keep-runs", "1", "--yes")
	n.AwaitOutput("was removed", "runs", "inspect", sender, "--no-wait")
	n.ExpectResult(n.SubmitOrder("read_files", "files"), `["a file","an asset"]`)
}

// A secret sent in an event reaches the receiver, but is never shown or stored as plain text.
func TestSecretsInEvents(t *testing.T) {
	t.Parallel()
	m := e2e.StartEventMesh(t, 1)
	n := m.Nodes[0]
	const canary = "canary-5512"
	file := filepath.Join(t.TempDir(), "token")
	m.Must(os.WriteFile(file, []byte(canary), 0o600))
	n.ExpectCLI(`^Set secret`, "secrets", "set", "TOKEN", "--file", file)
	n.ExpectResult(n.SubmitOrder("send_secrets", "secret"), "null")
	responses := n.ExpectCLI(`\*\*\*`, "events", "list", "-o", "json")
	run := n.SubmitOrder("read_secrets", "secret")
	n.ExpectResult(run, `[[11,1,"***"],[11,1000,"***"]]`)
	responses += n.ExpectCLI("", "runs", "inspect", run, "-o", "json") + n.ExpectCLI(`received \*\*\*`, "logs", run)
	n.GracefulStop() // flushes in-memory data to disk
	sources := m.Files()
	sources["a response"] = responses
	for source, text := range sources {
		if strings.Contains(text, canary) {
			t.Errorf("%s contains the secret", source)
		}
	}
}
