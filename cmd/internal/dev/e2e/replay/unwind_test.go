//go:build e2e

package replay

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const unwindModule = `
import contextlib, time
import coflux, flows
from coflux import task, workflow


@contextlib.contextmanager
def cleaning(token):
    try:
        flows.effect("start", token)
        yield
    finally:
        print("cleaning up", token)
        flows.effect("finally", token)
        flows.wait_for_gate(token)
        flows.effect("end", token)


@task(concurrency={"warehouse": 1})
def limited(token, gate):
    with cleaning(token):
        flows.wait_for_gate(gate)


@workflow
def call(token, gate):
    try:
        limited(token, gate)
    except coflux.Interrupted:
        flows.leaf(token, "")


@task(timeout=3, retries=1)
def retried(token):
    if token:
        with cleaning(token):
            flows.wait_for_gate(token)


@workflow
def retry(token):
    retried(token)


@workflow
def batch(token):
    retried.map(["", token, ""], chunksize=3)


@workflow(timeout=3)
def impatient(token):
    with cleaning(token), coflux.suspense(4):
        coflux.next_event("never").result()


@workflow
def pause():
    time.sleep(2)


@task
def numbers(token):
    with cleaning(token):
        while True:
            yield 1


@workflow
def stream(token):
    for _ in numbers(token):
        time.sleep(3600)


@workflow(durable=True)
async def awaiting(token):
    with cleaning(token):
        await flows.leaf.submit(token + ".1", "never")


@workflow(durable=True)
def sleeping(token):
    with cleaning(token):
        coflux.sleep("1d")


@workflow(durable=True)
def asking(token):
    with cleaning(token):
        coflux.next_event("never").result()
`

func startUnwindMesh(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.Write("unwind.py", unwindModule)
	n := m.Add("--repo", "unwind", "--kill-grace", "10m", "--concurrency", "16")
	m.Ready()
	return m, n
}

// awaitEffects waits until the tokens have exactly these events, in this order.
func awaitEffects(m *e2e.Mesh, want string, tokens ...string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		var events []string
		for _, e := range m.Effects() {
			if slices.Contains(tokens, e.Token) {
				events = append(events, e.Event)
			}
		}
		if got := strings.Join(events, " "); got != want {
			return tokens[0] + " has the effects " + got + ", want " + want
		}
		return ""
	})
}

func TestUnwindAfterCancellation(t *testing.T) {
	t.Parallel()
	m, n := startUnwindMesh(t)
	first := e2e.SubmitNoWait(n, "unwind/call", `"first"`, `"never"`)
	m.AwaitStart("first")
	n.ExpectCLI(``, "runs", "cancel", first)
	n.AwaitMention("cleaning up first", "logs", first)
	n.AwaitMention(`@workflow(cleanup="5m")`, "logs", first)

	m.OpenGate("second")
	second := e2e.SubmitNoWait(n, "unwind/call", `"second"`, `""`)
	n.AwaitMention("warehouse", "why", second) // the limit is held during the clean-up
	m.OpenGate("first")
	awaitEffects(m, "start finally end start finally end", "first", "second")
	n.AwaitFailure(first, "cancelled")

	for _, target := range []string{"stream", "awaiting"} {
		m.OpenGate(target)
		run := e2e.SubmitNoWait(n, "unwind/"+target, `"`+target+`"`)
		m.AwaitStart(target)
		n.ExpectCLI(``, "runs", "cancel", run)
		awaitEffects(m, "start finally end", target)
	}
	n.ExpectCLI(``, "nodes", "drain", n.Name, "--wait") // all processes have exited
}

func TestUnwindAfterTimeout(t *testing.T) {
	t.Parallel()
	m, n := startUnwindMesh(t)
	runs := map[string]string{}
	for _, target := range []string{"retry", "batch", "impatient"} {
		runs[target] = e2e.SubmitNoWait(n, "unwind/"+target, `"`+target+`"`)
	}
	for target, run := range runs {
		n.AwaitMention("cleaning up "+target, "logs", run)
	}
	n.ExpectCLI(``, "submit", "unwind/pause") // a wrong retry or suspension would happen meanwhile
	for target := range runs {
		awaitEffects(m, "start finally", target)
		m.OpenGate(target)
	}
	for _, target := range []string{"retry", "batch"} {
		m.AwaitValue(n, runs[target])
		awaitEffects(m, "start finally end start finally end", target)
	}
	awaitRootResult(n, runs["impatient"], "1", "timeout")
}

func TestRunThatContinuesDoesNotUnwind(t *testing.T) {
	t.Parallel()
	m, n := startUnwindMesh(t)
	awaitSuspended(m, n, "sleeping", e2e.SubmitNoWait(n, "unwind/sleeping", `"sleeping"`))
	run := e2e.SubmitNoWait(n, "unwind/asking", `"asking"`)
	awaitEventWaits(n, "never", 1)
	n.ExpectCLI(``, "nodes", "drain", n.Name, "--wait")
	awaitSuspended(m, n, "asking", run)
	awaitEffects(m, "start start", "sleeping", "asking")
}
