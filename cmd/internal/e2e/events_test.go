package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// startEventMesh starts nodes that serve the orders module.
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
	n.expectCLI(`waiting .* event paid:7\n`, "queue")
	n.expectCLI(run+` .* awaiting event .* event paid:7\n`, "runs", "list", "--status", "queued")
	if o := n.cli("runs", "inspect", run); !strings.Contains(o.stdout, `Waiting for the event "paid:7"`) {
		t.Errorf("'runs inspect' does not name the event:\n%s", o)
	}
	n.expectCLI(`^No pending inputs`, "inputs", "list")
	n.expectRefusal("not_found", "inputs", "dismiss", run+"/i1")
	if text := n.m.runDocumentJSON(n, run); strings.Contains(text, run+"/i1") {
		t.Errorf("the run document shows the wait as an input:\n%s", text)
	}
	n.expectCLI(`^Sent event E2 to run `+run, "events", "send", "paid:7", `{"amount": 5}`)
	n.expectResult(run, `"Payment(amount=5)"`)
	n.expectCLI(`^No unconsumed events`, "events", "list")
}

// TestEventWorkflows runs workflows that send their own events, and checks that no event is lost.
func TestEventWorkflows(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1).nodes[0]
	for target, want := range map[string]string{
		"race":                  `["a0","a1","b0","b1","timeout"]`,
		"race_with_task":        `["task",["later"]]`,
		"asyncio_timeout":       `["later"]`,
		"returns_during_sleep":  `"in time"`,
		"cancels_loser":         `"refunded"`,
		"crashes":               `[[0,1],[2]]`,
		"checkpointed":          `[[0,1,2],[]]`,
		"batched":               `[0,1,2,3,4,5,6,7]`,
		"batched_waits":         `[0,1,2,3]`,
		"large":                 `[300000,"Payment(amount=5)"]`,
		"restarts":              `"after suspend()"`,
		"mistyped":              `[5,"refused",[6]]`,
		"polls":                 `"polled"`,
		"polls_durably":         `"polled"`,
		"pays_late":             `["refunded",["shipped"]]`,
		"pays_late_async":       `["refunded",["shipped"]]`,
		"selects_again":         `[[0,1],[],[]]`,
		"selects_after_suspend": `[[0,1],[],[]]`,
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

	cancelledRun := n.submitOrder("paid", "next")
	n.awaitRootResult(cancelledRun, "1", "suspended")
	older := n.submitOrder("plain", "next")
	n.awaitEventWaits("next", 2)
	newer := n.submitOrder("plain", "next")
	n.awaitEventWaits("next", 3)
	n.expectCLI(`cancelled`, "runs", "cancel", cancelledRun)
	n.expectCLI(older, "events", "send", "next", "1")
	n.expectCLI(newer, "events", "send", "next", "2")
	n.expectResult(older, "1")
	n.expectResult(newer, "2")
}

// TestEventReruns checks which event wait outcomes a rerun preserves, even after the run has been
// archived.
func TestEventReruns(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1, "--archive-after", "1s").nodes[0]
	n.expectCLI(`^Queued`, "events", "send", "late.first", "kept")
	uncaughtRun, handledRun, discardedRun := n.submitOrder("wait_times_out", "late"), n.submitOrder("compensates", "handled"), n.submitOrder("compensates", "discarded")
	for _, run := range []string{uncaughtRun, handledRun, discardedRun} {
		n.awaitRootResult(run, "1", "error")
	}
	for _, key := range []string{"late", "handled", "discarded"} {
		n.expectCLI(`^Queued`, "events", "send", key, "arrived")
	}
	await(t, waitTimeout, func() string {
		if packed := n.m.packedRuns(n); packed < 3 {
			return fmt.Sprintf("%d runs are archived", packed)
		}
		return ""
	})
	n.expectCLI(``, "runs", "rerun", uncaughtRun, "--no-wait")
	n.expectCLI(``, "runs", "rerun", handledRun, "--no-wait")
	n.expectCLI(``, "runs", "rerun", discardedRun, "--no-wait", "--keep-failures=false")
	n.expectCLI(`^\[\s*"kept",\s*"arrived"\s*\]\n$`, "runs", "result", uncaughtRun)
	n.expectCLI(`^"refunded"\n$`, "runs", "result", handledRun)
	n.expectCLI(`^"arrived"\n$`, "runs", "result", discardedRun)
	if events := n.awaitEventWaits("", 0); events.PendingCount != 1 || events.Pending[0].Key != "handled" {
		t.Errorf("unconsumed events = %+v, want only the one with the key 'handled'", events.Pending)
	}
}

