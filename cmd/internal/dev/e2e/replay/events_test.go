//go:build e2e

package replay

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

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// awaitEventWaits waits until a key has the given number of open waits.
func awaitEventWaits(n *e2e.Node, key string, want int) (events client.Events) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if events = e2e.Document[client.Events](n, "events", "list", key); events.WaitCount != want {
			return fmt.Sprintf("%s has %d waits, want %d", key, events.WaitCount, want)
		}
		return ""
	})
	return events
}

// awaitRootResult waits until an attempt of a run's workflow has a result of the given type.
func awaitRootResult(n *e2e.Node, run, attempt, want string) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if e := n.Mesh.Document(n, run).Steps[run+":1"].Executions[attempt]; e == nil || e.Result == nil || e.Result.Type != want {
			return fmt.Sprintf("attempt %s of %s has no result of type %s: %+v", attempt, run, want, e)
		}
		return ""
	})
}

// TestEvents sends and receives events on one node.
func TestEvents(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1).Nodes[0]

	n.ExpectCLI(`^Queued event E1: `, "events", "send", "early", `{"a": [1]}`, "--idempotency-key", "k")
	n.ExpectCLI(`(?m)^early +unconsumed +E1 `, "events", "list")
	n.ExpectResult(n.SubmitOrder("plain", "early"), `{"a":[1]}`)
	n.ExpectCLI(`^Not sent again: event E1 `, "events", "send", "early", "2", "--idempotency-key", "k")
	n.ExpectResult(n.SubmitOrder("plain", "early", "0.05"), `"no event 'early' arrived within 0.05s"`)

	run := n.SubmitOrder("paid", "paid:7")
	awaitRootResult(n, run, "1", "suspended")
	n.ExpectCLI(`is waiting for the event "paid:7" until `, "why", run)
	n.ExpectCLI(`waiting .* event paid:7\n`, "queue")
	n.ExpectCLI(run+` .* awaiting event .* event paid:7\n`, "runs", "list", "--status", "queued")
	if o := n.CLI("runs", "inspect", run); !strings.Contains(o.Stdout, `Waiting for the event "paid:7"`) {
		t.Errorf("'runs inspect' does not name the event:\n%s", o)
	}
	n.ExpectCLI(`^No pending inputs`, "inputs", "list")
	n.ExpectRefusal("not_found", "inputs", "dismiss", run+"/i1")
	if text := n.Mesh.RunDocumentJSON(n, run); strings.Contains(text, run+"/i1") {
		t.Errorf("the run document shows the wait as an input:\n%s", text)
	}
	n.ExpectCLI(`^Sent event E2 to run `+run, "events", "send", "paid:7", `{"amount": 5}`)
	n.ExpectResult(run, `"Payment(amount=5)"`)
	n.ExpectCLI(`^No unconsumed events`, "events", "list")
}

// TestEventWorkflows runs workflows that send their own events, and checks that no event is lost.
func TestEventWorkflows(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1).Nodes[0]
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
		n.ExpectResult(n.SubmitOrder(target, target), want)
	}
	n.ExpectCLI(`^No unconsumed events`, "events", "list")

	run := n.SubmitOrder("both", "both")
	awaitRootResult(n, run, "1", "suspended")
	n.ExpectCLI(`^Sent`, "events", "send", "both.b", "second")
	awaitRootResult(n, run, "2", "suspended")
	n.ExpectCLI(`^Sent`, "events", "send", "both.a")
	n.ExpectResult(run, `[null,"second"]`)

	n.ExpectCLI(`^Queued`, "events", "send", "typo", `{"amount": "five"}`)
	n.ExpectResult(n.SubmitOrder("paid", "typo"),
		`["the event 'typo' has the value {'amount': 'five'}, which is not a valid Payment: the field 'amount' is 'five', not int",{"amount":"five"}]`)

	cancelledRun := n.SubmitOrder("paid", "next")
	awaitRootResult(n, cancelledRun, "1", "suspended")
	older := n.SubmitOrder("plain", "next")
	awaitEventWaits(n, "next", 2)
	newer := n.SubmitOrder("plain", "next")
	awaitEventWaits(n, "next", 3)
	n.ExpectCLI(`cancelled`, "runs", "cancel", cancelledRun)
	n.ExpectCLI(older, "events", "send", "next", "1")
	n.ExpectCLI(newer, "events", "send", "next", "2")
	n.ExpectResult(older, "1")
	n.ExpectResult(newer, "2")
}

