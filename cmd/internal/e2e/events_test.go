package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// startEventMesh starts nodes that serve the module orders.
func startEventMesh(t *testing.T, nodes int, args ...string) *mesh {
	t.Helper()
	source, err := os.ReadFile("testdata/events/orders.py")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	m.write("orders.py", string(source))
	for range nodes {
		m.add(append([]string{"--repo", "orders"}, args...)...)
	}
	m.ready()
	return m
}

func (n *node) submitOrder(target string, args ...string) string {
	n.m.t.Helper()
	return document[struct{ RunID string }](n, append([]string{"submit", "orders/" + target, "--no-wait"}, args...)...).RunID
}

func (n *node) expectResult(run, want string) {
	n.m.t.Helper()
	n.cli("runs", "inspect", "--wait", run)
	if got := compact(n.expectCLI(``, "runs", "result", run)); got != compact(want) {
		n.m.t.Errorf("run %s returned %s, want %s", run, got, want)
	}
}

// awaitEventWaits waits until a key has the given number of open waits.
func (n *node) awaitEventWaits(key string, want int) (events client.Events) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if events = document[client.Events](n, "events", "list", key); events.WaitCount != want {
			return fmt.Sprintf("%s has %d waits, want %d", key, events.WaitCount, want)
		}
		return ""
	})
	return events
}

// awaitRootResult waits until an attempt of a run's workflow has a result of the given type.
func (n *node) awaitRootResult(run, attempt, want string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if e := n.m.document(n, run).Steps[run+":1"].Executions[attempt]; e == nil || e.Result == nil || e.Result.Type != want {
			return fmt.Sprintf("attempt %s of %s has no result of type %s: %+v", attempt, run, want, e)
		}
		return ""
	})
}

// TestEvents sends and receives events on one node.
func TestEvents(t *testing.T) {
	t.Parallel()
	n := startEventMesh(t, 1).nodes[0]

	n.expectCLI(`^Queued event E1: `, "events", "send", "early", `{"a": [1]}`, "--idempotency-key", "k")
	n.expectCLI(`(?m)^early +unconsumed +E1 `, "events", "list")
	n.expectResult(n.submitOrder("plain", "early"), `{"a":[1]}`)
	n.expectCLI(`^Not sent again: event E1 `, "events", "send", "early", "2", "--idempotency-key", "k")
	n.expectResult(n.submitOrder("plain", "early", "0.05"), `"no event 'early' arrived within 0.05s"`)

	run := n.submitOrder("paid", "paid:7")
	n.awaitRootResult(run, "1", "suspended")
	n.expectCLI(`is waiting for the event "paid:7" until `, "why", run)
	n.expectCLI(`^No pending inputs`, "inputs", "list")
	n.expectRefusal("not_found", "inputs", "dismiss", run+"/i1")
	if text := n.m.runDocumentText(n, run); strings.Contains(text, run+"/i1") {
		t.Errorf("the run document shows the wait as an input:\n%s", text)
	}
	n.expectCLI(`^Sent event E2 to run `+run, "events", "send", "paid:7", `{"amount": 5}`)
	n.expectResult(run, `"Payment(amount=5)"`)
	n.expectCLI(`^No unconsumed events`, "events", "list")
}

// TestEventPrograms runs workflows that send their own events, and lose none of them.
func TestEventPrograms(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1).nodes[0]
	for target, want := range map[string]string{
		"race":           `["a0","a1","b0","b1","timeout"]`,
		"race_with_task": `["task",["later"]]`,
		"gives_up":       `["later"]`,
		"crashes":        `[[0,1],[2]]`,
		"checkpointed":   `[[0,1,2],[]]`,
		"batched":        `[0,1,2,3,4,5,6,7]`,
		"batched_waits":  `[0,1,2,3]`,
		"large":          `[300000,"Payment(amount=5)"]`,
		"restarts":       `"after suspend()"`,
	} {
		n.expectResult(n.submitOrder(target, target), want)
	}
	n.expectCLI(`^No unconsumed events`, "events", "list")

	run := n.submitOrder("both", "both")
	n.awaitRootResult(run, "1", "suspended")
	n.expectCLI(`^Sent`, "events", "send", "both.b", "second")
	n.awaitRootResult(run, "2", "suspended")
	n.expectCLI(`^Sent`, "events", "send", "both.a")
	n.expectResult(run, `[null,"second"]`)

	n.expectCLI(`^Queued`, "events", "send", "typo", `{"amount": "five"}`)
	n.expectResult(n.submitOrder("paid", "typo"),
		`["the event 'typo' has the value {'amount': 'five'}, which is not a valid Payment: the field 'amount' is 'five', not int",{"amount":"five"}]`)

	cancelled := n.submitOrder("paid", "next")
	n.awaitRootResult(cancelled, "1", "suspended")
	older := n.submitOrder("plain", "next")
	n.awaitEventWaits("next", 2)
	younger := n.submitOrder("plain", "next")
	n.awaitEventWaits("next", 3)
	n.expectCLI(`cancelled`, "runs", "cancel", cancelled)
	n.expectCLI(older, "events", "send", "next", "1")
	n.expectCLI(younger, "events", "send", "next", "2")
	n.expectResult(older, "1")
	n.expectResult(younger, "2")
}

// TestEventReruns checks which outcomes of waits a rerun keeps, also after its run was archived.
func TestEventReruns(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1, "--archive-after", "1s").nodes[0]
	n.expectCLI(`^Queued`, "events", "send", "late.first", "kept")
	uncaught, handled, forgotten := n.submitOrder("too_late", "late"), n.submitOrder("compensates", "handled"), n.submitOrder("compensates", "forgotten")
	for _, run := range []string{uncaught, handled, forgotten} {
		n.awaitRootResult(run, "1", "error")
	}
	for _, key := range []string{"late", "handled", "forgotten"} {
		n.expectCLI(`^Queued`, "events", "send", key, "arrived")
	}
	await(t, waitTimeout, func() string {
		if packed := n.m.packedRuns(n); packed < 3 {
			return fmt.Sprintf("%d runs are archived", packed)
		}
		return ""
	})
	n.expectCLI(``, "runs", "rerun", uncaught, "--no-wait")
	n.expectCLI(``, "runs", "rerun", handled, "--no-wait")
	n.expectCLI(``, "runs", "rerun", forgotten, "--no-wait", "--keep-failures=false")
	n.expectCLI(`^\[\s*"kept",\s*"arrived"\s*\]\n$`, "runs", "result", uncaught)
	n.expectCLI(`^"refunded"\n$`, "runs", "result", handled)
	n.expectCLI(`^"arrived"\n$`, "runs", "result", forgotten)
	if events := n.awaitEventWaits("", 0); events.PendingCount != 1 || events.Pending[0].Key != "handled" {
		t.Errorf("the unconsumed events are %+v, want only handled", events.Pending)
	}
}
