package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Flows is the module that the nodes of a mesh serve. Each task function records its start and end
// outside the engine, with the token that its caller passed. A gate is a file that a task waits
// for.
const Flows = `
import json, os, subprocess, time
from coflux import suspense, task, workflow
try:
    from coflux._execution import _context
except ImportError:  # on a node of an earlier release
    from coflux._base import _context

HERE = os.path.dirname(os.path.abspath(__file__))


def effect(event, token, **fields):
    line = json.dumps({
        "event": event, "token": token, "execution": _context.execution().execution_id, "pid": os.getpid(),
        "boot": os.environ.get("COFLUX_BOOT", ""), "mono": time.clock_gettime_ns(time.CLOCK_BOOTTIME), **fields,
    })
    fd = os.open(os.path.join(HERE, "effects"), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    os.write(fd, (line + "\n").encode())
    os.close(fd)


def wait_for_gate(gate):
    while gate and not os.path.exists(os.path.join(HERE, "gate-" + gate)):
        time.sleep(0.01)


@task()
def leaf(token, gate):
    effect("start", token)
    wait_for_gate(gate)
    effect("end", token)
    return token


@workflow()
def parent(token, gate):
    effect("start", token)
    child = leaf.submit(token + ".1", gate)
    got = child.result()
    effect("read", token, child=child.id, value=json.dumps(got))
    effect("end", token)
    return [token, got]


@workflow()
def single(token, gate):
    effect("start", token)
    wait_for_gate(gate)
    effect("end", token)
    return token


@workflow()
def outer(token, gate):
    effect("start", token)
    return [token, single(token + ".1", gate)]


@workflow()
def sleeps(token, seconds):
    effect("start", token)
    time.sleep(seconds)
    effect("end", token)
    return token


@workflow()
def spawner(token, gate):
    effect("start", token)
    child = subprocess.Popen(["sleep", "600"])
    effect("spawned", token, value=str(child.pid))
    wait_for_gate(gate)


@workflow()
def prints(token, gate):
    effect("start", token)
    print("begin", token)
    wait_for_gate(gate)
    print("end", token)
    effect("end", token)
    return {"token": token}


@workflow()
def flaky(token, failures):
    effect("start", token)
    if int(_context.execution().execution_id.rsplit(":", 1)[1]) <= failures:
        raise ValueError("not yet")
    effect("end", token)
    return token


@task(retries=2)
def flaky_task(token, failures):
    return flaky.fn(token, failures)


@workflow()
def calls_flaky_task(token, failures):
    return flaky_task(token, failures)


@task(cache=True)
def cached_task(token):
    effect("start", token)
    return token


@workflow()
def calls_cached_twice(token):
    return [cached_task(token), cached_task(token)]


@task(cache=True)
def cached_leaf(token):
    return leaf.fn(token, "")


@task(defer=True, delay=0.2)
def deferred_leaf(token):
    return leaf.fn(token, "")


@task(memo=True)
def memoized_leaf(token):
    return leaf.fn(token, "")


@task(recurrent=True, delay=0.1)
def recurrent_task(token):
    effect("start", token)
    effect("end", token)
    return None if int(_context.execution().execution_id.rsplit(":", 1)[1]) < 3 else token


@workflow()
def mixed_calls(token, key):
    effect("start", token)
    calls = [cached_leaf.submit("any.s" + key), deferred_leaf.submit("any.d" + key),
             memoized_leaf.submit(token + ".m"), memoized_leaf.submit(token + ".m"),
             single.submit(token + ".w", ""), flaky_task.submit(token + ".r", 1),
             recurrent_task.submit(token + ".a")]
    got = []
    for call in calls:
        got.append(call.result())
        effect("read", token, child=call.id, value=json.dumps(got[-1]))
    effect("end", token)
    return got


@task()
def numbered_step(token, k):
    effect("start", token + "." + str(k))
    effect("end", token + "." + str(k))
    return k


@workflow(durable=True)
def gated_steps(token, steps):
    effect("start", token)
    total = 0
    for k in range(steps):
        total += numbered_step(token, k)
        effect("step_done", token, value=str(k))
        wait_for_gate(token + "-" + str(k))
    effect("end", token)
    return total


@workflow(durable=True)
def timed_steps(token):
    effect("start", token)
    total = 0
    for k in range(3):
        total += numbered_step(token, k)
        time.sleep(0.2)
    effect("end", token)
    return total


@task(memo=True)
def memoized_sleep(token, seconds):
    return sleeps.fn(token, seconds)


@workflow()
def suspends_on_child(token, seconds):
    effect("start", token)
    child = memoized_sleep.submit(token + ".n", seconds)
    with suspense(0.2):
        got = child.result()
    effect("read", token, child=child.id, value=json.dumps(got))
    effect("end", token)
    return got


@workflow()
def hello(name):
    return "Hello, " + name + "!"


@workflow()
def fails(word):
    def deeper():
        raise ValueError("bad " + word)
    deeper()
`