// TestFirstEventWins sends events while the run cannot resume, in the reverse of the order in which
// its select lists them.
func TestFirstEventWins(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1).nodes[0]
	run, cancelledRun := n.submitOrder("first", "k"), n.submitOrder("paid", "paid:7")
	n.awaitRootResult(run, "1", "suspended")
	n.awaitRootResult(cancelledRun, "1", "suspended")
	n.expectCLI(``, "workspaces", "pause")
	for _, key := range []string{"k.cancel", "k.paid", "paid:7"} {
		n.expectCLI(`^Sent`, "events", "send", key, "1")
	}
	n.expectCLI(`cancelled`, "runs", "cancel", cancelledRun)
	n.expectCLI(``, "workspaces", "resume")
	n.expectResult(run, `["k.cancel",[1]]`)
	n.expectResult(n.submitOrder("plain", "paid:7"), "1")
}

// TestEventWebhook sends events with signed requests.
func TestEventWebhook(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1).nodes[0]
	n.expectRefusal("bad_request", "webhooks", "add", "bad", "--event", "paid:{id")
	n.expectRefusal("bad_request", "webhooks", "add", "bad", "orders/plain", "--event", "paid")
	hook := document[struct{ Address, Secret string }](n, "webhooks", "add", "paid", "--event", "paid:{order.id}", "--signature", "X-Signature", "--id", "body:id")
	n.expectRefusal("bad_request", "webhooks", "update", "paid", "--event", "")
	post := func(body, secret string, status int, want string) {
		t.Helper()
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(body))
		if got := n.m.sendForm(hook.Address, body, status, "X-Signature", hex.EncodeToString(mac.Sum(nil))); !strings.Contains(got, want) {
			t.Errorf("POST %s: got %s, want %s", body, got, want)
		}
	}
	const body = `{"id":"d1","order":{"id":7}}`
	run := n.submitOrder("plain", "paid:7")
	n.awaitEventWaits("paid:7", 1)
	post(body, "another secret", http.StatusUnauthorized, "unauthorized")
	post(`{"id":"d0"}`, hook.Secret, http.StatusBadRequest, "field order.id")
	post(body, hook.Secret, http.StatusOK, `{"runId":"`+run+`","repeated":false,"eventId":"E1"}`)
	n.expectResult(run, body)
	n.expectCLI(`paid +event paid:\{order.id\} +active .* sent an event`, "webhooks", "list")
	n.expectCLI(`Paused`, "webhooks", "pause", "paid")
	post(body, hook.Secret, http.StatusOK, `"repeated":true,"eventId":"E1"`)
	post(`{"id":"d2","order":{"id":7}}`, hook.Secret, http.StatusConflict, "paused")
	n.expectCLI(`^No unconsumed events`, "events", "list")
}

const eventClient = `
import decimal, pathlib, sys
import coflux

client = coflux.Client(sys.argv[1])
pathlib.Path("note.txt").write_text("a file " * 10_000)
print(client.send_event("file", coflux.File("note.txt")), client.send_event("exact", decimal.Decimal("1.50")),
      client.with_key("k").send_event("once", 1), client.send_event("once", 2, idempotency_key="k"))
`

// TestEventsInBackups checks that an open wait and pending events sent by the Python client survive
// a backup and restore.
func TestEventsInBackups(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startEventMesh(t, 1)
	n := m.nodes[0]
	sdk, err := filepath.Abs("../../../pyexec/sdk")
	m.must(err)
	python := exec.Command("python3", "-B", "-c", eventClient, n.host())
	python.Dir, python.Env = m.dir, append(os.Environ(), "PYTHONPATH="+sdk)
	if out, err := python.CombinedOutput(); string(out) != "E1 E2 E3 E3\n" {
		t.Fatalf("the client printed %s: %v", out, err)
	}
	waitingRun := n.submitOrder("collect", "once", "2")
	n.awaitRootResult(waitingRun, "1", "suspended")
	backup := filepath.Join(m.dir, "events.backup")
	n.expectCLI(`^Saved`, "backup", "save", backup)

	restored := newMesh(t)
	restored.write("orders.py", m.read("orders.py"))
	n.expectCLI(`^Restored`, "backup", "restore", backup, "--data-dir", filepath.Join(restored.dir, "n1"))
	n = restored.add("--repo", "orders")
	restored.ready()
	n.expectCLI("^Resumed", "resume")
	n.expectCLI("^Not sent again", "events", "send", "once", "2", "--idempotency-key", "k")
	n.expectCLI(waitingRun, "events", "send", "once", "3")
	n.expectResult(waitingRun, "[1,3]")
	n.expectResult(n.submitOrder("read_file", "file"), strconv.Quote(strings.Repeat("a file ", 10_000)))
	n.expectCLI(`(?m)^exact +unconsumed +E2 .*1\.50`, "events", "list")
	n.expectCLI(`^Deleted 1 event`, "events", "delete", "E2")
	n.expectRefusal("not_found", "events", "delete", "E2")
}

