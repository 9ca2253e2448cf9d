package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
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
	slow(t)
	m := newMesh(t)
	m.write("orders.py", eventVersionModule)
	m.write("pyproject.toml", "[tool.coflux]\nname = 'orders'\nmodules = ['orders']\n")
	n := m.add("--path", t.TempDir())
	m.ready()
	n.expectCLI("", "deploy", m.code)
	older := n.submitOrder("receive", "k")
	n.awaitRootResult(older, "1", "suspended")
	m.write("orders.py", strings.Replace(eventVersionModule, "version 1", "version 2", 1))
	n.expectCLI("orders 2", "deploy", m.code)
	newer := n.submitOrder("receive", "k")
	n.awaitEventWaits("k", 2)
	n.expectCLI(older, "events", "send", "k", "1")
	n.expectCLI(newer, "events", "send", "k", "2")
	n.expectResult(older, `["version 1",1]`)
	n.expectResult(newer, `["version 2",2]`)
}

// Workflows on a worker can send and receive events. A wait outlives the worker that started it.
func TestEventsOnWorker(t *testing.T) {
	t.Parallel()
	slow(t)
	source, err := os.ReadFile("testdata/events/orders.py")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	m.write("orders.py", string(source))
	n := m.add()
	m.ready()
	worker := m.startWorker(n.host(), "orders")
	m.awaitAgents(n, 1)
	n.expectResult(n.submitOrder("large", "large"), `[300000,"Payment(amount=5)"]`)
	n.expectResult(n.submitOrder("selects_again", "selects"), `[[0,1],[],[]]`)
	run := n.submitOrder("paid", "paid:7")
	n.awaitRootResult(run, "1", "suspended")
	worker.kill(t)
	n.expectCLI(run, "events", "send", "paid:7", `{"amount": 5}`)
	m.startWorker(n.host(), "orders")
	n.expectResult(run, `"Payment(amount=5)"`)
}

// Files and assets in an event outlive the run that sent them.
func TestEventOutlivesItsSender(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1, "--archive-after", "1s").nodes[0]
	sender := n.submitOrder("send_files", "files")
	n.expectResult(sender, "null")
	n.expectResult(n.submitOrder("asyncio_timeout", "newer"), `["later"]`)
	n.expectCLI(`changed`, "history", "set", "--keep-runs", "1")
	n.awaitOutput("was removed", "runs", "inspect", sender, "--no-wait")
	n.expectResult(n.submitOrder("read_files", "files"), `["a file","an asset"]`)
}

// A secret sent in an event reaches the receiver, but is never shown or stored as plain text.
func TestSecretsInEvents(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startEventMesh(t, 1)
	n := m.nodes[0]
	const canary = "canary-5512"
	file := filepath.Join(t.TempDir(), "token")
	m.must(os.WriteFile(file, []byte(canary), 0o600))
	n.expectCLI(`^Set secret`, "secrets", "set", "TOKEN", "--file", file)
	n.expectResult(n.submitOrder("send_secrets", "secret"), "null")
	responses := n.expectCLI(`\*\*\*`, "events", "list", "-o", "json")
	run := n.submitOrder("read_secrets", "secret")
	n.expectResult(run, `[[11,1,"***"],[11,1000,"***"]]`)
	responses += n.expectCLI("", "runs", "inspect", run, "-o", "json") + n.expectCLI(`received \*\*\*`, "logs", run)
	n.gracefulStop() // flushes in-memory data to disk
	sources := m.files()
	sources["a response"] = responses
	for source, text := range sources {
		if strings.Contains(text, canary) {
			t.Errorf("%s contains the secret", source)
		}
	}
}