// TestEventReruns checks which event wait outcomes a rerun preserves, even after the run has been
// archived.
func TestEventReruns(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1, "--archive-after", "1s").Nodes[0]
	n.ExpectCLI(`^Queued`, "events", "send", "late.first", "kept")
	uncaughtRun, handledRun, discardedRun := n.SubmitOrder("wait_times_out", "late"), n.SubmitOrder("compensates", "handled"), n.SubmitOrder("compensates", "discarded")
	for _, run := range []string{uncaughtRun, handledRun, discardedRun} {
		awaitRootResult(n, run, "1", "error")
	}
	for _, key := range []string{"late", "handled", "discarded"} {
		n.ExpectCLI(`^Queued`, "events", "send", key, "arrived")
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if packed := n.Mesh.PackedRuns(n); packed < 3 {
			return fmt.Sprintf("%d runs are archived", packed)
		}
		return ""
	})
	n.ExpectCLI(``, "runs", "rerun", uncaughtRun, "--no-wait")
	n.ExpectCLI(``, "runs", "rerun", handledRun, "--no-wait")
	n.ExpectCLI(``, "runs", "rerun", discardedRun, "--no-wait", "--keep-failures=false")
	n.ExpectCLI(`^\[\s*"kept",\s*"arrived"\s*\]\n$`, "runs", "result", uncaughtRun)
	n.ExpectCLI(`^"refunded"\n$`, "runs", "result", handledRun)
	n.ExpectCLI(`^"arrived"\n$`, "runs", "result", discardedRun)
	if events := awaitEventWaits(n, "", 0); events.PendingCount != 1 || events.Pending[0].Key != "handled" {
		t.Errorf("unconsumed events = %+v, want only the one with the key 'handled'", events.Pending)
	}
}

// TestFirstEventWins sends events while the run cannot resume, in the reverse of the order in which
// its select lists them.
func TestFirstEventWins(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1).Nodes[0]
	run, cancelledRun := n.SubmitOrder("first", "k"), n.SubmitOrder("paid", "paid:7")
	awaitRootResult(n, run, "1", "suspended")
	awaitRootResult(n, cancelledRun, "1", "suspended")
	cleaningRun := n.SubmitOrder("paid", "paid:8")
	awaitRootResult(n, cleaningRun, "1", "suspended")
	n.ExpectCLI(``, "workspaces", "pause")
	for _, key := range []string{"k.cancel", "k.paid", "paid:7", "paid:8"} {
		n.ExpectCLI(`^Sent`, "events", "send", key, "1")
	}
	n.ExpectCLI(`cancelled`, "runs", "cancel", "--force", cancelledRun)
	n.ExpectCLI(``, "runs", "cancel", cleaningRun)
	n.ExpectCLI(``, "workspaces", "resume")
	n.ExpectResult(run, `["k.cancel",[1]]`)
	n.ExpectResult(n.SubmitOrder("plain", "paid:7"), "1")
	awaitRootResult(n, cleaningRun, "2", "cancelled")
	if events := n.ExpectCLI(``, "events", "list"); strings.Contains(events, "paid:8") {
		t.Errorf("the replay before the clean-up has not consumed its event:\n%s", events)
	}
}

