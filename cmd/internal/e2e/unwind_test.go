package e2e

import (
	"slices"
	"strings"
	"testing"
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

func startUnwindMesh(t *testing.T) (*mesh, *node) {
	m := newMesh(t)
	m.write("unwind.py", unwindModule)
	n := m.add("--repo", "unwind", "--kill-grace", "10m", "--concurrency", "16")
	m.ready()
	return m, n
}

// awaitEffects waits until the tokens have exactly these events, in this order.
func (m *mesh) awaitEffects(want string, tokens ...string) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		var events []string
		for _, e := range m.effects() {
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
	first := submitNoWait(n, "unwind/call", `"first"`, `"never"`)
	m.awaitStart("first")
	n.expectCLI(``, "runs", "cancel", first)
	n.awaitMention("cleaning up first", "logs", first)
	n.awaitMention(`@workflow(cleanup="5m")`, "logs", first)

	m.openGate("second")
	second := submitNoWait(n, "unwind/call", `"second"`, `""`)
	n.awaitMention("warehouse", "why", second) // the limit is held during the clean-up
	m.openGate("first")
	m.awaitEffects("start finally end start finally end", "first", "second")
	n.awaitFailure(first, "cancelled")

	for _, target := range []string{"stream", "awaiting"} {
		m.openGate(target)
		run := submitNoWait(n, "unwind/"+target, `"`+target+`"`)
		m.awaitStart(target)
		n.expectCLI(``, "runs", "cancel", run)
		m.awaitEffects("start finally end", target)
	}
	n.expectCLI(``, "nodes", "drain", n.name, "--wait") // all processes have exited
}

func TestUnwindAfterTimeout(t *testing.T) {
	t.Parallel()
	m, n := startUnwindMesh(t)
	runs := map[string]string{}
	for _, target := range []string{"retry", "batch", "impatient"} {
		runs[target] = submitNoWait(n, "unwind/"+target, `"`+target+`"`)
	}
	for target, run := range runs {
		n.awaitMention("cleaning up "+target, "logs", run)
	}
	n.expectCLI(``, "submit", "unwind/pause") // a wrong retry or suspension would happen meanwhile
	for target := range runs {
		m.awaitEffects("start finally", target)
		m.openGate(target)
	}
	for _, target := range []string{"retry", "batch"} {
		m.awaitValue(n, runs[target])
		m.awaitEffects("start finally end start finally end", target)
	}
	n.awaitRootResult(runs["impatient"], "1", "timeout")
}

func TestRunThatContinuesDoesNotUnwind(t *testing.T) {
	t.Parallel()
	m, n := startUnwindMesh(t)
	m.awaitSuspended(n, "sleeping", submitNoWait(n, "unwind/sleeping", `"sleeping"`))
	run := submitNoWait(n, "unwind/asking", `"asking"`)
	n.awaitEventWaits("never", 1)
	n.expectCLI(``, "nodes", "drain", n.name, "--wait")
	m.awaitSuspended(n, "asking", run)
	m.awaitEffects("start start", "sleeping", "asking")
}