// TestEventsSurviveLeaderKills checks that each acknowledged event is received once, in order.
func TestEventsSurviveLeaderKills(t *testing.T) {
	t.Parallel()
	slow(t)
	const runs, events = 4, 9
	m := startEventMesh(t, 3)
	faulttest.NoRetry(t)
	var ids []string
	for run := range runs {
		ids = append(ids, m.nodes[0].submitOrder("collect", fmt.Sprint("k", run), strconv.Itoa(events)))
	}
	for event := range events {
		leader := m.leader()
		sender := m.others(leader)[0]
		var sends sync.WaitGroup
		for run := range runs {
			sends.Go(func() {
				if _, err := sender.client.SendEvent(t.Context(), m.workspace, fmt.Sprint("k", run), fmt.Append(nil, event), ""); err != nil {
					t.Error(err)
				}
			})
		}
		if event%3 == 1 {
			leader.hardKill()
			sends.Wait()
			leader.start()
			m.ready()
		}
		sends.Wait()
	}
	for _, id := range ids {
		m.nodes[0].expectResult(id, "[0,1,2,3,4,5,6,7,8]")
	}
	m.nodes[0].expectCLI(`^No unconsumed events`, "events", "list")
}

// TestFixReplaysEvents runs 'coflux fix' on a step that failed because of an event's value.
func TestFixReplaysEvents(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startEventMesh(t, 1).nodes[0]
	n.expectCLI(`^Queued`, "events", "send", "number", `"8"`)
	run := n.submitOrder("repaired", "number")
	n.awaitRootResult(run, "1", "error")
	o := runBinary(t, n.m.code, []string{"COFLUX_HOST=" + n.host()}, waitTimeout, "coflux", "fix", run)
	if !strings.Contains(o.stdout+o.stderr, "unsupported operand type(s) for /: 'str' and 'int'") {
		t.Errorf("the step did not fail the same way as on the node: %s", o)
	}
	if events := n.awaitEventWaits("", 0); events.PendingCount != 1 {
		t.Errorf("unconsumed events = %+v, want only the one that the node sent", events.Pending)
	}
}

// TestEventsInWebUI checks that the web UI shows the key that a run is waiting for, and can send
// the event.
func TestEventsInWebUI(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	n := startEventMesh(t, 1).nodes[0]
	n.expectCLI(`^Queued`, "events", "send", "paid:8", `{"note": "<b>nobody</b>"}`)
	n.expectCLI(`^Added`, "webhooks", "add", "paid", "--event", "paid:{id}")
	run := n.submitOrder("paid", "paid:7")
	page := openTab(t, "http://"+n.host()+"/")
	page.call("Runtime.enable", nil)
	page.emulate(1440, 900, "light")
	page.awaitText("Run a workflow")
	visit := func(view string, texts ...string) {
		t.Helper()
		page.eval(`location.hash = "#/` + view + `"`)
		page.awaitText(texts...)
	}
	visit("webhooks", "event paid:{id}", "no events yet")
	visit("run/"+run, "Waiting for an event", "paid:7")
	visit("events", "orders/paid", "paid:8", "<b>nobody</b>")
	visit("events?key=paid:7", "There are no unconsumed events")
	page.eval(`document.querySelector("input[name=value]").value = '{"amount": 12345678901234567890}'; document.querySelector(".send-event button").click()`)
	page.awaitText("Sent to run " + run)
	n.expectResult(run, `"Payment(amount=12345678901234567890)"`)
	visit("run/"+run, "Payment(amount=")
	page.eval(`document.querySelector("[role=treeitem]").click()`)
	visit("run/"+run, "Attempts", "sent ", `{"amount": 12345678901234567890}`)
	visit("events", "No run is waiting", "paid:8")
	page.eval(`window.confirm = () => true; document.querySelector("td button:last-child").click()`)
	page.awaitText("There are no unconsumed events")
	if len(page.scriptErrors) > 0 {
		t.Errorf("script errors: %s", page.scriptErrors)
	}
}
