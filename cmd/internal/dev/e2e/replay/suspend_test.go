//go:build e2e

package replay

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// suspensionsModule counts its own starts in the effects file. A suspended attempt restarts from
// the beginning.
const suspensionsModule = `
import json, os, signal, threading, time
import flows
import coflux as cf
from coflux import workflow, task

def start_count(token):
    with open(os.path.join(flows.HERE, "effects")) as file:
        return sum(1 for line in file if json.loads(line)["token"] == token)

@task(memo=True)
def leaf(token, gate):
    flows.effect("start", token)
    flows.wait_for_gate(gate)
    flows.effect("end", token)
    return token

@task(memo=True)
def failing(token):
    raise KeyError(token)

@workflow()
def suspend_twice(token, delay):
    flows.effect("start", token)
    if start_count(token) < 3:
        cf.suspend(delay)
    flows.effect("end", token)
    return start_count(token)

@workflow()
def wait_for_first(token, timeout, gate_a, gate_b):
    flows.effect("start", token)
    handles = [leaf.submit(f"{token}.{gate}", gate) for gate in (gate_a, gate_b)]
    with cf.suspense(timeout):
        winner, rest = cf.select(handles)
    value = winner.result()
    flows.effect("read", token, child=winner.id, value=json.dumps(value))
    flows.effect("end", token)
    return value

@workflow()
def poll_in_thread(token, gate):
    def poll():
        try:
            if handle.poll(600) is None:
                flows.effect("start", token + ".timeout")
        except Exception:
            flows.effect("start", token + ".error")

    signal.signal(signal.SIGTERM, lambda *_: (time.sleep(0.5), os._exit(0)))  # a slow kill
    flows.effect("start", token)
    handle = leaf.submit(token + ".leaf", gate)
    thread = threading.Thread(target=poll)
    thread.start()
    with cf.suspense(0.5):
        value = handle.result()
    thread.join()
    return value

@task(wait=True)
def poll_all(token, handles):
    flows.effect("start", token)
    values = [handle.poll() for handle in handles]
    flows.effect("end", token)
    return values

@workflow()
def collect_results(token, gate_a, gate_b):
    return poll_all(token, [leaf.submit(f"{token}.{gate}", gate) for gate in (gate_a, gate_b)])

@workflow()
def select_cases(token):
    out = {}
    slow, quick = leaf.submit(token + ".slow", "never"), leaf.submit(token + ".quick", None)
    winner, rest = cf.select([slow, quick], cancel_remaining=True)
    out["winner"], out["rest"] = winner is quick, rest == [slow]
    for name, handle in [("slow", slow), ("quick", quick), ("failed", failing.submit(token))]:
        try:
            out[name] = handle.result()
        except Exception as exc:
            out[name] = type(exc).__name__
    later = leaf.submit(token + ".later", "never")
    out["poll"] = later.poll(default="nothing")
    start_time = time.monotonic()
    out["timeout"] = later.poll(0.3, "nothing") == "nothing" and time.monotonic() - start_time >= 0.3
    winner, rest = cf.select([later, quick, slow])
    out["lowest"] = winner is quick
    try:
        cf.select([later, cf.Execution("Rnone:1:1", "m", "t"), quick])
        out["unknown"] = None
    except RuntimeError as exc:
        out["unknown"] = str(exc)
    later.cancel()
    return out
`

// startSuspensionsMesh starts a mesh with the given number of nodes, which serve suspensionsModule.
func startSuspensionsMesh(t *testing.T, nodes int) *e2e.Mesh {
	m := e2e.NewMesh(t)
	m.Write("suspensions.py", suspensionsModule)
	for range nodes {
		m.Add("--repo", "flows", "--repo", "suspensions")
	}
	m.Ready()
	return m
}

// TestSuspension checks that tasks release their processes, either for a given time or until other
// executions have finished.
func TestSuspension(t *testing.T) {
	t.Parallel()
	m := startSuspensionsMesh(t, 1)
	n := m.Nodes[0]
	start := time.Now()
	o := n.CLI("submit", "suspensions/suspend_twice", `"s"`, "0.4", "-o", "json")
	if text := e2e.Compact(o.Stdout); o.Status != 0 || strings.Count(text, `"type":"suspended"`) != 2 || !strings.Contains(text, `"data":4`) || time.Since(start) < 800*time.Millisecond {
		t.Errorf("the run took %s: %s", time.Since(start), o)
	}

	checkSuspends(m, n, "w", "0", "one", "two")
	checkSuspends(m, n, "x", "0.2", "three", "four")

	run := e2e.Document[struct{ RunID string }](n, "submit", "suspensions/collect_results", `"c"`, `"five"`, `"six"`, "--no-wait").RunID
	m.AwaitStart("c.five")
	m.OpenGate("six")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if _, ended := m.Counts(); ended["c.six"] != 1 {
			return "the second child has not finished"
		}
		return ""
	})
	if started, _ := m.Counts(); started["c"] != 0 {
		t.Error("a call started before its dependencies had finished")
	}
	m.OpenGate("five")
	n.ExpectCLI(`\nResult: `, "runs", "inspect", "--wait", run)
	n.ExpectCLI(`c\.five.*c\.six`, "runs", "result", run)

	o = n.CLI("submit", "suspensions/select_cases", `"t"`, "-o", "json")
	for _, want := range []string{`"winner",true`, `"rest",true`, `"slow","ExecutionCancelled"`, `"quick","t.quick"`, `"failed","KeyError"`, `"poll","nothing"`,
		`"timeout",true`, `"lowest",true`, `"unknown","select_error: not_found: execution Rnone:1:1 does not exist"`} {
		if !strings.Contains(e2e.Compact(o.Stdout), want) {
			t.Errorf("output does not contain %s: %s", want, o)
		}
	}
}