// Effect is one line recorded by a task.
type Effect struct {
	Event     string `json:"event"` // start | read | end
	Token     string `json:"token"`
	Execution string `json:"execution"`
	PID       int    `json:"pid"`
	Boot      string `json:"boot"`
	Mono      int64  `json:"mono"`            // CLOCK_BOOTTIME, nanoseconds
	Child     string `json:"child,omitempty"` // the child whose value was read
	Value     string `json:"value,omitempty"`
}

// Effects returns the lines that the mesh's tasks have recorded so far.
func (m *Mesh) Effects() (all []Effect) {
	m.T.Helper()
	data, err := os.ReadFile(filepath.Join(m.Code, "effects"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.T.Fatal(err)
	}
	data = data[:bytes.LastIndexByte(data, '\n')+1] // the last line may be incomplete
	for lines := bufio.NewScanner(bytes.NewReader(data)); lines.Scan(); {
		var e Effect
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			m.T.Fatalf("effect line %q: %v", lines.Text(), err)
		}
		all = append(all, e)
	}
	return all
}

// Counts returns, for each token, how many tasks have started and how many have finished.
func (m *Mesh) Counts() (started, ended map[string]int) {
	started, ended = map[string]int{}, map[string]int{}
	for _, e := range m.Effects() {
		switch e.Event {
		case "start":
			started[e.Token]++
		case "end":
			ended[e.Token]++
		}
	}
	return started, ended
}

// AwaitStart waits for the task with the given token to start, and returns its first line.
func (m *Mesh) AwaitStart(token string) (line Effect) {
	m.T.Helper()
	Await(m.T, WaitTimeout, func() string {
		for _, e := range m.Effects() {
			if e.Token == token && e.Event == "start" {
				line = e
				return ""
			}
		}
		return "the task with token " + token + " has not started"
	})
	return line
}

// OpenGate releases the tasks that are waiting at a gate.
func (m *Mesh) OpenGate(gate string) {
	m.T.Helper()
	if err := os.WriteFile(filepath.Join(m.Code, "gate-"+gate), nil, 0o600); err != nil {
		m.T.Fatal(err)
	}
}

// NodeOfEffect returns the node that recorded e, based on its boot marker "node id/boot".
func (m *Mesh) NodeOfEffect(e Effect) *Node {
	m.T.Helper()
	id, _, _ := strings.Cut(e.Boot, "/")
	for _, n := range m.Nodes {
		if n.ID == id {
			return n
		}
	}
	m.T.Fatalf("no node matches boot marker %q", e.Boot)
	return nil
}

// EffectsIn returns the lines of a log on one line.
func EffectsIn(log string) string {
	data, _ := os.ReadFile(log) // it is missing if nothing has run
	return strings.ReplaceAll(strings.TrimSpace(string(data)), "\n", ", ")
}