// TestEventWebhook sends events with signed requests.
func TestEventWebhook(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1).Nodes[0]
	n.ExpectRefusal("bad_request", "webhooks", "add", "bad", "--event", "paid:{id")
	n.ExpectRefusal("bad_request", "webhooks", "add", "bad", "orders/plain", "--event", "paid")
	hook := e2e.Document[struct{ Address, Secret string }](n, "webhooks", "add", "paid", "--event", "paid:{order.id}", "--signature", "X-Signature", "--id", "body:id")
	n.ExpectRefusal("bad_request", "webhooks", "update", "paid", "--event", "")
	post := func(body, secret string, status int, want string) {
		t.Helper()
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(body))
		if got := n.Mesh.SendForm(hook.Address, body, status, "X-Signature", hex.EncodeToString(mac.Sum(nil))); !strings.Contains(got, want) {
			t.Errorf("POST %s: got %s, want %s", body, got, want)
		}
	}
	const body = `{"id":"d1","order":{"id":7}}`
	run := n.SubmitOrder("plain", "paid:7")
	awaitEventWaits(n, "paid:7", 1)
	post(body, "another secret", http.StatusUnauthorized, "unauthorized")
	post(`{"id":"d0"}`, hook.Secret, http.StatusBadRequest, "field order.id")
	post(body, hook.Secret, http.StatusOK, `{"runId":"`+run+`","repeated":false,"eventId":"E1"}`)
	n.ExpectResult(run, body)
	n.ExpectCLI(`paid +event paid:\{order.id\} +active .* sent an event`, "webhooks", "list")
	n.ExpectCLI(`Paused`, "webhooks", "pause", "paid")
	post(body, hook.Secret, http.StatusOK, `"repeated":true,"eventId":"E1"`)
	post(`{"id":"d2","order":{"id":7}}`, hook.Secret, http.StatusConflict, "paused")
	n.ExpectCLI(`^No unconsumed events`, "events", "list")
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
	m := e2e.StartEventMesh(t, 1)
	n := m.Nodes[0]
	sdk := e2e.Source("pyexec/sdk")
	python := exec.Command("python3", "-B", "-c", eventClient, n.Host())
	python.Dir, python.Env = m.Dir, append(os.Environ(), "PYTHONPATH="+sdk)
	if out, err := python.CombinedOutput(); string(out) != "E1 E2 E3 E3\n" {
		t.Fatalf("the client printed %s: %v", out, err)
	}
	waitingRun := n.SubmitOrder("collect", "once", "2")
	awaitRootResult(n, waitingRun, "1", "suspended")
	backup := filepath.Join(m.Dir, "events.backup")
	n.ExpectCLI(`^Saved`, "backup", "save", backup)

	restored := e2e.NewMesh(t)
	restored.Write("orders.py", m.Read("orders.py"))
	n.ExpectCLI(`^Restored`, "backup", "restore", backup, "--data-dir", filepath.Join(restored.Dir, "n1"))
	n = restored.Add("--repo", "orders")
	restored.Ready()
	n.ExpectCLI("^Resumed", "resume")
	n.ExpectCLI("^Not sent again", "events", "send", "once", "2", "--idempotency-key", "k")
	n.ExpectCLI(waitingRun, "events", "send", "once", "3")
	n.ExpectResult(waitingRun, "[1,3]")
	n.ExpectResult(n.SubmitOrder("read_file", "file"), strconv.Quote(strings.Repeat("a file ", 10_000)))
	n.ExpectCLI(`(?m)^exact +unconsumed +E2 .*1\.50`, "events", "list")
	n.ExpectCLI(`^Deleted 1 event`, "events", "delete", "E2")
	n.ExpectRefusal("not_found", "events", "delete", "E2")
}

// TestEventsSurviveLeaderKills checks that each acknowledged event is received once, in order.
func TestEventsSurviveLeaderKills(t *testing.T) {
	t.Parallel()
	const runs, events = 4, 9
	m := e2e.StartEventMesh(t, 3)
	faulttest.NoRetry(t)
	var ids []string
	for run := range runs {
		ids = append(ids, m.Nodes[0].SubmitOrder("collect", fmt.Sprint("k", run), strconv.Itoa(events)))
	}
	for event := range events {
		leader := m.Leader()
		sender := m.Others(leader)[0]
		var sends sync.WaitGroup
		for run := range runs {
			sends.Go(func() {
				if _, err := sender.Client.SendEvent(t.Context(), m.Workspace, fmt.Sprint("k", run), fmt.Append(nil, event), ""); err != nil {
					t.Error(err)
				}
			})
		}
		if event%3 == 1 {
			leader.HardKill()
			sends.Wait()
			leader.Start()
			m.Ready()
		}
		sends.Wait()
	}
	for _, id := range ids {
		m.Nodes[0].ExpectResult(id, "[0,1,2,3,4,5,6,7,8]")
	}
	m.Nodes[0].ExpectCLI(`^No unconsumed events`, "events", "list")
}

// TestFixReplaysEvents runs 'coflux fix' on a step that failed because of an event's value.
func TestFixReplaysEvents(t *testing.T) {
	t.Parallel()
	n := e2e.StartEventMesh(t, 1).Nodes[0]
	n.ExpectCLI(`^Queued`, "events", "send", "number", `"8"`)
	run := n.SubmitOrder("repaired", "number")
	awaitRootResult(n, run, "1", "error")
	o := e2e.RunBinary(t, n.Mesh.Code, []string{"COFLUX_HOST=" + n.Host()}, e2e.WaitTimeout, "coflux", "fix", run)
	if !strings.Contains(o.Stdout+o.Stderr, "unsupported operand type(s) for /: 'str' and 'int'") {
		t.Errorf("the step did not fail the same way as on the node: %s", o)
	}
	if events := awaitEventWaits(n, "", 0); events.PendingCount != 1 {
		t.Errorf("unconsumed events = %+v, want only the one that the node sent", events.Pending)
	}
}