func TestSuspensionEndsNoOtherWait(t *testing.T) {
	t.Parallel()
	m := startSuspensionsMesh(t, 1)
	n := m.Nodes[0]
	run := e2e.Document[struct{ RunID string }](n, "submit", "suspensions/poll_in_thread", `"p"`, `"gate"`, "--no-wait").RunID
	awaitSuspended(m, n, "p", run)
	m.OpenGate("gate")
	n.ExpectCLI(`\nResult: "?p\.leaf`, "runs", "inspect", "--wait", run)
	if started, _ := m.Counts(); started["p.timeout"]+started["p.error"] != 0 {
		t.Errorf("the poll ended without its result: %v", started)
	}
}

// checkSuspends checks that an execution that is waiting for two children holds no process until
// one of them has finished.
func checkSuspends(m *e2e.Mesh, n *e2e.Node, token, timeout, firstGate, secondGate string) {
	m.T.Helper()
	run := e2e.Document[struct{ RunID string }](n, "submit", "suspensions/wait_for_first", `"`+token+`"`, timeout, `"`+firstGate+`"`, `"`+secondGate+`"`, "--no-wait").RunID
	awaitSuspended(m, n, token, run)
	if text := e2e.Compact(n.CLI("queue", "-o", "json").Stdout); !strings.Contains(text, fmt.Sprintf(`"dependencies":["%s:2:1","%s:3:1"]`, run, run)) {
		m.T.Errorf("the queue does not show what the execution is waiting for: %s", text)
	}
	m.OpenGate(secondGate)
	n.ExpectCLI(`\nResult: `, "runs", "inspect", "--wait", run)
	n.ExpectCLI(`^"?`+token+`\.`+secondGate+`"?\n$`, "runs", "result", run)
	m.OpenGate(firstGate)
	started, _ := m.Counts()
	if started[token] != 2 || started[token+"."+firstGate] != 1 || started[token+"."+secondGate] != 1 {
		m.T.Errorf("start counts: %v", started)
	}
}

// awaitSuspended waits until the first attempt of a run is suspended and its process has exited.
func awaitSuspended(m *e2e.Mesh, n *e2e.Node, token, run string) {
	m.T.Helper()
	task := m.AwaitStart(token)
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if syscall.Kill(task.PID, 0) == nil {
			return "the process of the suspended execution is still alive"
		}
		if text := e2e.Compact(n.CLI("runs", "inspect", "--no-wait", "-o", "json", run).Stdout); !strings.Contains(text, `"successor":2,"type":"suspended"`) {
			return "the execution is not suspended: " + text
		}
		return ""
	})
}

// TestSuspensionSurvivesNodeLoss kills a node, the leader if possible, while an execution is
// suspended.
func TestSuspensionSurvivesNodeLoss(t *testing.T) {
	t.Parallel()
	m := startSuspensionsMesh(t, 3)
	run := e2e.Document[struct{ RunID string }](m.Nodes[0], "submit", "suspensions/wait_for_first", `"w"`, "0.1", `"a"`, `"b"`, "--no-wait").RunID
	awaitSuspended(m, m.Nodes[0], "w", run)
	busy := []*e2e.Node{m.NodeOfEffect(m.AwaitStart("w.a")), m.NodeOfEffect(m.AwaitStart("w.b"))}
	victim := m.Leader()
	if slices.Contains(busy, victim) {
		victim = m.Others(busy...)[0]
	}
	victim.HardKill()
	survivor := m.Running()[0]
	m.Leader()
	m.OpenGate("b")
	survivor.ExpectCLI(`\nResult: `, "runs", "inspect", "--wait", run)
	survivor.ExpectCLI(`^"?w\.b"?\n$`, "runs", "result", run)
	m.OpenGate("a")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if _, ended := m.Counts(); ended["w.a"] != 1 {
			return "the other child of the suspended attempt has not finished"
		}
		return ""
	})
	if started, _ := m.Counts(); started["w"] != 2 || started["w.a"] != 1 || started["w.b"] != 1 {
		t.Errorf("start counts: %v", started)
	}
}
